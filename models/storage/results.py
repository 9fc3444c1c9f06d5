"""Reads a job's complete or partial result from the store. A damaged file counts as lost."""

import json
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from hashlib import sha256
from io import BytesIO
from typing import IO, Any, Final

from domain.errors import ResultLost
from domain.job.coverage import result_provenance
from domain.job.page_sets import PageSet
from domain.job.states import Provenance
from domain.job.submission import result_paths
from domain.result.parts import StoredPart, by_provenance, decode_parts, overlay, union
from domain.result.stored import markdown_chunks, page_fields, pages_of
from models.db.database import reading
from models.storage.archive_merge import pages_in_order
from models.storage.errors import store_errors
from models.storage.result_archive import open_archive
from models.storage.store import CHUNK_BYTES, Store
from models.storage.stored_parts import as_result_lost, open_joined, open_part
from models.tables import Job, Result

_MISMATCH: Final = "The stored result does not match its checksum."


def read_markdown(store: Store, job: Job) -> bytes:
    """Read the result's Markdown as UTF-8. Raises `ResultLost` if it is missing or damaged."""
    with open_markdown(store, job) as file, store_errors("read", is_local=True):
        return file.read()


@contextmanager
def open_markdown(store: Store, job: Job) -> Iterator[IO[bytes]]:
    """Open the result's Markdown, after checking it. Only a result that is still in parts is read into memory."""
    if job.parts is not None:
        yield BytesIO(pages_of(read_pages(store, job)).markdown.encode())
        return
    with ExitStack() as stack:
        with as_result_lost(job.job_id), store_errors("read", is_local=True):
            file = stack.enter_context(store.open(str(job.parsed_path)))
            _verify_markdown(store, job, file)
            file.seek(0)
        yield file


def markdown_size(job: Job) -> int:
    """The bytes of the result's Markdown, or of all its files while it is partial. It queries the database."""
    with reading():
        return job.partial_bytes or Result.select(Result.markdown_bytes).where(Result.job == job.job_id).scalar() or 0


def read_pages(store: Store, job: Job) -> dict[str, Any]:
    """Read the result's pages as `encode_pages` wrote them. Raises `ResultLost` if they are missing or damaged."""
    if job.parts is not None:
        return _read_joined_pages(store, job)
    with as_result_lost(job.job_id):
        stored = _load_pages(store, job)
        _verify_pages(store, job, stored)
        return stored


def _read_joined_pages(store: Store, job: Job) -> dict[str, Any]:
    with ExitStack() as stack:
        sides, reasons = open_joined(stack, store, job)
    stored: dict[str, Any] = {"provenance": job.provenance, "truncated": job.truncated}
    if reasons:
        stored["reasons"] = {str(number): reason for number, reason in reasons.items()}
    stored["pages"] = [page_fields(page) for page in pages_in_order(sides)]
    return stored


def parts_of(store: Store, job: Job) -> list[StoredPart]:
    """The parts of an unfinished job's result, which may be none or one. Raises `ResultLost`."""
    if job.parts is not None or job.parsed_path is None:
        return decode_parts(job.parts)
    pages = by_provenance(pages_of(read_pages(store, job)).pages, result_provenance(job))
    return [StoredPart(job.parsed_path, str(job.parsed_sha256), job.archive_bytes, pages, job.partial_bytes)]


def readable_parts(store: Store, job: Job) -> list[StoredPart]:
    """`parts_of` without those that are missing or damaged."""
    readable = []
    with suppress(ResultLost):
        for part in parts_of(store, job):
            with suppress(ResultLost), ExitStack() as stack:
                archive = open_part(stack, store, part, job.job_id).archive
                if archive is not None:
                    archive.verify()
                readable.append(part)
    return readable


def readable_pages(store: Store, job: Job) -> PageSet:
    """The pages that an unfinished job still has after some of its files were lost."""
    return union(overlay([part.pages for part in readable_parts(store, job)]))


def read_reasons(store: Store, job: Job) -> dict[int, str]:
    """Why each page that a partial result still lacks goes to the provider, if routing recorded that."""
    return {int(number): reason for number, reason in read_pages(store, job).get("reasons", {}).items()}


def is_intact(store: Store, job: Job) -> bool:
    """Whether the Markdown, the pages and the archive can all be read."""
    try:
        read_markdown(store, job)
        read_pages(store, job)
        with open_archive(store, job) as archive:
            if archive is not None:
                archive.verify()
    except ResultLost:
        return False
    return True


def _load_pages(store: Store, job: Job) -> dict[str, Any]:
    stored: dict[str, Any] = json.loads(store.read(result_paths(str(job.parsed_path)).pages))
    return stored


def _verify_markdown(store: Store, job: Job, file: IO[bytes]) -> None:
    """Raise `ValueError` unless the file is the job's Markdown, or the whole Markdown of its replacement."""
    checksum = file_checksum(file)
    if checksum == job.parsed_sha256:
        return
    if not _may_be_replaced(job) or checksum not in _replacement_checksums(job, _load_pages(store, job)):
        raise ValueError(_MISMATCH)


def _verify_pages(store: Store, job: Job, stored: dict[str, Any]) -> None:
    """Raise `ValueError` unless the pages are the job's, or those of its replacement."""
    parsed = pages_of(stored)
    if job.parsed_pages is None:
        return  # The checksum of an unpaged result is that of the original text.
    if _checksum(markdown_chunks(parsed, is_paged=True)) == job.parsed_sha256:
        return
    if not _may_be_replaced(job):
        raise ValueError(_MISMATCH)
    # The pages are replaced first, so the Markdown may still be the job's own.
    expected = {job.parsed_sha256, *_replacement_checksums(job, stored)}
    with store_errors("read", is_local=True), store.open(str(job.parsed_path)) as file:
        if file_checksum(file) not in expected:
            raise ValueError(_MISMATCH)


def _may_be_replaced(job: Job) -> bool:
    """Whether a later job's files may stand in for the job's own.

    A retry or redo replaces them before it is committed. A restored database may not know of a redo at all.
    """
    return job.accepts_retry_result or job.provenance == Provenance.STAND_IN


def _replacement_checksums(job: Job, stored: dict[str, Any]) -> set[str]:
    """The checksums that the Markdown of a later job's pages may have.

    Its two files can only be checked against each other. Raises `ValueError` if the pages cannot be a later job's.
    """
    parsed = pages_of(stored)
    may_be_redo = Provenance(stored.get("provenance", Provenance.STAND_IN)) is not Provenance.STAND_IN
    if not may_be_redo and not job.accepts_retry_result:
        raise ValueError(_MISMATCH)
    lacks_pages = not job.pages_guessed and len(parsed.pages) < (job.parsed_pages or 0)
    if job.accepts_retry_result and lacks_pages:
        raise ValueError(_MISMATCH)
    checksums = {_checksum(markdown_chunks(parsed, is_paged=True))}
    if len(parsed.pages) == 1:
        checksums.add(_checksum(markdown_chunks(parsed, is_paged=False)))
    return checksums


def file_checksum(file: IO[bytes]) -> str:
    """The SHA-256 of a file, from its current position."""
    return _checksum(iter(partial(file.read, CHUNK_BYTES), b""))


def _checksum(chunks: Iterable[bytes]) -> str:
    digest = sha256()
    for chunk in chunks:
        digest.update(chunk)
    return digest.hexdigest()
