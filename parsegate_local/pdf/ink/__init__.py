"""What a page draws, read with PDFium and compared with a picture of the page. Callers hold `PDFIUM_LOCK`."""
