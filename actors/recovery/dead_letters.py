"""Orders among the dead letters: nobody knows of them but RabbitMQ, so each becomes a failed job."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from threading import Event
from typing import Final

from peewee import DatabaseError

from actors.context import LEASE, Services, log
from actors.steps.finish import fail_job
from domain.errors import OrderConflict, Permanent, StoreUnavailable
from domain.job.submission import Order
from domain.wire.dead_letters import DEAD_ORDER, MALFORMED_ORDER, DeadLetter, read_malformed
from domain.wire.messages import MessageRefused, admit
from models.admin.dead_letters import looking
from models.db.database import transaction
from models.jobs import records

WHO: Final = "dead letters"
EVERY_S: Final = 60.0
"""Seconds between two looks."""
LOOK_AGAIN: Final = timedelta(minutes=5)
"""How long no more is done than to count them while there are as many as before: others may have taken their place."""


class DeadOrders:
    """Looks at the dead letters of `submit`, for a clock. The letters stay where they are."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._seen, self._again_at = 0, datetime.min.replace(tzinfo=UTC)

    def watch(self, stop: Event) -> None:
        """Look now and once a minute until `stop` is set. It may take long, so that nothing else waits for it."""
        self.look(stop)
        while not stop.wait(EVERY_S):
            self.look(stop)

    def look(self, stop: Event) -> None:
        """Make each order that nobody was told of a failed job. Without RabbitMQ, or while it is away, do nothing."""
        services = self._services
        if services.settings.amqp_url is None:
            return
        now = services.clock()
        try:
            with looking(services.settings.amqp_url_with_vhost()) as letters:
                count = letters.count("submit")
                if count == self._seen and now < self._again_at:
                    return
                for held in letters.take("submit"):
                    if stop.is_set():
                        return
                    _tell(services, held.letter)
        except StoreUnavailable as error:
            log.warning("could not read dead letters", error=str(error))
        else:
            self._seen, self._again_at = count, now + LOOK_AGAIN


def fail_dead_order(services: Services, letter: DeadLetter) -> bool:
    """Make an order that was never taken in a failed job, and tell its sender; False if there is nothing to do.

    Raises:
        StoreUnavailable: the database is away.
    """
    try:
        message = admit(letter.body, letter.queue)
    except MessageRefused as refusal:
        malformed = read_malformed(letter, refusal)
        # Its sender has mended it since, or deleted the document: to tell of a failure now would mislead.
        if malformed.named is not None and records.latest_job_of(malformed.named) is not None:
            return False
        return _fail(services, malformed.stand_in, Permanent(malformed.words, reason=MALFORMED_ORDER))
    # What follows the first word is for who runs this: the text of an error may hold paths and values.
    kind = letter.reason.partition(":")[0]
    # The id of one that was in conflict is another order's, also if a restored copy does not know that one yet.
    if message.actor_name != "submit_document" or kind == OrderConflict.reason:
        return False
    text = f"The submit message could not be processed ({kind}). An operator can replay it from the dead letters."
    why = Permanent(text, reason=DEAD_ORDER)
    return _fail(services, Order.model_validate(message.kwargs), why)


def _fail(services: Services, order: Order, why: Permanent) -> bool:
    now = services.clock()
    try:
        with transaction():
            accepted = records.accept_order(order, who=WHO, now=now, due_at=now + LEASE)
            if accepted.created:
                fail_job(services, accepted.job, why, who=WHO)
            return accepted.created
    except OrderConflict:
        return False


def _tell(services: Services, letter: DeadLetter) -> None:
    try:
        fail_dead_order(services, letter)
    except (DatabaseError, ValueError) as error:
        # What the database refused to a worker it refuses here too; the others are still to be looked at.
        log.error("could not record a dead letter as a failed job", letter=letter.letter_id, error=repr(error))
