"""Opens the parts in which a job keeps its pages until it completes; see `domain.result.parts`."""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from hashlib import sha256
from uuid import UUID

from domain.errors import FileArchived, NotFound, ResultLost
from domain.job.documents import ParsedPage
from domain.job.states import Provenance
from domain.job.submission import result_paths
from domain.result.parts import StoredPart, decode_parts
from domain.result.stored import pages_of
from models.storage.archive_format import ResultArchive, open_archive_at
from models.storage.archive_merge import Side, relink_page, rename_clashes
from models.storage.store import Store
from models.tables import Job


@dataclass(frozen=True)
class OpenPart:
    """A part's content. `reasons` are those of pages that were still to come when it was stored."""

    pages: Sequence[ParsedPage]
    archive: ResultArchive | None
    reasons: Mapping[int, str] = field(default_factory=dict)


def open_part(stack: ExitStack, store: Store, part: StoredPart, job_id: UUID) -> OpenPart:
    """Read a part's pages, and open its archive on `stack`. Raises `ResultLost`."""
    paths = result_paths(part.path)
    with as_result_lost(job_id):
        stored = json.loads(store.read(paths.pages))
        parsed = pages_of(stored)
        if sha256(parsed.markdown.encode()).hexdigest() != part.sha256:
            raise ValueError("The stored part does not match its checksum.")
        provenance = Provenance(stored.get("provenance"))
    pages = [page if page.provenance else replace(page, provenance=provenance) for page in parsed.pages]
    archive = None
    if part.archive_bytes is not None:
        archive = stack.enter_context(open_archive_at(store, paths.archive, job_id))
    return OpenPart(pages, archive, {int(number): reason for number, reason in stored.get("reasons", {}).items()})


def require_part(store: Store, part: StoredPart, job_id: UUID) -> None:
    """Raise `ResultLost` if a part is gone, as after a restore of the database. Damage shows only when it is read."""
    with as_result_lost(job_id):
        if not store.exists(result_paths(part.path).pages):
            raise NotFound(f"The part {part.path} is missing.")


def open_joined(stack: ExitStack, store: Store, job: Job) -> tuple[list[Side], dict[int, str]]:
    """`join_parts` for a job whose result is in several parts. Raises `ResultLost`."""
    return join_parts([open_part(stack, store, part, job.job_id) for part in decode_parts(job.parts)])


def join_parts(parts: Sequence[OpenPart]) -> tuple[list[Side], dict[int, str]]:
    """What each part contributes to the result, and the reasons of the pages that are still to come."""
    sides: list[Side] = []
    latest: dict[int, tuple[int, ParsedPage]] = {}
    reasons: dict[int, str] = {}
    for index, part in enumerate(parts):
        renamed = rename_clashes(sides, part.archive)
        sides.append(Side(part.archive, (), renamed))
        for page in part.pages:
            number = page.page_number
            reason = reasons.pop(number, page.reason)
            if reason is None and number in latest:
                reason = latest[number][1].reason
            if renamed or reason != page.reason:
                latest[number] = index, replace(relink_page(page, renamed), reason=reason)
            else:
                latest[number] = index, page
        reasons |= part.reasons
    pages: list[list[ParsedPage]] = [[] for _ in parts]
    for number in sorted(latest):
        index, page = latest[number]
        pages[index].append(page)
    return [replace(side, pages=own) for side, own in zip(sides, pages, strict=True)], reasons


@contextmanager
def as_result_lost(job_id: UUID) -> Iterator[None]:
    """Raise `ResultLost` for a file that is missing, archived or invalid."""
    try:
        yield
    except FileArchived as error:
        raise ResultLost(str(error), job_id=job_id, reason=error.reason) from None
    except NotFound, ValueError:
        raise ResultLost(
            f"The stored result of job {job_id} is missing or damaged. "
            "If the provider made it, it may still have it; repeat the request in a minute. "
            "If it stays missing, delete the job and submit the file again.",
            job_id=job_id,
        ) from None
