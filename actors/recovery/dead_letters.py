"""Records dead-lettered submissions as failed jobs, since otherwise only RabbitMQ knows of them."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from threading import Event
from typing import Final

from peewee import DatabaseError

from actors.context import Context, log
from actors.recovery.refusals import record_failed_job
from domain.errors import Permanent, RequestConflict, StoreUnavailable
from domain.wire.dead_letters import DEAD_SUBMISSION, MALFORMED_SUBMISSION, DeadLetter, read_refused
from domain.wire.messages import MessageRefused, validate_message
from domain.wire.submit_message import SubmitMessage
from models.admin.dead_letters import open_dead_letters
from models.db.database import close_connection
from models.jobs import records
from models.tables import Document
from models.versions.files import DEAD_LETTERS

INTERVAL_S: Final = 60.0
RESCAN_AFTER: Final = timedelta(minutes=5)
"""While the count is unchanged, the queue is reread only this often: other letters may have replaced the old ones."""
TIMESTAMP_PRECISION: Final = timedelta(seconds=1)


class DeadLetterMonitor:
    """Scans the dead letters of the `submit` queue, without removing them, for those that no worker reported."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._last_count = 0
        self._rescan_at = datetime.min.replace(tzinfo=UTC)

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
            self._last_count = count
            self._rescan_at = now + RESCAN_AFTER


def report_dead_letter(context: Context, letter: DeadLetter) -> None:
    """Notify the sender of a submission that this worker has just dead-lettered. If that fails, the monitor does it."""
    if letter.queue != "submit":
        return
    try:
        fail_dead_submission(context, replace(letter, at=context.clock()))
    except (StoreUnavailable, DatabaseError, ValueError) as error:
        log.warning("could not report a dead letter, the scheduler will retry", error=repr(error))
    finally:
        close_connection()  # A consumer's thread has no other use for it.


def fail_dead_submission(context: Context, letter: DeadLetter) -> bool:
    """Record a dead-lettered submission as a failed job and notify its sender. Return False if none was created."""
    if records.find_document(letter.placeholder_id) is not None:
        return False
    try:
        message = validate_message(letter.body, letter.queue)
    except MessageRefused as refusal:
        return _fail_refused(context, letter, MALFORMED_SUBMISSION, str(refusal))
    if message.actor_name != "submit_document":
        return False
    kind, _, cause = letter.reason.partition(":")
    if kind == RequestConflict.reason:
        return _fail_refused(context, letter, kind, cause.strip())
    # Only the reason code is shown to the sender: the error text may contain paths and values.
    text = f"The submit message could not be processed ({kind}). An operator can replay it from the dead letters."
    submission = SubmitMessage.model_validate(message.kwargs)
    if submission.delete:  # It has no document of its own, and nothing that a retry could parse.
        return _fail_refused(context, letter, MALFORMED_SUBMISSION, f"The file was not deleted. {text}")
    return record_failed_job(context, submission, Permanent(text, reason=DEAD_SUBMISSION), initiator=DEAD_LETTERS)


def _fail_refused(context: Context, letter: DeadLetter, reason: str, cause: str) -> bool:
    refused = read_refused(letter)
    document = None if refused.document_id is None else records.find_document(refused.document_id)
    if document is not None and _is_outdated(letter, document):
        return False
    if document is not None and document.deleted_at is not None:
        refused = refused.without_user_data()
    # A conflicting message has another submission's id, even if a restored database does not know that one yet.
    placeholder = refused.placeholder(is_id_taken=document is not None or reason == RequestConflict.reason)
    error = Permanent(refused.describe(cause), reason=reason)
    return record_failed_job(context, placeholder, error, initiator=DEAD_LETTERS, placeholder_id=letter.placeholder_id)


def _is_outdated(letter: DeadLetter, document: Document) -> bool:
    """Whether the sender has since resubmitted or deleted the document, so that reporting a failure would mislead."""
    changed_at = document.deleted_at
    if changed_at is None:
        job = records.latest_job(document.document_id)
        assert job is not None
        changed_at = job.created_at
    return letter.at is None or changed_at > letter.at + TIMESTAMP_PRECISION
