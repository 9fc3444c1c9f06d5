"""Persistent state: database tables, transactions and the file store."""
