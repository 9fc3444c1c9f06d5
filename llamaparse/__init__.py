"""The LlamaParse client and the simulator."""

__distribution__ = "parsegate"  # See parsegate/name_clashes.py.
