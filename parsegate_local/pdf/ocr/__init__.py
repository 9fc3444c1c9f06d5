"""Read pictures of pages with OCR. `pages` is the way in."""
