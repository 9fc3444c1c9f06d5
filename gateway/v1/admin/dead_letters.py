"""``/v1/dead-letters``: messages that were refused, or failed, until somebody sends them again or drops them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice
from typing import Final
from uuid import UUID

import falcon.asgi
from typing_extensions import TypedDict

from domain.errors import NotFound
from domain.job.states import FINAL, JobState
from domain.job.submission import Order
from domain.money.amounts import ZERO, Millicredits
from domain.wire.dead_letters import DEAD_ORDER, DeadLetter
from domain.wire.messages import QUEUES, Message
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.parameters import Whole
from gateway.http.serializers import Id, Time, credits_number, time_text, usd_number
from gateway.http.threads import run_in
from gateway.openapi.description import Operation, answer
from models.admin.audit_log import What, record_change
from models.admin.dead_letters import looking
from models.admin.tokens import Bearer, Scope
from models.jobs.records import find_job, latest_job_of

LIMIT: Final = Whole("limit", 100, 1, 1000, "Maximum number of dead letters to return per queue.")
NEVER_PAY: Final = frozenset({"result-ingest", "notify"})
PAID: Final = FINAL | {JobState.PARSING, JobState.INGESTING}
_EVER: Final = datetime.min.replace(tzinfo=UTC)


class ReplayCost(TypedDict):
    """The maximum cost of a replay, or null if the pages have not been counted yet. `words` explains the cost."""

    credits: float | None
    usd: float | None
    words: str


class DeadLetterSaid(TypedDict):
    """A rejected or failed message. `actor` and the ids are null if the message is unreadable."""

    id: str
    queue: str
    actor: str | None
    reason: str
    at: Time | None
    document_id: Id | None
    job_id: Id | None
    cost: ReplayCost


class DeadLetterInFull(DeadLetterSaid):
    """A dead letter with its body as text. URLs lose their passwords and queries, and a long body is truncated."""

    body: str
    body_bytes: int


class DeadLettersSaid(TypedDict):
    """Dead letters, newest first. `counts` has the total per queue, and is empty without RabbitMQ."""

    counts: dict[str, int]
    items: list[DeadLetterSaid]


@dataclass(frozen=True)
class Seen:
    """What is kept of a dead letter after it was given back; a body may have a megabyte."""

    letter_id: str
    queue: str
    reason: str
    at: datetime | None
    message: Message | None
    stand_in_id: UUID

    @classmethod
    def of(cls, letter: DeadLetter) -> Seen:
        """What is kept of one."""
        return cls(letter.letter_id, letter.queue, letter.reason, letter.at, letter.message(), letter.stand_in_id)


@dataclass(frozen=True)
class Replay:
    """What a message is about, and what it can cost if it is sent again.

    Args:
        most: None if that is not known yet.
        words: why.
    """

    most: Millicredits | None
    words: str
    document_id: UUID | None = None
    job_id: UUID | None = None


class DeadLetterDesk:
    """Where dead letters are looked at and dealt with; all of it blocks."""

    def __init__(self, dependencies: Dependencies) -> None:
        self._settings, self._clock = dependencies.settings, dependencies.clock

    def list(self, most: int) -> DeadLettersSaid:
        """Those of every queue, at most so many of each: the first that lie there, for each look takes them out."""
        if self._settings.amqp_url is None:
            return {"counts": {}, "items": []}
        counts, found = dict[str, int](), list[Seen]()
        with looking(self._url) as letters:
            for queue in QUEUES:
                counts[queue] = letters.count(queue)
                found += [Seen.of(held.letter) for held in islice(letters.take(queue), most)]
        found.sort(key=lambda seen: seen.at or _EVER, reverse=True)
        return {"counts": counts, "items": [self._view(seen) for seen in found]}

    def show(self, letter_id: str) -> DeadLetterInFull:
        """One, with its body."""
        with looking(self._url) as letters:
            letter = letters.find(letter_id).letter
        said = self._view(Seen.of(letter))
        return {**said, "body": letter.shown_body(), "body_bytes": len(letter.body)}

    def replay(self, letter_id: str, bearer: Bearer) -> DeadLetterSaid:
        """Send one again; who dies on the way has sent it twice, which does no harm, and lost nothing."""
        with looking(self._url) as letters:
            held = letters.find(letter_id)
            said = self._view(Seen.of(held.letter))
            letters.send_again(held.letter)
            self._record(What.DEAD_LETTER_REPLAYED, said, bearer)
            letters.remove(held)
        return said

    def drop(self, letter_id: str, bearer: Bearer) -> DeadLetterSaid:
        """Remove one for good."""
        with looking(self._url) as letters:
            held = letters.find(letter_id)
            said = self._view(Seen.of(held.letter))
            self._record(What.DEAD_LETTER_DROPPED, said, bearer)
            letters.remove(held)
        return said

    @property
    def _url(self) -> str:
        if self._settings.amqp_url is None:
            raise NotFound("Dead letters exist only with RabbitMQ. Look for failed jobs instead.")
        return self._settings.amqp_url_with_vhost()

    def _record(self, what: What, said: DeadLetterSaid, bearer: Bearer) -> None:
        before = {name: said[name] for name in ("actor", "reason", "document_id", "job_id")}
        record_change(what, said["id"], who=bearer.name, now=self._clock(), before=before)

    def _view(self, seen: Seen) -> DeadLetterSaid:
        replay, price = replay_of(seen), self._settings.prices_at(self._clock()).usd_per_credit
        return {
            "id": seen.letter_id,
            "queue": seen.queue,
            "actor": None if seen.message is None else seen.message.actor_name,
            "reason": seen.reason,
            "at": time_text(seen.at),
            "document_id": None if replay.document_id is None else str(replay.document_id),
            "job_id": None if replay.job_id is None else str(replay.job_id),
            "cost": {
                "credits": None if replay.most is None else credits_number(replay.most),
                "usd": None if replay.most is None else usd_number(replay.most, price),
                "words": replay.words,
            },
        }


def replay_of(seen: Seen) -> Replay:
    """What a dead letter is about, and what it can cost if it is sent again now."""
    message = seen.message
    if message is None:
        failed = latest_job_of(seen.stand_in_id)
        return Replay(ZERO, "the message would be rejected again", job_id=None if failed is None else failed.job_id)
    if message.actor_name == "submit_document":
        return _replay_of_order(Order.model_validate(message.kwargs))
    if "job_id" in message.kwargs:
        return _replay_of_job(seen.queue, UUID(message.kwargs["job_id"]))
    document_id = message.kwargs.get("document_id")
    return Replay(ZERO, "this type of message is never billable", None if document_id is None else UUID(document_id))


def _replay_of_order(order: Order) -> Replay:
    job = latest_job_of(order.document_id)
    if job is None:
        return Replay(None, "the document is priced when the request is accepted", order.document_id)
    if job.document.deleted_at is not None or job.document.order_sha256 != order.fingerprint():
        return Replay(
            ZERO,
            "the request would be rejected again because its document_id was deleted or used for another request",
            job.document_id,
        )
    if job.reason == DEAD_ORDER:
        return Replay(None, "the document is priced when the request is accepted", job.document_id, job.job_id)
    return Replay(ZERO, "the request was already accepted", job.document_id, job.job_id)


def _replay_of_job(queue: str, job_id: UUID) -> Replay:
    job = find_job(job_id)
    if job is None:
        return Replay(ZERO, "the job does not exist", job_id=job_id)
    if job.state in FINAL:
        return Replay(ZERO, "the job has already finished", job.document_id, job_id)
    if queue in NEVER_PAY or job.state in PAID:
        return Replay(ZERO, "this step is not billable", job.document_id, job_id)
    words = (
        "the job is priced once its pages are counted"
        if job.estimate is None
        else "this is the price of the job's next attempt"
    )
    return Replay(None if job.estimate is None else Millicredits(job.estimate), words, job.document_id, job_id)


class DeadLetterList:
    """``GET /v1/dead-letters``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.ADMIN}
    operations: Mapping[str, Operation] = {
        "GET": Operation("listDeadLetters", {200: answer(DeadLettersSaid)}, fails=(400,), parameters=[LIMIT.described])
    }

    def __init__(self, dependencies: Dependencies) -> None:
        self._pool, self._desk = dependencies.pool, DeadLetterDesk(dependencies)

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List dead letters.

        Returns rejected and failed messages, newest first, with the maximum cost of replaying each. If a queue has more
        than `limit`, the messages at its front are returned, which are usually the oldest.

        Raises:
            Problem: 400, the number is malformed.
            StoreUnavailable: 503, RabbitMQ can't be used now.
        """
        resp.media = await run_in(self._pool, self._desk.list, LIMIT.of(req))


class DeadLetterItem:
    """``GET``, ``DELETE /v1/dead-letters/{letter_id}``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.ADMIN, "DELETE": Scope.ADMIN}
    operations: Mapping[str, Operation] = {
        "GET": Operation("getDeadLetter", {200: answer(DeadLetterInFull)}, fails=(404,)),
        "DELETE": Operation("dropDeadLetter", {200: answer(DeadLetterSaid)}, fails=(404,)),
    }

    def __init__(self, dependencies: Dependencies) -> None:
        self._pool, self._desk = dependencies.pool, DeadLetterDesk(dependencies)

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, letter_id: str) -> None:
        """Get a dead letter.

        Includes the message body, with passwords and queries removed from URLs.

        Raises:
            NotFound: there is none with this id.
        """
        resp.media = await run_in(self._pool, self._desk.show, letter_id)

    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, letter_id: str) -> None:
        """Delete a dead letter.

        Removes the message permanently and returns it.

        Raises:
            NotFound: there is none with this id.
        """
        resp.media = await run_in(self._pool, self._desk.drop, letter_id, bearer_of(req))


class DeadLetterReplay:
    """``POST /v1/dead-letters/{letter_id}/replay``."""

    scopes: Mapping[str, Scope] | None = {"POST": Scope.ADMIN}
    operations: Mapping[str, Operation] = {
        "POST": Operation("replayDeadLetter", {202: answer(DeadLetterSaid)}, fails=(404,))
    }

    def __init__(self, dependencies: Dependencies) -> None:
        self._pool, self._desk = dependencies.pool, DeadLetterDesk(dependencies)

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, letter_id: str) -> None:
        """Replay a dead letter.

        Sends the message back to its queue, and returns it with the maximum cost of the replay.

        Raises:
            NotFound: there is none with this id.
        """
        resp.media = await run_in(self._pool, self._desk.replay, letter_id, bearer_of(req))
        resp.status = falcon.HTTP_202
