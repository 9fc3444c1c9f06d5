"""Reads web pages, and the HTML inside e-mails and e-books."""
