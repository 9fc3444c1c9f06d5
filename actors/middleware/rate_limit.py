"""Middleware that takes a rate-limit permit for a message, or skips it and reschedules its job."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Final
from uuid import UUID, uuid5

from dramatiq import Broker, MessageProxy, Middleware, Worker
from dramatiq.middleware import MiddlewareError, SkipMessage
from peewee import DatabaseError

from actors.context import Context, log
from actors.middleware.limited_client import MIN_PAUSE_S, HeldPermit, current_permit
from actors.recovery.in_doubt import MAX_CREATE_CALL_S
from actors.results.refetch import find_source_attempt
from actors.steps.erase import needs_provider_call
from domain.errors import StoreUnavailable
from domain.job.states import AttemptState, JobState, Provenance
from domain.ratelimit.policy import RENEW_INTERVAL_S, Route
from llamaparse.router import Engine
from models.db.database import close_connection, transaction
from models.jobs import attempts, records
from models.jobs.redo import job_with_result
from models.money import drifts
from models.ratelimit.limiter import Granted, Scheduled
from models.ratelimit.permits import last_answered_at
from models.ratelimit.waiters import reschedule_job
from models.recovery.webhook_hints import record_hint
from models.tables import Attempt, Job

SHORT_WAIT_S: Final = 0.25
"""A slot that is no further away is waited for in the thread: a way over the database and the broker takes longer."""
MAX_SHORT_WAITS: Final = 20
NO_SLOT: Final = 0
MIN_POLL_INTERVAL: Final = timedelta(seconds=1)
"""How soon after an answer about a job it is asked about again: an event may be sent a thousand times."""
REFETCH_S: Final = 600.0
"""The same for a lost result, in seconds: readers of one that is gone for good must not use up the pace."""
EARLY: Final = timedelta(milliseconds=200)
"""The clock nudges no earlier before a job is due."""


@dataclass(frozen=True)
class Wanted:
    """The call that a message is about to make.

    Args:
        holder: None for what is read for no single job, such as a list: each call waits for a slot of its own.
    """

    holder: UUID | None
    job_id: UUID | None


class LimiterUnavailable(StoreUnavailable, MiddlewareError):
    """The limiter has no database. Dramatiq takes this kind for a failure of the actor, which it does not run."""


class RateLimit(Middleware):
    """Actors opt in with ``@actor(rate_limit="create")``: their message makes one call of that route.

    No middleware after it may skip a message, which has taken a slot by then. If its own machinery fails in any way,
    the message is skipped: Dramatiq swallows other exceptions and would run the actor. The job is due again in any
    case, and no retry is used up. Only while the database is away does the message go back to its queue (`Outcome`).

    Args:
        services: asked for with every message.
        sleep: waits so many seconds.
    """

    def __init__(self, context: Callable[[], Context], sleep: Callable[[float], None] = time.sleep) -> None:
        self._context, self._sleep = context, sleep
        self._stopping = threading.Event()

    @property
    def actor_options(self) -> set[str]:
        """`rate_limit`: the route of the actor's call: ``upload``, ``create`` or ``read``."""
        return {"rate_limit"}

    def before_worker_boot(self, broker: Broker, worker: Worker) -> None:
        """Begin to renew the leases of this process's slots."""
        self._stopping.clear()
        threading.Thread(target=self._keep_renewing, name="slot leases", daemon=True).start()

    def after_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
        """Renew no more: leases that are left run out."""
        self._stopping.set()

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        """Take the message's slot, or skip it. What makes no call is not skipped: an order may be known to it alone."""
        option = broker.get_actor(message.actor_name).options.get("rate_limit")
        if option is None:
            self._release_permit()
            return
        try:
            with nothing_goes():
                self._release_permit()
                self._admit(Route(option), message)
        except SkipMessage:
            with nothing_goes():
                _save_webhook_hint(message)
            raise

    def after_process_message(
        self, broker: Broker, message: MessageProxy, *, result: Any = None, exception: BaseException | None = None
    ) -> None:
        """Return the slot if no call was made."""
        self._release_permit()

    def after_skip_message(self, broker: Broker, message: MessageProxy) -> None:
        """Return the slot."""
        self._release_permit()

    def _release_permit(self) -> None:
        permit = current_permit.get()
        current_permit.set(None)
        if permit is None:
            return
        try:
            permit.release()
        except StoreUnavailable as error:
            log.warning("could not return permit, its lease will expire", error=str(error))

    def _keep_renewing(self) -> None:
        while not self._stopping.wait(RENEW_INTERVAL_S):
            try:
                self._context().limiter.renew_leases()
            except (StoreUnavailable, DatabaseError) as error:
                log.warning("could not renew permits of slow calls", error=str(error))
            # This thread seldom needs a connection, and a kept one is stale after a restart of the database.
            close_connection()

    def _admit(self, route: Route, message: MessageProxy) -> None:
        context = self._context()
        wanted = wanted_call(context, message)
        if wanted is None:
            return
        if wanted.holder is None:
            current_permit.set(HeldPermit(context.limiter, route, NO_SLOT, used=True, ended=True))
            return
        if message.actor_name == "ingest_result":
            _refuse_if_just_answered(context, wanted.holder)
        if message.actor_name == "refetch_result" and last_answered_at(route, wanted.holder, context.after(-REFETCH_S)):
            raise SkipMessage("result was requested recently")
        answer = self._take(context, route, wanted.holder, wanted.job_id)
        if isinstance(answer, Scheduled):
            raise SkipMessage(f"waiting for a {route} permit at {answer.at:%H:%M:%S.%f} UTC: {answer.why}")
        current_permit.set(HeldPermit(context.limiter, route, answer.permit_id))

    def _take(self, context: Context, route: Route, holder: UUID, job_id: UUID | None) -> Granted | Scheduled:
        answer = context.limiter.acquire(route, holder, job_id)
        for _ in range(MAX_SHORT_WAITS):
            if isinstance(answer, Granted):
                return answer
            wait_s = context.limiter.seconds_until(answer.at)
            if wait_s > SHORT_WAIT_S:
                return answer
            self._sleep(max(wait_s, MIN_PAUSE_S))
            answer = context.limiter.acquire(route, holder, job_id)
        return answer


