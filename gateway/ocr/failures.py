"""The error for a job without a result. Clients retry only 429 and 5xx, so only what may pass on its own is 5xx."""

from collections.abc import Mapping
from datetime import datetime
from typing import Final
from zoneinfo import ZoneInfo

from domain.errors import PERMANENT_FAILURES, SIMULATOR_NO_OCR
from domain.job.failure_advice import with_advice
from domain.job.states import JobState
from gateway.http.chat_messages import CHAT_MESSAGE, UNREADABLE, chat_message
from gateway.http.problems import STATUS_BY_REASON, Problem
from gateway.ocr.budget_message import NO_CREDITS, OVER_THE_LIMIT, budget_message
from models.jobs.waiting_callers import NO_BUDGET
from models.tables import Job

_STATUS_BY_REASON: Final[Mapping[str, int]] = {
    **STATUS_BY_REASON,
    **dict.fromkeys(PERMANENT_FAILURES, 422),
    **dict.fromkeys(("order_refused", "document_refused", "file_empty", "not_priced", "lfs_pointer"), 422),
    **dict.fromkeys(("http_400", "http_413", "http_415", "http_422"), 422),
    **dict.fromkeys((NO_BUDGET, OVER_THE_LIMIT, NO_CREDITS), 402),
    "cancelled": 409,
}
_SIMULATED_SCAN: Final = (
    "This is a trial with a simulator, which has no OCR and cannot read scans, so please send a document with text."
)


def check_completed(job: Job, now: datetime, zone: ZoneInfo) -> None:
    """Raise a `Problem` unless the job, which has ended, has a result to return. It may read the database."""
    if job.document.deleted_at is not None:
        raise Problem(410, "document_deleted", "The document was deleted while it was being parsed.")
    if job.state != JobState.COMPLETED:
        reason = job.reason or "failed"
        message = with_advice(job.message, reason) or reason
        message = message.replace(" or set split", "")  # These routes have no such option.
        status = _status(job, reason)
        for_chat = budget_message(job, now, zone) if status == 402 else _describe_failure(job, status, reason)
        raise Problem(status, reason, f"{message.rstrip('.')}. (Job {job.job_id})", members={CHAT_MESSAGE: for_chat})


def _describe_failure(job: Job, status: int, reason: str) -> str:
    """Return the sentence for a person in a chat."""
    if SIMULATOR_NO_OCR in (job.message or ""):
        return _SIMULATED_SCAN
    return chat_message(status, reason) or UNREADABLE


def _status(job: Job, reason: str) -> int:
    if reason in _STATUS_BY_REASON:
        return _STATUS_BY_REASON[reason]
    if job.pages is None and reason != "source_unavailable":
        return 422  # The document could not be fetched or priced.
    # A repeat of a failure that was billed gets the same answer, so a retry would be pointless.
    return 424 if job.cost else 502
