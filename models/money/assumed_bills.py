"""The bills that Parsegate assumes for attempts that have been in doubt for too long."""

from datetime import datetime, timedelta
from typing import Any, Final

from domain.job.states import AttemptState, JobState
from models.db.database import reading
from models.tables import Attempt, Job

LISTED_FOR: Final = timedelta(hours=48)
"""The provider keeps a job's data for this long. It does not promise to list an older job."""


def find_assumable_bills(at: datetime) -> dict[str, int]:
    """Return the most millicredits that a search at this time may book before it sends a job again, by job id."""
    query: Any = Attempt.select(Attempt.job, Attempt.estimate).join(Job)
    query = query.where(
        Job.state.in_([JobState.SUBMITTING, JobState.IN_DOUBT]),
        Attempt.state.in_([AttemptState.SUBMITTING, AttemptState.IN_DOUBT]),
        Attempt.submitted_at <= at - LISTED_FOR,
    )
    with reading():
        return {str(attempt.job_id): attempt.estimate for attempt in query}
