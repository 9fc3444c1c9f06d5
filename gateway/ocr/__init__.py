"""Mistral's OCR API and Open WebUI's external loader, translated onto ordinary jobs.

A request is read (`request`, `inline`), joins or creates a job (`jobs`), waits for it (`waiting`), and is answered
from the stored result (`result`, `pages`). `docs/reference/ocr.md` describes what callers see.
"""
