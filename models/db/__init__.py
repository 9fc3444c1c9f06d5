"""Database connections, migrations and query helpers."""
