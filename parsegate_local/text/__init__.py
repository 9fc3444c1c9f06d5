"""Reads the formats that are stored as text: plain text, Markdown, CSV and e-mail."""
