"""Reads PDFs and images. Only `document` is light enough to import for counting pages."""
