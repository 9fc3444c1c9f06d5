"""The provider's client that makes no call without a slot, but for cancelling: what nobody waits for costs money.

`actors.middleware.rate_limit` takes a message's slot before its actor runs. Whatever goes wrong there, the client is
the second guard: a call for which no slot is held is not made.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, BinaryIO, Final
from uuid import UUID, uuid4

from actors.context import log
from domain.errors import CallRefused, CredentialRefused, ParsegateError, ProviderBusy, StoreUnavailable, Transient
from domain.ratelimit.policy import Outcome, Route
from llamaparse.client import LlamaParseClient
from llamaparse.result_body import FullResult
from llamaparse.schemas import Created, Deleted, File, FilePage, JobPage, ParseRequest, ParseResult, Versions
from models.ratelimit.limiter import Granted, RateLimiter

FURTHER_WAIT_S: Final = 5.0
"""How long a further call of the same message waits for a slot of its own before it is put off."""
LIST_WAIT_S: Final = 90.0
"""For the next page of a list, and whatever is asked after one: half of it proves nothing, and the next try would begin
anew. The provider's longest window is a minute."""
MIN_PAUSE_S: Final = 0.002


class NoPermit(ProviderBusy):
    """The request was not sent because Parsegate's own rate limit had no permit for it."""

    reason = "no_slot"


@dataclass
class HeldPermit:
    """The slot that the message in this thread has taken.

    Args:
        used: its call was begun.
        ended: its end is on record.
        has_listed: its message has read a page of a list.
    """

    limiter: RateLimiter
    route: Route
    slot_id: int
    used: bool = False
    ended: bool = False
    has_listed: bool = False

    def release(self) -> None:
        """Its message has been handled: return the slot if no call was made.

        Raises:
            StoreUnavailable: the database is away; the slot counts as under way until its lease runs out.
        """
        if self.ended:
            return
        if self.used:
            self.limiter.finish(self.slot_id, Outcome.UNKNOWN)
        else:
            self.limiter.release(self.slot_id)


current_permit: Final[ContextVar[HeldPermit | None]] = ContextVar("held", default=None)
"""What the message in this thread has taken."""


class LimitedClient(LlamaParseClient):
    """Makes the calls that are paced only with a slot, and tells the limiter how they ended."""

    sleep: Callable[[float], None] = staticmethod(time.sleep)

    def upload_file(self, content: BinaryIO, filename: str, **kwargs: Any) -> File:
        """See `LlamaParseClient.upload_file`."""
        with _call(Route.UPLOAD, self):
            return super().upload_file(content, filename, **kwargs)

    def create_job(self, request: ParseRequest, *, until: float | None = None) -> Created:
        """See `LlamaParseClient.create_job`."""
        with _call(Route.CREATE, self):
            return super().create_job(request, until=until)

    def upload_and_create(self, content: BinaryIO, filename: str, request: ParseRequest, **kwargs: Any) -> Created:
        """See `LlamaParseClient.upload_and_create`."""
        with _call(Route.CREATE, self):
            return super().upload_and_create(content, filename, request, **kwargs)

    def get_job(self, job_id: str, expand: Sequence[str] = ()) -> ParseResult:
        """See `LlamaParseClient.get_job`."""
        with _call(Route.READ, self):
            return super().get_job(job_id, expand)

    def get_result(self, job_id: str, expand: Sequence[str]) -> FullResult:
        """See `LlamaParseClient.get_result`."""
        with _call(Route.READ, self):
            return super().get_result(job_id, expand)

    def get_file(self, file_id: str) -> File:
        """See `LlamaParseClient.get_file`."""
        with _call(Route.READ, self):
            return super().get_file(file_id)

    def list_files(self, **kwargs: Any) -> FilePage:
        """See `LlamaParseClient.list_files`."""
        with _call(Route.READ, self):
            return super().list_files(**kwargs)

    def delete_job(self, job_id: str) -> Deleted:
        """See `LlamaParseClient.delete_job`."""
        with _call(Route.READ, self):
            return super().delete_job(job_id)

    def delete_file(self, file_id: str) -> None:
        """See `LlamaParseClient.delete_file`."""
        with _call(Route.READ, self):
            super().delete_file(file_id)

    def versions(self) -> Versions:
        """See `LlamaParseClient.versions`."""
        with _call(Route.READ, self):
            return super().versions()

    def list_jobs(self, **kwargs: Any) -> JobPage:
        """See `LlamaParseClient.list_jobs`."""
        with _call(Route.READ, self, is_listing=True):
            return super().list_jobs(**kwargs)


