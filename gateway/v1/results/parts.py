"""Reads the parts of a result, such as ``items``, from the provider's response, or rebuilds them from the pages."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from typing import Any, Final

from domain.job.states import Provenance
from domain.result.rebuilt_parts import PART_BUILDERS
from models.storage.result_archive import ResultArchive, open_archive
from models.storage.results import read_pages
from models.storage.store import Store
from models.tables import Job

OPTIONAL_ON_FAST_TIER: Final = {"markdown": "markdown", "markdown_full": "markdown", "items": "items"}
"""Parts that the ``fast`` tier may omit, each mapped to the stored part whose presence shows that it was delivered."""


class ResultParts:
    """Reads parts from the store on demand. Reading raises `ResultLost` or `StoreUnavailable`."""

    def __init__(self, store: Store, job: Job, archive: ResultArchive | None) -> None:
        self._store, self.job, self.archive = store, job, archive

    @cached_property
    def pages(self) -> dict[str, Any]:
        """The result in Parsegate's own form (`domain.result.stored`)."""
        return read_pages(self._store, self.job)

    def read_json(self, name: str) -> bytes | None:
        """Return a part as JSON, or None if the result has no such part. A stored part is never decoded."""
        stored = None if self.archive is None else self.archive.read_part(name)
        if stored is not None or name not in PART_BUILDERS or is_missing_on_fast_tier(self.job, self.archive, name):
            return stored
        return json.dumps(PART_BUILDERS[name](self.pages)).encode()


@contextmanager
def open_parts(store: Store, job: Job) -> Iterator[ResultParts]:
    """Open the parts of a completed job's result. Raises the same errors as `open_archive`."""
    with open_archive(store, job) as archive:
        yield ResultParts(store, job, archive)


def is_missing_on_fast_tier(job: Job, archive: ResultArchive | None, name: str) -> bool:
    """True if the job's tier is ``fast`` and the provider did not deliver this part.

    The local engine makes Markdown on every tier, so that code written for the provider also works in a fallback.
    """
    if (
        job.tier != "fast"
        or name not in OPTIONAL_ON_FAST_TIER
        or job.provenance in {Provenance.STAND_IN, Provenance.ROUTED}
    ):
        return False
    return archive is None or OPTIONAL_ON_FAST_TIER[name] not in archive.parts
