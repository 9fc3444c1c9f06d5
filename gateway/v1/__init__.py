"""Parsegate's own HTTP API."""
