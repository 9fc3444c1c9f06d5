"""Persistent state: database tables, transactions and the file store."""

__distribution__ = "parsegate"  # See parsegate/name_clashes.py.
