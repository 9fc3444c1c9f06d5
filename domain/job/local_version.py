"""The version of the local parser. A job stores it with its result, and no new job takes over an older one's pages."""

from __future__ import annotations

from typing import Final

from domain.job.rows import JobRow
from domain.job.states import Provenance

FIRST_LOCAL_VERSION: Final = 1
"""That of the results which were stored before versions were."""
LOCAL_VERSION: Final = 8
"""Raise it when a change to the local parser or the page classifier corrects results that users have stored."""


def local_version_of(job: JobRow) -> int | None:
    """The oldest version that parsed one of a job's stored pages; None if the local parser made none of them."""
    has_local_pages = job.local_pages or job.fallback_pages or job.provenance == Provenance.MOCK
    return job.local_version if has_local_pages else None


def has_outdated_pages(job: JobRow) -> bool:
    """True if an earlier version of the local parser made some of a job's stored pages."""
    return (local_version_of(job) or LOCAL_VERSION) < LOCAL_VERSION
