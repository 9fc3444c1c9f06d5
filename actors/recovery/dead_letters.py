"""Records dead-lettered submissions as failed jobs, since otherwise only RabbitMQ knows of them."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from threading import Event
from typing import Final
from uuid import UUID

from peewee import DatabaseError

from actors.context import Context, log
from actors.transitions import apply
from domain.errors import Permanent, RequestConflict, StoreUnavailable
from domain.job.events import Failed
from domain.job.submission import Submission
from domain.wire.dead_letters import DEAD_SUBMISSION, MALFORMED_SUBMISSION, DeadLetter, read_malformed
from domain.wire.messages import MessageRefused, validate_message
from models.admin.dead_letters import open_dead_letters
from models.db.database import transaction
from models.jobs import records
from models.jobs.corrections import Corrects
from models.leases import LEASE

INITIATOR: Final = "dead letters"
INTERVAL_S: Final = 60.0
RESCAN_AFTER: Final = timedelta(minutes=5)
"""While the count is unchanged, the queue is reread only this often: other letters may have replaced the old ones."""


class DeadLetterMonitor:
    """Scans the dead letters of the `submit` queue without removing them."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._last_count, self._rescan_at = 0, datetime.min.replace(tzinfo=UTC)

    def watch(self, stop: Event) -> None:
        """Scan once a minute until `stop` is set. A scan can be slow, so run this in its own thread."""
        self.scan(stop)
        while not stop.wait(INTERVAL_S):
            self.scan(stop)

    def scan(self, stop: Event) -> None:
        """Record each unknown submission as a failed job. Does nothing if RabbitMQ is not used or unavailable."""
        context = self._context
        if context.settings.amqp_url is None:
            return
        now = context.clock()
        try:
            with open_dead_letters(context.settings.amqp_url_with_vhost()) as letters:
                count = letters.count("submit")
                if count == self._last_count and now < self._rescan_at:
                    return
                for message in letters.take("submit"):
                    if stop.is_set():
                        return
                    try:
                        fail_dead_submission(context, message.letter)
                    except (DatabaseError, ValueError) as error:
                        # The database rejects here what it rejected in the worker. Continue with the other letters.
                        fields = {"letter": message.letter.letter_id, "error": repr(error)}
                        log.error("could not record a dead letter as a failed job", **fields)
        except StoreUnavailable as error:
            log.warning("could not read dead letters", error=str(error))
        else:
            self._last_count, self._rescan_at = count, now + RESCAN_AFTER


def fail_dead_submission(context: Context, letter: DeadLetter) -> bool:
    """Record a dead-lettered submission as a failed job and notify its sender. Return False if none was created."""
    try:
        message = validate_message(letter.body, letter.queue)
    except MessageRefused as refusal:
        malformed = read_malformed(letter, refusal)
        # The sender has since resubmitted or deleted the document, so reporting a failure would mislead.
        if malformed.document_id is not None and records.latest_job(malformed.document_id) is not None:
            return False
        error = Permanent(malformed.message, reason=MALFORMED_SUBMISSION)
        return _fail(context, malformed.placeholder, error, letter.placeholder_id)
    # Only the reason code is shown to the sender: the error text may contain paths and values.
    kind = letter.reason.partition(":")[0]
    # A conflicting message has another submission's id, even if a restored database does not know that one yet.
    if message.actor_name != "submit_document" or kind == RequestConflict.reason:
        return False
    text = f"The submit message could not be processed ({kind}). An operator can replay it from the dead letters."
    error = Permanent(text, reason=DEAD_SUBMISSION)
    return _fail(context, Submission.model_validate(message.kwargs), error)


def _fail(context: Context, submission: Submission, error: Permanent, placeholder_id: UUID | None = None) -> bool:
    now, submission = context.clock(), submission.with_default_routing(context.settings.routing)
    try:
        with transaction():
            accepted = records.accept_submission(
                submission,
                initiator=INITIATOR,
                now=now,
                due_at=now + LEASE,
                placeholder_id=placeholder_id,
                corrects=Corrects.NEVER,
            )
            if accepted.created:
                apply(context, accepted.snapshot, Failed(error=error, initiator=INITIATOR))
            return accepted.created
    except RequestConflict:
        return False
