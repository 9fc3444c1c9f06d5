"""Office documents, OpenDocument, RTF and EPUB, read with anydoc (decision 0055)."""
