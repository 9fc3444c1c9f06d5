"""Finds the documents that a redo uploads."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import Final

from domain.errors import NotFound
from domain.job.document_extensions import has_document_extension
from models.jobs.redo import find_fallback_jobs
from models.storage.store import Store
from models.tables import Job
from parsegate_local.file_types.encoded_text import detect_encoded_text, may_name_encoded_text
from parsegate_local.file_types.private_keys import MAX_KEY_FILE_BYTES, detect_private_key

_STEMS_OF_UNNAMED_FILES: Final = frozenset({"stdin", "document"})


def find_redo_candidates(store: Store, limit: int, *, only_fallbacks: bool) -> list[Job]:
    """`find_fallback_jobs` without the files that a redo never uploads."""
    candidates: list[Job] = []
    last = None
    while jobs := find_fallback_jobs(limit - len(candidates), only_fallbacks=only_fallbacks, after=last):
        candidates += [job for job in jobs if not _is_never_uploaded(store, job)]
        last = jobs[-1]
    return candidates


def _is_never_uploaded(store: Store, job: Job) -> bool:
    """Whether a job's file is a private key or encoded text. Jobs record only the second, and only since 0.12.0."""
    if not job.pages_guessed:
        return False  # a PDF or an image
    name = _without_added_extension(job.document.filename)
    may_be_key = job.document.counted_bytes <= MAX_KEY_FILE_BYTES
    if not may_be_key and not may_name_encoded_text(name):
        return False
    try:
        with store.open(job.document.raw_path) as content:
            return detect_private_key(content) or detect_encoded_text(content, name)
    except NotFound:
        return False  # Its redo reports that, at no cost.


def _without_added_extension(filename: str) -> str:
    """Remove the ``.txt`` that the OCR API and ``parse -`` gave encoded text before 0.12.0, as in ``page.mht.txt``."""
    stem = filename.removesuffix(".txt")
    has_other_extension = bool(PurePosixPath(stem).suffix) and not has_document_extension(stem)
    return stem if has_other_extension or stem in _STEMS_OF_UNNAMED_FILES else filename
