"""The error for a job without a result. Clients retry only 429 and 5xx, so only what may pass on its own is 5xx."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from domain.errors import PERMANENT_FAILURES
from domain.job.states import JobState
from gateway.http.problems import STATUS_BY_REASON, Problem
from models.jobs.waiting_callers import NO_BUDGET
from models.tables import Job

_STATUS_BY_REASON: Final[Mapping[str, int]] = {
    **STATUS_BY_REASON,
    **dict.fromkeys(PERMANENT_FAILURES, 422),
    **dict.fromkeys(("order_refused", "document_refused", "file_empty", "not_priced"), 422),
    **dict.fromkeys(("http_400", "http_413", "http_415", "http_422"), 422),
    **dict.fromkeys((NO_BUDGET, "over_a_whole_window", "credits_exhausted"), 402),
    "cancelled": 409,
}


def check_completed(job: Job) -> None:
    """Raise a `Problem` unless the job, which has ended, has a result to return."""
    if job.document.deleted_at is not None:
        raise Problem(410, "document_deleted", "The document was deleted while it was being parsed.")
    if job.state != JobState.COMPLETED:
        reason = job.reason or "failed"
        message = (job.message or reason).replace(", set split", "")  # These routes have no such option.
        raise Problem(_status(job, reason), reason, f"{message.rstrip('.')}. (Job {job.job_id})")


def _status(job: Job, reason: str) -> int:
    if reason in _STATUS_BY_REASON:
        return _STATUS_BY_REASON[reason]
    if job.pages is None and reason != "source_unavailable":
        return 422  # The document could not be fetched or priced.
    # A repeat of a failure that was billed gets the same answer, so a retry would be pointless.
    return 424 if job.cost else 502
