"""Permits for the provider calls of one message. All but cancellations and long polls use `limited_call`."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Final
from uuid import UUID, uuid4

from dramatiq.middleware import SkipMessage

from actors.context import log
from domain.clock import format_time_of_day
from domain.errors import CredentialRefused, ParsegateError, ProviderBusy, StoreUnavailable, Transient
from domain.ratelimit.policy import CallOutcome, EndpointGroup
from llamaparse.provider import Forbidden
from models.ratelimit.limiter import Granted, RateLimiter

SHORT_WAIT_S: Final = 0.25
"""A wait of up to this long is spent in the thread. A trip through the scheduler and the broker would take longer."""
MAX_SHORT_WAITS: Final = 20
MIN_PAUSE_S: Final = 0.002
MIN_POLL_INTERVAL_S: Final = 1.0
"""Between two polls of a job. The same webhook may be delivered a thousand times."""
EXTRA_WAIT_S: Final = 5.0
"""How long a further call of the same message waits for its permit."""
LIST_WAIT_S: Final = 90.0
"""The same once a listing has begun: half a list proves nothing. The provider's longest window is a minute."""


class NoPermit(ProviderBusy):
    """The request was not sent because Parsegate's own rate limit had no permit for it."""

    reason = "no_slot"


class PermitNotReady(SkipMessage):
    """A step's permit is due in a moment, and the step may not wait for it. Its message must be sent now."""


@dataclass
class MessagePermits:
    """The permits of the message that this thread is handling.

    The first permit on the actor's group belongs to the message: if it is not available soon, the message is skipped
    and its job rescheduled. Further calls wait in the thread, because the actor is then in the middle of its work.

    Args:
        holder: the id of the message's job or document. Without one, every call waits in the thread.
        may_wait: False for a step that runs straight after another. If such steps waited for permits, a backlog would
            stay in the `submit` queue instead of reaching the admission queue, where tenants take turns.
    """

    limiter: RateLimiter
    group: EndpointGroup
    sleep: Callable[[float], None]
    holder: UUID | None = None
    job_id: UUID | None = None
    may_wait: bool = True
    _has_taken: bool = False
    _has_listed: bool = False
    _unused: int | None = None
    _unfinished: set[int] = field(default_factory=set)

    def take(self, holder: UUID, job_id: UUID | None, min_interval_s: float) -> None:
        """Take the step's permit, unless it has one already. See `take_permit`."""
        if self._has_taken:
            return
        for waits_left in range(MAX_SHORT_WAITS, -1, -1):
            patience_s = SHORT_WAIT_S if waits_left else 0.0
            try:
                answer = self.limiter.acquire(
                    self.group, holder, job_id, min_interval_s=min_interval_s, patience_s=patience_s
                )
            except StoreUnavailable:
                raise
            except Exception as error:
                # A fault in the limiter must not count against the job, which the scheduler will enqueue again.
                log.exception("rate limiter failed, request not sent", error=str(error) or type(error).__name__)
                raise SkipMessage(f"rate limiter failed: {error}") from error
            if isinstance(answer, Granted):
                self._has_taken = True
                self._unused = answer.permit_id
                return
            wait_s = self.limiter.seconds_until(answer.at)
            if not waits_left or wait_s > SHORT_WAIT_S:
                raise SkipMessage(f"waiting for a {self.group} permit at {answer.at:%H:%M:%S.%f} UTC: {answer.why}")
            if not self.may_wait:
                raise PermitNotReady(answer.why)
            self.sleep(max(wait_s, MIN_PAUSE_S))

    def begin_call(self, group: EndpointGroup, is_listing: bool) -> int:
        """Return the permit for a call that starts now."""
        if group is not EndpointGroup.READ and not (group is self.group and self._has_taken):
            raise _missing_permit(group)
        self._has_listed |= is_listing
        permit_id = None
        if group is self.group:
            if self.holder is not None:
                self.take(self.holder, self.job_id, 0.0 if self.job_id is None else MIN_POLL_INTERVAL_S)
            permit_id = self._unused
            self._unused = None
        if permit_id is None:
            permit_id = self._wait_for_extra(group, LIST_WAIT_S if self._has_listed else EXTRA_WAIT_S)
        self._unfinished.add(permit_id)
        return permit_id

    def end_call(self, permit_id: int, error: ParsegateError | None, key_id: str) -> None:
        """Tell the limiter how a call ended. A failure to do so must not hide the call's own result."""
        retry_after_s = error.retry_after_s if isinstance(error, ProviderBusy) else None
        try:
            outcome = classify_error(error)
            self.limiter.finish(permit_id, outcome, retry_after_s=retry_after_s, error=str(error or ""), key_id=key_id)
            self._unfinished.discard(permit_id)
        except StoreUnavailable as failure:
            log.warning("could not record the end of a provider call", error=str(failure))

    def close(self) -> None:
        """Return an unused permit, and end the calls whose end was not recorded."""
        for permit_id in self._unfinished if self._unused is None else {self._unused, *self._unfinished}:
            try:
                if permit_id == self._unused:
                    self.limiter.release(permit_id)
                else:
                    self.limiter.finish(permit_id, CallOutcome.UNKNOWN)
            except StoreUnavailable as error:
                log.warning("could not return permit, its lease will expire", error=str(error))

    def _wait_for_extra(self, group: EndpointGroup, remaining_s: float) -> int:
        holder = uuid4()
        while not isinstance(answer := self.limiter.acquire(group, holder), Granted):
            wait_s = max(MIN_PAUSE_S, self.limiter.seconds_until(answer.at))
            if wait_s > remaining_s:
                until = format_time_of_day(answer.at, self.limiter.limits.zone)
                message = f"No {group} permit is available until {until}: {answer.why}"
                raise NoPermit(message, retry_after_s=wait_s)
            self.sleep(wait_s)
            remaining_s -= wait_s
        return answer.permit_id


