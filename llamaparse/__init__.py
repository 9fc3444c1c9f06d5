"""The LlamaParse client, the local parser and the simulator."""

__distribution__ = "parsegate"  # See parsegate/name_clashes.py.