@contextmanager
def _call(route: Route, client: LimitedClient, *, is_listing: bool = False) -> Iterator[None]:
    """One call to the provider, within a slot.

    Raises:
        NoSlot: none is held, and none can be had soon.
    """
    permit = current_permit.get()
    if permit is None or route not in {permit.route, Route.READ}:
        raise NoPermit(f"The {route} request was not sent because it has no rate-limit permit.", retry_after_s=1.0)
    first = permit
    if permit.used or permit.route is not route:
        wait_s = LIST_WAIT_S if is_listing or first.has_listed else FURTHER_WAIT_S
        permit = HeldPermit(permit.limiter, route, _further(permit.limiter, route, client.sleep, wait_s))
    permit.used = True
    try:
        yield
    except ParsegateError as error:
        if isinstance(error, CredentialRefused) and error.status == HTTPStatus.FORBIDDEN and not is_listing:
            # A 403 may be about one file or job. The list names neither, so it fails only if the key is refused.
            _finish(permit, Outcome.UNKNOWN, error, client.key_id)
            with suppress(CallRefused):
                client.list_jobs(page_size=1)
            raise CallRefused(str(error), status=error.status) from None
        _finish(permit, classify_error(error), error, client.key_id)
        raise
    else:
        first.has_listed |= is_listing
        _finish(permit, Outcome.OK, None, client.key_id)
    finally:
        # Nobody else knows of a further call's slot.
        permit.limiter._held.discard(permit.slot_id)


def classify_error(error: ParsegateError) -> Outcome:
    """What a call that failed says of the provider: whoever refuses an order or has no credits left is well."""
    match error:
        case ProviderBusy():
            return Outcome.BUSY
        case CredentialRefused():
            return Outcome.REFUSED
        case StoreUnavailable():
            return Outcome.UNKNOWN
        case Transient():
            return Outcome.FAILED
        case _:
            return Outcome.OK


def _finish(permit: HeldPermit, outcome: Outcome, error: ParsegateError | None, key_id: str) -> None:
    retry_after_s = error.retry_after_s if isinstance(error, ProviderBusy) else None
    try:
        permit.limiter.finish(
            permit.slot_id, outcome, retry_after_s=retry_after_s, error=str(error or ""), key_id=key_id
        )
        permit.ended = True
    except StoreUnavailable as error:
        # What the call itself did must not be lost over this; the slot is let go with the message, or runs out.
        log.warning("could not record the end of a provider call", route=permit.route.value, error=str(error))


def _further(limiter: RateLimiter, route: Route, sleep: Callable[[float], None], left_s: float) -> int:
    """A slot for a further call of the same message: the next page of a list, another attempt's cost."""
    holder = uuid4()
    while True:
        answer = limiter.acquire(route, holder)
        if isinstance(answer, Granted):
            return answer.permit_id
        wait_s = max(MIN_PAUSE_S, limiter.seconds_until(answer.at))
        if wait_s > left_s:
            raise NoPermit(
                f"No {route} permit is available until {answer.at:%H:%M:%S} UTC: {answer.why}", retry_after_s=wait_s
            )
        sleep(wait_s)
        left_s -= wait_s


def take_permit(holder: UUID, job_id: UUID | None = None, *, min_interval_s: float = 0.0) -> None:
    """Mark where an actor needs its permit. The middleware still takes it before the actor runs."""
