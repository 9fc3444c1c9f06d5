"""What a deferred job waits for. The API, the dashboard and the commands all go by this."""

from enum import StrEnum
from typing import Final

from domain.job.rows import JobRow
from domain.job.states import JobState

ACCOUNT: Final = "account"
"""In the column `waits_for`, which otherwise names a budget: the job waits for credits in the provider account."""
NEEDS_HIGHER_LIMIT: Final = "No reset will help: the job starts only if the limit is raised."


class WaitCause(StrEnum):
    """Room in a budget, credits in the provider account, or the pages that a duplicate is paying for."""

    BUDGET = "budget"
    CREDITS = "credits"
    DUPLICATE = "duplicate"


def wait_cause_of(job: JobRow) -> WaitCause | None:
    """Return what a job waits for. None if it is not deferred, or waits only for its turn."""
    if job.state != JobState.DEFERRED:
        return None
    if job.queue_rank is None:
        return None if job.leader_job_id is None else WaitCause.DUPLICATE
    if job.waits_for is None:
        return None
    return WaitCause.CREDITS if job.waits_for == ACCOUNT else WaitCause.BUDGET
