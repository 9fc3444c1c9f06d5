"""Moves an SQLite installation to PostgreSQL: `plan` checks, and `move` acts."""
