"""Copies an SQLite installation (the source) into PostgreSQL and another store (the target).

`parsegate.runtime.db_import` has the order of the steps.
"""
