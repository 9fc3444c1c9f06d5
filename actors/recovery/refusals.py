"""Reports a submit message that will not be parsed: it gets a failed job, and with that a `document.failed` event."""

from uuid import UUID

from actors.context import Context, log
from actors.transitions import apply
from domain.errors import Permanent, RequestConflict
from domain.job.events import Failed
from domain.job.submission import Submission
from domain.wire.dead_letters import placeholder_for_deleted
from models.db.database import transaction
from models.jobs import records
from models.jobs.corrections import Corrects
from models.leases import LEASE


def refuse_deleted_id(context: Context, submission: Submission, *, initiator: str) -> None:
    """Report a message whose `document_id` was deleted or blocked. Its sender may have reused the id by mistake."""
    log.info("message for a deleted document refused", document_id=str(submission.document_uuid))
    text = f"Document {submission.document_id} was deleted. Submit it with a new document_id."
    placeholder = placeholder_for_deleted(submission, context.clock().date())
    record_failed_job(context, placeholder, Permanent(text, reason=RequestConflict.reason), initiator=initiator)


def record_failed_job(
    context: Context, submission: Submission, error: Permanent, *, initiator: str, placeholder_id: UUID | None = None
) -> bool:
    """Create a submission's job, and fail it at once. Return False if its document exists already."""
    now = context.clock()
    submission = submission.received_with(context.settings)
    try:
        with transaction():
            accepted = records.accept_submission(
                submission,
                initiator=initiator,
                now=now,
                due_at=now + LEASE,
                placeholder_id=placeholder_id,
                corrects=Corrects.NEVER,
            )
            if accepted.created:
                apply(context, accepted.snapshot, Failed(error=error, initiator=initiator))
            return accepted.created
    except RequestConflict:
        return False
