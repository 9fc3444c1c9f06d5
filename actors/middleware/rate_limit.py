"""Middleware that gives each message of a rate-limited actor its permits, and cleans up after it."""

import threading
import time
from collections.abc import Callable
from typing import Any
from uuid import UUID

from dramatiq import Broker, MessageProxy, Middleware, Worker
from peewee import DatabaseError

from actors.broker import DirectMessage
from actors.context import Context, log
from actors.permits import MessagePermits, current_permits
from domain.errors import StoreUnavailable
from domain.ratelimit.policy import RENEW_INTERVAL_S, EndpointGroup
from models.db.database import close_connection


class RateLimit(Middleware):
    """Lets an actor with the option ``rate_limit="upload"``, ``"create"`` or ``"read"`` call the provider.

    The permit is taken when the actor knows that it will make a call (see `take_permit`). This fails closed: Dramatiq
    runs the actor even if a middleware raises, but an actor that was given no permits cannot send a request.

    Args:
        context: called for every message, because the context exists only once the process has started.
    """

    def __init__(self, context: Callable[[], Context], sleep: Callable[[float], None] = time.sleep) -> None:
        self._context = context
        self._sleep = sleep
        self._stopping = threading.Event()

    @property
    def actor_options(self) -> set[str]:
        return {"rate_limit"}

    def before_worker_boot(self, broker: Broker, worker: Worker) -> None:
        self._stopping.clear()
        threading.Thread(target=self._renew_leases, name="permit leases", daemon=True).start()

    def after_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
        self._stopping.set()

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        _close_permits()
        group = broker.get_actor(message.actor_name).options.get("rate_limit")
        if group is not None:
            subject = message.kwargs.get("job_id") or message.kwargs.get("document_id")
            holder = None if subject is None else UUID(str(subject))
            job_id = holder if "job_id" in message.kwargs else None
            limiter = self._context().limiter
            may_wait = not isinstance(message, DirectMessage)
            current_permits.set(MessagePermits(limiter, EndpointGroup(group), self._sleep, holder, job_id, may_wait))

    def after_process_message(
        self, broker: Broker, message: MessageProxy, *, result: Any = None, exception: BaseException | None = None
    ) -> None:
        _close_permits()

    def after_skip_message(self, broker: Broker, message: MessageProxy) -> None:
        _close_permits()

    def _renew_leases(self) -> None:
        while not self._stopping.wait(RENEW_INTERVAL_S):
            try:
                self._context().limiter.renew_leases()
            except (StoreUnavailable, DatabaseError) as error:
                log.warning("could not renew permits of slow calls", error=str(error))
            # This thread seldom needs a connection, and an idle one is stale after a restart of the database.
            close_connection()


def _close_permits() -> None:
    permits = current_permits.get()
    current_permits.set(None)
    if permits is not None:
        permits.close()
