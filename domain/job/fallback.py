"""Tells a fallback from a local result that was intended. Both have the provenance `mock`."""

from __future__ import annotations

from typing import Final

from domain.job.rows import JobRow
from domain.job.states import Provenance
from domain.settings import Mode

LOCAL_ONLY_TAG: Final = "local-only"


def is_fallback(job: JobRow) -> bool:
    """True if the local parser stood in for pages that were meant for the provider: in an outage, or for want of money.

    It is no fallback if the submission asked for the local parser, or the server was in local mode. Nor are the pages
    that routing keeps, which have the provenance `local`.
    """
    has_mock_pages = job.provenance == Provenance.MOCK or job.fallback_pages is not None
    was_meant_to_be_local = LOCAL_ONLY_TAG in job.tags or job.mode == Mode.MOCK or job.in_local_mode
    return has_mock_pages and not was_meant_to_be_local