@contextmanager
def nothing_goes() -> Iterator[None]:
    """Whatever is raised inside, the actor does not run.

    This is no handler, so nothing is hidden: the failure is logged, and is the cause of what is raised.
    """
    guard = _Guard()
    with guard:
        yield


class _Guard:
    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: object) -> None:
        if not isinstance(error, Exception) or isinstance(error, MiddlewareError):
            return
        if isinstance(error, StoreUnavailable):
            raise LimiterUnavailable(str(error)) from error
        log.error("rate limiter failed, request not sent", error=str(error) or type(error).__name__, exc_info=error)
        raise SkipMessage(f"rate limiter failed: {error}") from error


def wanted_call(context: Context, message: MessageProxy) -> Wanted | None:
    """The call that the message's actor would make now; None if it would make none.

    A wrong answer does no harm: a slot that is not used returns, and without one `PacedClient` makes no call.
    """
    if message.actor_name == "erase_document":
        document_id = UUID(str(message.kwargs["document_id"]))
        return Wanted(document_id, None) if needs_provider_call(context, document_id) else None
    if message.actor_name in {"reconcile", "refresh_versions"}:
        return Wanted(None, None)
    job = records.find_job(UUID(str(message.kwargs["job_id"])))
    return None if job is None else _wanted_for(context, job, message)


def _wanted_for(context: Context, job: Job, message: MessageProxy) -> Wanted | None:
    if message.actor_name == "refetch_result":
        return None if find_source_attempt(job_with_result(job)) is None else Wanted(uuid5(job.job_id, "refetch"), None)
    attempt = attempts.active_attempt(job.job_id)
    if message.actor_name == "ingest_result":
        asks = _asks(attempt, message.kwargs.get("provider_job_id")) or _money_is_open(job)
        return Wanted(job.job_id, job.job_id) if asks else None
    if attempt is None or attempt.provenance != Provenance.REAL:
        return None
    match message.actor_name:
        case "search_in_doubt":
            return Wanted(job.job_id, job.job_id) if _is_in_doubt(context, attempt) else None
        case "upload_file" | "start_parse" as name:
            is_sent = _is_sent_now(context, job, attempt, to_parse=name == "start_parse")
            return Wanted(attempt.attempt_id, job.job_id) if is_sent else None
        case name:
            raise LookupError(f"No provider call is registered for actor {name}.")


def _is_sent_now(context: Context, job: Job, attempt: Attempt, *, to_parse: bool) -> bool:
    """True if a reserved job's next call is the paid one, or, if it is not `to_parse`, the upload before it."""
    if job.state != JobState.RESERVED or attempt.state != AttemptState.OPEN or context.provider is None:
        return False
    if context.route_of(job) is Engine.LOCAL or context.exhausted() is not None:
        return False
    return to_parse is (attempt.file_id is not None and attempt.base_url == context.provider.base_url)


def _save_webhook_hint(message: MessageProxy) -> None:
    """The clock's nudge, which comes in place of a skipped event, will not name the provider's job."""
    if (provider_job_id := message.kwargs.get("provider_job_id")) is not None:
        record_hint(attempts.for_job(UUID(str(message.kwargs["job_id"]))), provider_job_id)


def _refuse_if_just_answered(context: Context, job_id: UUID) -> None:
    """Put a question off that had its answer a moment ago; what is new by then is not missed.

    Raises:
        SkipMessage: it did; the job is due again.
    """
    answered_at = last_answered_at(Route.READ, job_id, context.clock() - MIN_POLL_INTERVAL)
    if answered_at is not None:
        with transaction():
            reschedule_job(Route.READ, job_id, answered_at + MIN_POLL_INTERVAL + EARLY)
        raise SkipMessage("job was polled recently")


def _asks(attempt: Attempt | None, provider_job_id: object) -> bool:
    # Also of a job that has ended: an attempt that is under way still holds money.
    if attempt is None or attempt.provenance != Provenance.REAL:
        return False
    return attempt.state != AttemptState.OPEN and (attempt.provider_job_id is not None or provider_job_id is not None)


def _money_is_open(job: Job) -> bool:
    return bool(attempts.ended_unsettled(job.job_id) or drifts.find_pending_rechecks(job.job_id))


def _is_in_doubt(context: Context, attempt: Attempt) -> bool:
    if attempt.state == AttemptState.IN_DOUBT:
        return True
    if attempt.state != AttemptState.SUBMITTING or attempt.submitted_at is None:
        return False
    return context.clock() >= attempt.submitted_at + timedelta(seconds=MAX_CREATE_CALL_S)
