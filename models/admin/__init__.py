"""Tokens, runtime settings and the records that operators inspect."""
