"""Middleware that gives each message of a rate-limited actor its permits, and cleans up after it."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import Any
from uuid import UUID

from dramatiq import Broker, MessageProxy, Middleware, Worker
from peewee import DatabaseError

from actors.context import Context, log
from actors.middleware.limited_client import MessagePermits, current_permits, take_permit
from domain.errors import StoreUnavailable
from domain.ratelimit.policy import RENEW_INTERVAL_S, Route
from llamaparse.router import Engine
from models.db.database import close_connection
from models.jobs.snapshot import find_snapshot


class RateLimit(Middleware):
    """Lets an actor with the option ``rate_limit="upload"``, ``"create"`` or ``"read"`` call the provider.

    The permit is taken when the actor knows that it will make a call (see `take_permit`). This fails closed: Dramatiq
    runs the actor even if a middleware raises, but an actor that was given no permits cannot send a request.

    Args:
        context: called for every message, because the context exists only once the process has started.
    """

    def __init__(self, context: Callable[[], Context], sleep: Callable[[float], None] = time.sleep) -> None:
        self._context, self._sleep = context, sleep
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
        route = broker.get_actor(message.actor_name).options.get("rate_limit")
        if route is not None:
            subject = message.kwargs.get("job_id") or message.kwargs.get("document_id")
            holder = None if subject is None else UUID(str(subject))
            job_id = holder if "job_id" in message.kwargs else None
            current_permits.set(MessagePermits(self._context().limiter, Route(route), self._sleep, holder, job_id))
            if route != Route.READ and job_id is not None:  # BRIDGE: until the steps call take_permit
                _take_for_step(self._context(), Route(route), job_id)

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


def _take_for_step(context: Context, route: Route, job_id: UUID) -> None:  # BRIDGE
    snapshot = find_snapshot(job_id)
    attempt = None if snapshot is None else snapshot.attempt
    if snapshot is None or attempt is None or context.provider is None:
        return
    if (snapshot.job.state, attempt.state, attempt.provenance) != ("reserved", "open", "real"):
        return
    if context.route_of(snapshot.job) is Engine.LOCAL or context.exhausted() is not None:
        return
    if (route is Route.CREATE) is (attempt.file_id is not None and attempt.base_url == context.provider.base_url):
        take_permit(attempt.attempt_id, job_id)


def _close_permits() -> None:
    permits = current_permits.get()
    current_permits.set(None)
    if permits is not None:
        permits.close()
