"""Follow-ups: free work that continues apart from a job's state, as after a result is stored or a cost is settled.

Each schedule depends only on the follow-up's age, so a lost or repeated message does not change it.
"""

from datetime import timedelta
from enum import StrEnum
from typing import Final

from domain.job.rows import AttemptRow
from domain.job.states import Provenance

FIRST_DELAY: Final = timedelta(seconds=5)
FREQUENT_DOWNLOADS_FOR: Final = timedelta(minutes=5)
MAX_DOWNLOAD_DELAY: Final = timedelta(hours=1)
STOP_DOWNLOADS_AFTER: Final = timedelta(days=30)
"""The provider does not publish how long it keeps results. Downloads stop earlier if it no longer has the job."""
STOP_COST_CHECKS_AFTER: Final = timedelta(days=3)


class FollowUpKind(StrEnum):
    """What a follow-up is waiting for."""

    MISSING_FILES = "missing_files"
    """Some of the result's files could not be downloaded."""
    ZERO_COST = "zero_cost"
    """An attempt was settled at a reported cost of 0, which the provider may still correct."""
    VERSIONS = "versions"
    """The job's document is a version of a file, and others may have become obsolete."""


def download_delay(age: timedelta) -> timedelta:
    """How long to wait before trying a result's missing files again."""
    if age < FREQUENT_DOWNLOADS_FOR:
        return FIRST_DELAY
    return min(age / 10, MAX_DOWNLOAD_DELAY)


def was_reported_free(attempt: AttemptRow) -> bool:
    """True if an attempt's own provider job was settled at a reported cost of 0."""
    if attempt.provenance != Provenance.REAL or attempt.provider_job_id is None or attempt.borrowed:
        return False
    return attempt.billed == 0 and not attempt.assumed


def cost_check_delay(age: timedelta) -> timedelta:
    """How long to wait before asking again whether a cost is still 0."""
    return max(FIRST_DELAY, 2 * age)
