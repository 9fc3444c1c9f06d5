"""Arrange words into lines, columns, tables and paragraphs, by their places alone."""
