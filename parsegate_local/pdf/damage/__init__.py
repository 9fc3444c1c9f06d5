"""Finds damage that PDFium hides: it returns such pages empty or cut, without an error."""