current_permits: Final[ContextVar[MessagePermits | None]] = ContextVar("current_permits", default=None)
"""Set by the `RateLimit` middleware while a rate-limited actor runs."""


def take_permit(holder: UUID, job_id: UUID | None = None, *, min_interval_s: float = 0.0) -> None:
    """Take the permit for the actor's provider call, before any write that assumes that the call is made now.

    Uploads and create calls require this. A read takes its permit by itself, for the message's job or document.
    Call it outside any transaction. Outside the `RateLimit` middleware it does nothing.

    Args:
        holder: what the call is for. A holder makes one call at a time on a group.
        job_id: the job to reschedule if the call must wait.
        min_interval_s: the time that must have passed since the holder's last call ended.

    Raises:
        SkipMessage: the call must wait. Dramatiq acknowledges the message, and no retry is used up.
        StoreUnavailable: the database is unavailable.
    """
    if (permits := current_permits.get()) is not None:
        permits.take(holder, job_id, min_interval_s)


@contextmanager
def limited_call(group: EndpointGroup, is_listing: bool, *, key_id: str) -> Iterator[None]:
    """Surround one request to the provider: no request is sent without a permit.

    Raises:
        SkipMessage: as for `take_permit`.
        NoPermit: the actor is not entitled to this group, or a further call would have to wait too long.
    """
    permits = current_permits.get()
    if permits is None:
        raise _missing_permit(group)
    permit_id = permits.begin_call(group, is_listing)
    try:
        yield
    except ParsegateError as error:
        permits.end_call(permit_id, error, key_id)
        raise
    permits.end_call(permit_id, None, key_id)


def classify_error(error: ParsegateError | None) -> CallOutcome:
    """What a call says about the provider's health. Rejecting a request or reporting no credits is healthy."""
    match error:
        case ProviderBusy():
            return CallOutcome.BUSY
        case CredentialRefused():
            return CallOutcome.REFUSED
        case StoreUnavailable() | Forbidden():
            return CallOutcome.UNKNOWN
        case Transient():
            return CallOutcome.FAILED
        case _:
            return CallOutcome.OK


def _missing_permit(group: EndpointGroup) -> NoPermit:
    return NoPermit(f"The {group} request was not sent because it has no rate-limit permit.", retry_after_s=1.0)
