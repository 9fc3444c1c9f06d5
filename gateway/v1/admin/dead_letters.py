"""``/v1/dead-letters``: list, replay and delete rejected or failed messages."""

from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice
from typing import Final
from uuid import UUID

import falcon.asgi

from domain.errors import NotFound
from domain.ids import CallerId
from domain.job.price_fields import refuse_ignored
from domain.job.states import FINAL, JobState
from domain.money.amounts import ZERO, Millicredits, to_credits, to_usd
from domain.money.upper_bounds import has_unknown_options
from domain.wire.dead_letters import DEAD_SUBMISSION, DeadLetter
from domain.wire.messages import QUEUES, Message
from domain.wire.submit_message import SubmitMessage
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.loose_fields import read_loose_fields
from gateway.http.parameters import IntParameter
from gateway.http.responses import (
    GivenId,
    Id,
    Number,
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.resource import Resource, Service, operation, requires
from models.admin.audit_log import ChangeKind, record_change
from models.admin.dead_letters import open_dead_letters
from models.admin.tokens import Bearer, TokenScope
from models.jobs.corrections import find_replaced_job, why_not_correctable
from models.jobs.records import find_job, is_deleted, latest_job

LIMIT: Final = IntParameter("limit", "Maximum number of dead letters to return per queue.", default=100, maximum=1000)
FREE_QUEUES: Final = frozenset({"result-ingest", "notify"})
PAID_STATES: Final = FINAL | {JobState.PARSING, JobState.INGESTING}
REPLAY_IS_UNCHANGED: Final = "A replay sends the message unchanged. To change it, publish a new message."
_EARLIEST: Final = datetime.min.replace(tzinfo=UTC)


class ReplayCost(ResponseModel):
    """The price of a replay, or null if the pages have not been counted yet. `words` explains it.

    Unless `is_upper_bound` is true, the job can go on to cost more.
    """

    credits: Number | None
    usd: Number | None
    is_upper_bound: bool
    words: str


class DeadLetterResponse(ResponseModel):
    """A rejected or failed message. `actor` and the ids are null if the message is unreadable."""

    id: str
    queue: str
    actor: str | None
    reason: str
    at: Time | None
    document_id: GivenId | None
    job_id: Id | None
    cost: ReplayCost


class DeadLetterDetailResponse(DeadLetterResponse):
    """A dead letter with its body as text. URLs lose their passwords and queries, and a long body is truncated."""

    body: str
    body_bytes: int


class DeadLettersResponse(ResponseModel):
    """Dead letters, newest first. `counts` has the total per queue, and is empty without RabbitMQ."""

    counts: dict[str, int]
    items: list[DeadLetterResponse]


@dataclass(frozen=True)
class LetterSummary:
    """A dead letter without its body, which can be a megabyte long."""

    letter_id: str
    queue: str
    reason: str
    at: datetime | None
    message: Message | None
    stand_in_id: UUID

    @classmethod
    def from_letter(cls, letter: DeadLetter) -> LetterSummary:
        return cls(letter.letter_id, letter.queue, letter.reason, letter.at, letter.message(), letter.placeholder_id)


@dataclass(frozen=True)
class ReplayEstimate:
    """The document and job that a message refers to, and the maximum cost of replaying it (None if not known yet)."""

    max_cost: Millicredits | None
    explanation: str
    document_id: CallerId | None = None
    job_id: UUID | None = None


class DeadLetterService(Service):
    """Dead-letter operations for both the API and the dashboard. Every method blocks."""

    def list(self, limit: int) -> DeadLettersResponse:
        """List up to `limit` dead letters from the front of each queue.

        RabbitMQ cannot browse further without consuming.
        """
        if self._settings.amqp_url is None:
            return DeadLettersResponse(counts={}, items=[])
        counts: dict[str, int] = {}
        summaries: list[LetterSummary] = []
        with open_dead_letters(self._url) as letters:
            for queue in QUEUES:
                counts[queue] = letters.count(queue)
                summaries += [
                    LetterSummary.from_letter(delivery.letter) for delivery in islice(letters.take(queue), limit)
                ]
                counts[queue] -= letters.skipped[queue]
        summaries.sort(key=lambda summary: summary.at or _EARLIEST, reverse=True)
        return DeadLettersResponse(counts=counts, items=[self._serialize(summary) for summary in summaries])

    def show(self, letter_id: str) -> DeadLetterDetailResponse:
        """Return one dead letter with its body."""
        with open_dead_letters(self._url) as letters:
            letter = letters.find(letter_id).letter
        response = self._serialize(LetterSummary.from_letter(letter))
        return DeadLetterDetailResponse(**dict(response), body=letter.redacted_body(), body_bytes=len(letter.body))

    def replay(self, letter_id: str, bearer: Bearer) -> DeadLetterResponse:
        """Republish a dead letter, then remove it. A crash in between causes a harmless duplicate and loses nothing."""
        with open_dead_letters(self._url) as letters:
            delivery = letters.find(letter_id)
            response = self._serialize(LetterSummary.from_letter(delivery.letter))
            letters.replay(delivery.letter)
            self._record_change(ChangeKind.DEAD_LETTER_REPLAYED, response, bearer)
            letters.remove(delivery)
        return response

    def drop(self, letter_id: str, bearer: Bearer) -> DeadLetterResponse:
        """Delete a dead letter permanently."""
        with open_dead_letters(self._url) as letters:
            delivery = letters.find(letter_id)
            response = self._serialize(LetterSummary.from_letter(delivery.letter))
            self._record_change(ChangeKind.DEAD_LETTER_DROPPED, response, bearer)
            letters.remove(delivery)
        return response

    @property
    def _url(self) -> str:
        if self._settings.amqp_url is None:
            raise NotFound("Dead letters exist only with RabbitMQ. Look for failed jobs instead.")
        return self._settings.amqp_url_with_vhost()

    def _record_change(self, what: ChangeKind, response: DeadLetterResponse, bearer: Bearer) -> None:
        before = response.model_dump(include={"actor", "reason", "document_id", "job_id"})
        record_change(what, response.id, initiator=bearer.name, now=self._clock(), before=before)

    def _serialize(self, summary: LetterSummary) -> DeadLetterResponse:
        replay = estimate_replay(summary)
        price = self._settings.prices_at(self._clock()).usd_per_credit
        return DeadLetterResponse(
            id=summary.letter_id,
            queue=summary.queue,
            actor=None if summary.message is None else summary.message.actor_name,
            reason=summary.reason,
            at=summary.at,
            document_id=replay.document_id,
            job_id=replay.job_id,
            cost=ReplayCost(
                credits=None if replay.max_cost is None else to_credits(replay.max_cost),
                usd=None if replay.max_cost is None else to_usd(replay.max_cost, price),
                is_upper_bound=_is_upper_bound(replay),
                words=replay.explanation,
            ),
        )


def _is_upper_bound(replay: ReplayEstimate) -> bool:
    if not replay.max_cost or replay.job_id is None:
        return replay.max_cost is not None
    job = find_job(replay.job_id)
    # The estimate is the price of one range, and leaves out the headroom of an estimated page count.
    return job is not None and not (
        job.pages_guessed or job.split or job.parsed_pages or has_unknown_options(job.options)
    )


def estimate_replay(summary: LetterSummary) -> ReplayEstimate:
    """Estimate the cost of replaying a dead letter now."""
    message = summary.message
    if message is None:
        failed = latest_job(summary.stand_in_id)
        ids = () if failed is None else (failed.document.external_id, failed.job_id)
        return ReplayEstimate(ZERO, "the message would be rejected again", *ids)
    if message.actor_name == "submit_document":
        return _estimate_submission_replay(SubmitMessage.model_validate(message.kwargs))
    if "job_id" in message.kwargs:
        return _estimate_job_replay(summary.queue, UUID(message.kwargs["job_id"]))
    document_id = UUID(message.kwargs["document_id"]) if "document_id" in message.kwargs else None
    job = None if document_id is None else latest_job(document_id)
    return ReplayEstimate(ZERO, "this type of message is never billable", job.document.given_id if job else document_id)


def _estimate_submission_replay(submission: SubmitMessage) -> ReplayEstimate:
    if submission.delete:
        return ReplayEstimate(ZERO, "the message deletes versions of a file, which is free", submission.document_id)
    if is_deleted(submission.document_uuid):
        return ReplayEstimate(
            ZERO, "the request would be refused because its document was deleted", submission.document_id
        )
    job = latest_job(submission.document_uuid)
    if job is None:
        return ReplayEstimate(None, "the document is priced when the request is accepted", submission.document_id)
    is_repeat = submission.repeats(job.document.request_sha256)
    if not is_repeat and (replaced := find_replaced_job(job.document_id, submission, None)) is not None:
        return ReplayEstimate(ZERO, "the request was already accepted", job.document.given_id, replaced.job_id)
    may_correct = not is_repeat or job.reason not in {DEAD_SUBMISSION, JobState.CANCELLED}
    if may_correct and why_not_correctable(job, submission) is None:
        explanation = "the document is priced again if the request or its file has changed"
        return ReplayEstimate(None, explanation, job.document.given_id, job.job_id)
    if not is_repeat:
        return ReplayEstimate(
            ZERO,
            "the request would be rejected again because its document_id was used for another request",
            job.document.given_id,
        )
    if job.reason == DEAD_SUBMISSION:
        return ReplayEstimate(
            None, "the document is priced when the request is accepted", job.document.given_id, job.job_id
        )
    return ReplayEstimate(ZERO, "the request was already accepted", job.document.given_id, job.job_id)


def _estimate_job_replay(queue: str, job_id: UUID) -> ReplayEstimate:
    job = find_job(job_id)
    if job is None:
        return ReplayEstimate(ZERO, "the job does not exist", job_id=job_id)
    if job.state in FINAL:
        return ReplayEstimate(ZERO, "the job has already finished", job.document.given_id, job_id)
    if queue in FREE_QUEUES or job.state in PAID_STATES:
        return ReplayEstimate(ZERO, "this step is not billable", job.document.given_id, job_id)
    explanation = (
        "the job is priced once its pages are counted"
        if job.estimate is None
        else "this is the price of the job's next attempt"
    )
    return ReplayEstimate(
        None if job.estimate is None else Millicredits(job.estimate), explanation, job.document.given_id, job_id
    )


class _DeadLetterResource(Resource):
    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._service = DeadLetterService(dependencies)


class DeadLetterList(_DeadLetterResource):
    """``GET /v1/dead-letters``."""

    @requires(TokenScope.ADMIN)
    @operation("listDeadLetters", {200: json_response(DeadLettersResponse)}, errors=(400,), parameters=[LIMIT.openapi])
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List dead letters.

        Returns rejected and failed messages, newest first, with the maximum cost of replaying each. If a queue has more
        than `limit`, the messages at its front are returned, which are usually the oldest.

        Raises:
            Problem: 400, the number is malformed.
            StoreUnavailable: 503, RabbitMQ can't be used now.
        """
        resp.media = await run_in(self._pool, self._service.list, LIMIT.parse(req))


class DeadLetterItem(_DeadLetterResource):
    """``GET``, ``DELETE /v1/dead-letters/{letter_id}``."""

    @requires(TokenScope.ADMIN)
    @operation("getDeadLetter", {200: json_response(DeadLetterDetailResponse)}, errors=(404,))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, letter_id: str) -> None:
        """Get a dead letter.

        Includes the message body, with passwords and queries removed from URLs.

        Raises:
            NotFound: there is none with this id.
        """
        resp.media = await run_in(self._pool, self._service.show, letter_id)

    @requires(TokenScope.ADMIN)
    @operation("dropDeadLetter", {200: json_response(DeadLetterResponse)}, errors=(404,))
    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, letter_id: str) -> None:
        """Delete a dead letter.

        Removes the message permanently and returns it.

        Raises:
            NotFound: there is none with this id.
        """
        resp.media = await run_in(self._pool, self._service.drop, letter_id, bearer_of(req))


class DeadLetterReplay(_DeadLetterResource):
    """``POST /v1/dead-letters/{letter_id}/replay``."""

    @requires(TokenScope.ADMIN)
    @operation("replayDeadLetter", {202: json_response(DeadLetterResponse)}, errors=(400, 404, 413, 422))
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, letter_id: str) -> None:
        """Replay a dead letter.

        Sends the message back to its queue, and returns it with the maximum cost of the replay.

        Raises:
            NotFound: there is none with this id.
            RequestRejected: 422, the request has a field that would change the price.
        """
        refuse_ignored(await read_loose_fields(req), {}, REPLAY_IS_UNCHANGED)
        resp.media = await run_in(self._pool, self._service.replay, letter_id, bearer_of(req))
        resp.status = falcon.HTTP_202
