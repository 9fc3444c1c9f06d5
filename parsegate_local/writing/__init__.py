"""Writes what any reader found as Markdown and as plain text."""
