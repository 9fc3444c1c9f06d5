"""Reports a submit message that will not be parsed: it gets a failed job, and with that a `document.failed` event."""

from uuid import UUID

from actors.context import Context, log
from actors.transitions import apply, environment_of
from domain.errors import Permanent, RequestConflict
from domain.job.events import Failed
from domain.job.submission import Submission
from domain.wire.dead_letters import placeholder_for_deleted
from models.db.database import transaction
from models.jobs.corrections import Corrects
from models.leases import LEASE
from models.versions.files import SUBMITTER
from models.versions.messages import accept_message


def refuse_without_dead_letter(context: Context, submission: Submission, text: str) -> None:
    """Report a message whose `document_id` is deleted, blocked or obsolete. Its sender may have reused the id."""
    log.info("message for a deleted document refused", document_id=str(submission.document_uuid))
    placeholder = placeholder_for_deleted(submission, context.clock().date())
    error = Permanent(text, reason=RequestConflict.reason)
    record_failed_job(context, placeholder, error, initiator=SUBMITTER)


def record_failed_job(
    context: Context, submission: Submission, error: Permanent, *, initiator: str, placeholder_id: UUID | None = None
) -> bool:
    """Create a submission's job, and fail it at once. Return False if its document exists already."""
    environment = environment_of(context)
    try:
        with transaction():
            accepted = accept_message(
                submission.received_with(context.settings),
                environment,
                initiator=initiator,
                due_at=environment.now + LEASE,
                corrects=Corrects.NEVER,
                placeholder_id=placeholder_id,
            )
            if accepted.created:
                apply(context, accepted.snapshot, Failed(error=error, initiator=initiator))
            return accepted.created
    except RequestConflict:
        return False
