"""The HTTP API, webhook endpoints and dashboard."""

__distribution__ = "parsegate"  # See parsegate/name_clashes.py.
