"""Finds the documents that the command's arguments stand for, and leaves out what must not be parsed."""
