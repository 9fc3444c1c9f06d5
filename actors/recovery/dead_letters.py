"""Orders among the dead letters: nobody knows of them but RabbitMQ, so each becomes a failed job."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from threading import Event
from typing import Final

from peewee import DatabaseError

from actors.context import LEASE, Context, log
from actors.steps.finish import fail_job
from domain.errors import OrderConflict, Permanent, StoreUnavailable
from domain.job.submission import Submission
from domain.wire.dead_letters import DEAD_SUBMISSION, MALFORMED_SUBMISSION, DeadLetter, read_malformed
from domain.wire.messages import MessageRefused, validate_message
from models.admin.dead_letters import open_dead_letters
from models.db.database import transaction
from models.jobs import records

WHO: Final = "dead letters"
INTERVAL_S: Final = 60.0
"""Seconds between two looks."""
RESCAN_AFTER: Final = timedelta(minutes=5)
"""How long no more is done than to count them while there are as many as before: others may have taken their place."""


class DeadLetterMonitor:
    """Looks at the dead letters of `submit`, for a clock. The letters stay where they are."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._last_count, self._rescan_at = 0, datetime.min.replace(tzinfo=UTC)

    def watch(self, stop: Event) -> None:
        """Look now and once a minute until `stop` is set. It may take long, so that nothing else waits for it."""
        self.scan(stop)
        while not stop.wait(INTERVAL_S):
            self.scan(stop)

    def scan(self, stop: Event) -> None:
        """Make each order that nobody was told of a failed job. Without RabbitMQ, or while it is away, do nothing."""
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
                    _record(context, message.letter)
        except StoreUnavailable as error:
            log.warning("could not read dead letters", error=str(error))
        else:
            self._last_count, self._rescan_at = count, now + RESCAN_AFTER


def fail_dead_submission(context: Context, letter: DeadLetter) -> bool:
    """Make an order that was never taken in a failed job, and tell its sender; False if there is nothing to do.

    Raises:
        StoreUnavailable: the database is away.
    """
    try:
        message = validate_message(letter.body, letter.queue)
    except MessageRefused as refusal:
        malformed = read_malformed(letter, refusal)
        # Its sender has mended it since, or deleted the document: to tell of a failure now would mislead.
        if malformed.document_id is not None and records.latest_job(malformed.document_id) is not None:
            return False
        return _fail(context, malformed.placeholder, Permanent(malformed.message, reason=MALFORMED_SUBMISSION))
    # What follows the first word is for who runs this: the text of an error may hold paths and values.
    kind = letter.reason.partition(":")[0]
    # The id of one that was in conflict is another order's, also if a restored copy does not know that one yet.
    if message.actor_name != "submit_document" or kind == OrderConflict.reason:
        return False
    text = f"The submit message could not be processed ({kind}). An operator can replay it from the dead letters."
    error = Permanent(text, reason=DEAD_SUBMISSION)
    return _fail(context, Submission.model_validate(message.kwargs), error)


def _fail(context: Context, submission: Submission, error: Permanent) -> bool:
    now = context.clock()
    try:
        with transaction():
            accepted = records.accept_submission(submission, who=WHO, now=now, due_at=now + LEASE)
            if accepted.created:
                fail_job(context, accepted.job, error, who=WHO)
            return accepted.created
    except OrderConflict:
        return False


def _record(context: Context, letter: DeadLetter) -> None:
    try:
        fail_dead_submission(context, letter)
    except (DatabaseError, ValueError) as error:
        # What the database refused to a worker it refuses here too; the others are still to be looked at.
        log.error("could not record a dead letter as a failed job", letter=letter.letter_id, error=repr(error))
