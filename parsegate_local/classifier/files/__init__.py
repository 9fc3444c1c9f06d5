"""Decides for a whole text, HTML or Office file whether the local parser accounts for everything in it."""
