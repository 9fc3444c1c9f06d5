"""Finds the documents that a redo uploads."""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import batched
from pathlib import PurePosixPath
from typing import Final, NamedTuple

from domain.errors import NotFound, ResultLost
from domain.job.coverage import is_spreadsheet, is_word_or_slides
from domain.job.document_extensions import has_document_extension
from domain.job.known_files import Restriction
from domain.job.local_kinds import has_local_kind
from domain.reach import Reach
from domain.result.long_pages import would_be_cut
from gateway.http.threads import run_in
from models.jobs.local_choices import find_known_files
from models.jobs.local_kinds import job_keeps_long_sheets
from models.jobs.redo import RedoSelection, count_kept_local, find_fallback_jobs
from models.storage.merging import read_stored
from models.storage.store import CHUNK_BYTES, Store
from models.tables import Job
from parsegate_local.file_types.encoded_text import detect_encoded_text
from parsegate_local.file_types.file_kind import HEAD_BYTES, may_be_text
from parsegate_local.file_types.lfs_pointers import detect_lfs_pointer
from parsegate_local.file_types.non_documents import detect_non_document, has_json_name

FILES_AT_ONCE: Final = 16
"""An object store takes about 25 ms for each file. These readers use half of the connections that are kept open."""
_STEMS_OF_UNNAMED_FILES: Final = frozenset({"stdin", "document"})


class RedoCandidates(NamedTuple):
    """The jobs to redo, and how many others stay local because that was chosen for them or for their bytes."""

    jobs: list[Job]
    kept_local: int


async def find_redo_candidates(
    pool: ThreadPoolExecutor, store: Store, limit: int, selection: RedoSelection
) -> RedoCandidates:
    """`find_fallback_jobs` without the files that a redo never uploads, or not without `upload_local`."""
    candidates: list[Job] = []
    kept_local = await run_in(pool, count_kept_local, selection)
    last = None
    while len(candidates) < limit:
        wanted = max(limit - len(candidates), FILES_AT_ONCE)
        found = await run_in(pool, find_fallback_jobs, wanted, selection, after=last)
        if not found:
            break
        restrictions = await run_in(pool, _find_restrictions, found, selection)
        kept_local += restrictions.count(Restriction.CHOICE)
        jobs = [job for job, restriction in zip(found, restrictions, strict=True) if restriction is None]
        verdicts = await map_concurrently(lambda job: run_in(pool, is_never_uploaded, store, job), jobs)
        candidates += [job for job, is_left_out in zip(jobs, verdicts, strict=True) if not is_left_out]
        last = found[-1]
    return RedoCandidates(candidates[:limit], kept_local)


def _find_restrictions(jobs: Sequence[Job], selection: RedoSelection) -> list[Restriction | None]:
    """What keeps each job's bytes local in its tenant."""
    hashes = defaultdict(list)
    for job in jobs:
        hashes[job.tenant].append(str(job.document.raw_sha256))
    known = {tenant: find_known_files(of_tenant, Reach(tenant)) for tenant, of_tenant in hashes.items()}
    return [
        known[job.tenant].restriction_of(str(job.document.raw_sha256), lifts_choice=selection.upload_local)
        for job in jobs
    ]


async def map_concurrently[T](read: Callable[[Job], Awaitable[T]], jobs: Sequence[Job]) -> list[T]:
    """Call `read` for `FILES_AT_ONCE` jobs at a time, and return the results in order."""
    results: list[T] = []
    for batch in batched(jobs, FILES_AT_ONCE, strict=False):
        results += await asyncio.gather(*map(read, batch))
    return results


def is_never_uploaded(store: Store, job: Job) -> bool:
    """Whether a job's file is a non-document, encoded text, a pointer of Git LFS or a spreadsheet that would be cut.

    The file is read, because a job of an earlier release, or one without `documents_only`, does not record that.
    """
    filename = job.document.filename
    if has_local_kind(job) or has_json_name(filename):
        return True
    if job.pages is not None and not job.pages_guessed:
        return False  # a PDF or an image
    if is_word_or_slides(job):
        return False
    if _has_long_sheet(store, job):
        return True
    try:
        if _is_large_binary_file(store, job):
            return False
        with store.open(job.document.raw_path) as content:
            return (
                detect_lfs_pointer(content)
                or detect_non_document(content, filename)
                or detect_encoded_text(content, _without_added_extension(filename))
            )
    except NotFound:
        return False  # Its redo reports that, at no cost.


def _has_long_sheet(store: Store, job: Job) -> bool:
    """Whether a redo would keep a spreadsheet local. Its stored result is the local parser's, so that tells."""
    if job.parsed_path is None or not is_spreadsheet(job) or not job_keeps_long_sheets(job):
        return False
    try:
        return any(map(would_be_cut, read_stored(store, job).pages))
    except ResultLost:
        return False  # Its redo reads the file.


def _is_large_binary_file(store: Store, job: Job) -> bool:
    """Whether a file's start makes its download needless, as for DOCX. A small file takes one request either way."""
    if job.document.counted_bytes <= CHUNK_BYTES:
        return False
    return not may_be_text(store.read_head(job.document.raw_path, HEAD_BYTES))


def _without_added_extension(filename: str) -> str:
    """Remove the ``.txt`` that the OCR API and ``parse -`` gave encoded text before 0.12.0, as in ``page.mht.txt``."""
    stem = filename.removesuffix(".txt")
    has_other_extension = bool(PurePosixPath(stem).suffix) and not has_document_extension(stem)
    return stem if has_other_extension or stem in _STEMS_OF_UNNAMED_FILES else filename
