"""Tells a fallback from a local result that was intended. Both have the provenance `mock`."""

from typing import Protocol

from domain.job.local_only import own_mode
from domain.job.rows import JobRow
from domain.job.states import Provenance
from domain.settings import Mode


class PageSources(Protocol):
    """Where a job's pages came from. A job's row and its API response both say so."""

    @property
    def provenance(self) -> Provenance | None: ...

    @property
    def fallback_pages(self) -> str | None: ...


def has_mock_pages(job: PageSources) -> bool:
    """True if any of a job's pages has the provenance `mock`. `fallback_pages` is never an empty text."""
    return job.provenance == Provenance.STAND_IN or job.fallback_pages is not None


def is_fallback(job: JobRow) -> bool:
    """True if the local parser stood in for pages that were meant for the provider: in an outage, or for want of money.

    It is no fallback if the submission asked for the local parser, the server was in local mode, or the file has a
    local kind. Nor are the pages that routing keeps, which have the provenance `local`.
    """
    return has_mock_pages(job) and not was_meant_to_be_local(job)


def was_meant_to_be_local(job: JobRow) -> bool | None:
    """Whether the submission or the server chose the local parser. None if an earlier release did not record it."""
    return own_mode(job) is Mode.LOCAL or job.in_local_mode
