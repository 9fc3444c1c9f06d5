"""The process-wide lock around PDFium.

PDFium is not thread-safe, even across documents (https://pdfium.googlesource.com/pdfium/+/main/public/fpdfview.h: "the
caller must serialize the calls"). Hold this lock for every pypdfium2 call, including closing its objects. Hold it per
page, so that a long document does not block other threads.
"""

import threading

PDFIUM_LOCK = threading.RLock()
