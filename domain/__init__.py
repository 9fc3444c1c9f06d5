"""Business rules, with no network or database access."""

__distribution__ = "parsegate"  # See parsegate/name_clashes.py.
