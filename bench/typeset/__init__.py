"""Typeset known text with real programs, route it, and compare each kept page with its source."""
