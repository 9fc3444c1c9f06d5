"""Making a job by LlamaCloud's interface: the order, its bytes in their place, and repeats that make nothing twice."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from hashlib import sha256
from typing import Annotated, Any, Final, NotRequired
from uuid import UUID, uuid4

import falcon.asgi
from pydantic import ConfigDict, Field
from typing_extensions import TypedDict

from domain.errors import OrderRefused
from domain.job.reader_format import ReaderFormat
from domain.job.submission import Order
from domain.money.pricing import OPTIONS_SCHEMA, TIERS
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import json_of
from gateway.http.middleware import check_token_again, header_text
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.http.uploads import Upload
from gateway.llamacloud.budget import BudgetDesk
from gateway.llamacloud.parameters import REFUSED, Metadata, order_of
from gateway.llamacloud.views import parsed_id
from gateway.llamacloud.webhooks import MOST, WebhookAsked, WebhookDesk
from gateway.v1.documents.resource import FIRST_LOOK, place
from gateway.v1.documents.submission import HttpUrl, OrderDesk
from gateway.v1.money.page_counts import CountingDesk
from models.jobs.reader_jobs import set_format
from models.jobs.records import Accepted, Content, accept_order, get_job
from models.jobs.redo import WITHOUT_RESULT
from models.jobs.repeated_calls import made_once, was_made
from models.outbox.job_webhooks import Webhook, add_webhooks
from models.storage.files import get_file
from models.storage.store import STAGING
from models.tables import Job

REPEATS: Final = "x-stainless-retry-count"
"""The SDK's header: how often it has sent this call before."""
REPEATED_WITHIN: Final = timedelta(minutes=30)
"""How long after its call has failed a repeat may begin: the SDK waits for an answer, and then some seconds."""
NAMELESS: Final = "document"


def _also(schema: dict[str, Any]) -> None:
    """Options stand beside the order here; what is refused may be there if it says nothing."""
    properties = schema["properties"]
    properties |= {name: one for name, one in OPTIONS_SCHEMA["properties"].items() if name not in properties}
    properties |= {name: {"enum": [None, False, 0, "", [], {}]} for name in sorted(REFUSED)}


class _Configured(TypedDict):
    """What every create call says."""

    __pydantic_config__ = ConfigDict(extra="forbid", json_schema_extra=_also)  # type: ignore[misc]

    tier: Annotated[str, Field(json_schema_extra={"enum": list(TIERS)})]
    version: str
    user_metadata: NotRequired[Metadata | None]
    webhook_configurations: NotRequired[Annotated[list[WebhookAsked], Field(max_length=MOST)] | None]
    client_name: NotRequired[Any]


class ByFile(_Configured):
    """A request to parse a previously uploaded file."""

    file_id: str
    source_url: NotRequired[None]


class ByUrl(_Configured):
    """A request to parse the file at a URL."""

    source_url: HttpUrl
    file_id: NotRequired[None]


class Creation:
    """Makes jobs out of create calls."""

    def __init__(self, dependencies: Dependencies, counting: CountingDesk) -> None:
        self._pool, self._store, self._clock = dependencies.pool, dependencies.store, dependencies.clock
        self._nudge, self._monotonic = dependencies.nudge_job, dependencies.monotonic
        self._in_turn = dependencies.read
        self._orders, self._webhooks = OrderDesk(dependencies.settings), WebhookDesk(dependencies)
        self._budget = BudgetDesk(dependencies, counting)

    async def by_reference(self, req: falcon.asgi.Request, body: bytes) -> Job:
        """A job for a file that was uploaded before, or for a URL.

        Raises:
            Problem: 400, the body is not JSON.
            NotFound: 404, no such file.
            OrderRefused: 422.
            Problem: 402, no budget has room for it, and the policy is `reject`.
        """
        said, fields, extras = await self._in_turn(req, len(body), lambda: self._read(json_of(body)))
        file_id, url = said.get("file_id"), said.get("source_url")
        if (file_id is None) == (url is None):
            raise OrderRefused("Specify exactly one of file_id and source_url.")
        call = await self._call(req, said, "")
        if url is not None:
            return await self._by_url(req, call, url, fields, extras)
        if not isinstance(file_id, str):
            raise OrderRefused("file_id must be a string.")
        file = await run_in(self._pool, get_file, parsed_id(file_id), bearer_of(req).tenant)
        order = self._orders.order(req, fields | {"filename": file.name, "document_id": str(uuid4())})
        staged = f"{STAGING}/{uuid4()}"
        await run_in(self._pool, self._store.share, file.path, staged)
        upload = Upload({}, file.name, staged, Content(file.sha256, file.bytes))
        try:
            await self._check_room(req, call, order, upload)
            return await self._make(call, lambda: self._place(order, upload, extras, call.who), "check_budget")
        finally:
            await run_in(self._pool, self._store.delete, staged)

    async def by_upload(self, req: falcon.asgi.Request, upload: Upload, said: object) -> Job:
        """A job for bytes that came with the call.

        Raises:
            OrderRefused: 422.
        """
        said, fields, extras = self._read(said)
        if said.get("file_id") is not None or said.get("source_url") is not None:
            raise OrderRefused("file_id and source_url cannot be combined with an upload.")
        call = await self._call(req, said, _content_of(upload))
        return await self._by_upload(req, call, upload, fields, extras)

    async def by_reader(
        self, req: falcon.asgi.Request, upload: Upload | None, request: dict[str, Any], reader_format: ReaderFormat
    ) -> Job:
        """A job for LlamaIndex's reader.

        Args:
            upload: None if `request` has a `source_url`.
            request: the reader's options as a create call.

        Raises:
            OrderRefused: 422.
            Problem: 402, no budget has room for it, and the policy is `reject`.
        """
        _, fields, extras = self._read(request)
        extras = replace(extras, reader_format=reader_format)
        call = await self._call(req, request | reader_format.changes(), "" if upload is None else _content_of(upload))
        # The reader retries without saying so: any call that was made before may be a retry.
        call = replace(call, is_repeat=True, stale=await run_in(self._pool, _stale_job, call))
        if upload is None:
            return await self._by_url(req, call, request["source_url"], fields, extras)
        return await self._by_upload(req, call, upload, fields, extras)

    async def _by_url(
        self, req: falcon.asgi.Request, call: _Call, url: object, fields: dict[str, Any], extras: Extras
    ) -> Job:
        order = self._orders.order(req, fields | {"source_url": url, "document_id": str(uuid4())})
        await self._check_room(req, call, order, None)
        return await self._make(call, lambda: self._note(order, extras, call.who), "fetch_source")

    async def _by_upload(
        self, req: falcon.asgi.Request, call: _Call, upload: Upload, fields: dict[str, Any], extras: Extras
    ) -> Job:
        order = self._orders.order(req, fields | {"filename": upload.filename or NAMELESS, "document_id": str(uuid4())})
        await self._check_room(req, call, order, upload)
        return await self._make(call, lambda: self._place(order, upload, extras, call.who), "check_budget")

    def _read(self, said: object) -> tuple[dict[str, Any], dict[str, Any], Extras]:
        """What was said, as the object that it must be; the fields of its order, and what is beside that."""
        fields, metadata, webhooks = order_of(said)
        assert isinstance(said, dict)
        return said, fields, Extras(metadata, self._webhooks.read(webhooks))

    async def _call(self, req: falcon.asgi.Request, said: Mapping[str, Any], content: str) -> _Call:
        bearer, repeats = bearer_of(req), header_text(req, REPEATS) or ""
        text = json.dumps([str(bearer.token_id), req.path, said, content], sort_keys=True)
        is_repeat = repeats.isascii() and repeats.isdigit() and int(repeats[:9]) > 0
        # A body may have taken hours to come.
        since_head = timedelta(seconds=self._monotonic() - req.context.started)
        arrived_at = await run_in(self._pool, self._clock) - since_head
        call = _Call(sha256(text.encode()).hexdigest(), bearer.name, is_repeat, arrived_at)
        # What failed long ago came of another call that said the same.
        return replace(call, stale=await run_in(self._pool, _stale_job, call, REPEATED_WITHIN)) if is_repeat else call

    async def _check_room(self, req: falcon.asgi.Request, call: _Call, order: Order, upload: Upload | None) -> None:
        """See `BudgetDesk.check`. A repeat gets the job that its call has made, whatever room there is by now."""
        try:
            await self._budget.check(order, upload, call.who)
        except Problem:
            if not call.is_repeat:
                raise
            if await run_in(self._pool, was_made, call.sha256, call.arrived_at) in (None, call.stale):
                raise
        if upload is not None:
            # It was copied or counted meanwhile, which takes its time.
            await check_token_again(req)

    async def _make(self, call: _Call, make: Callable[[], UUID], actor: str) -> Job:
        job, created = await run_in(self._pool, self._once, call, make)
        if created:
            await self._nudge(actor, job)
        return job

    def _once(self, call: _Call, make: Callable[[], UUID]) -> tuple[Job, bool]:
        now = self._clock()
        job_id, created = made_once(
            call.sha256, make, is_repeat=call.is_repeat, arrived_at=call.arrived_at, now=now, stale=call.stale
        )
        return get_job(job_id), created

    def _note(self, order: Order, extras: Extras, who: str) -> UUID:
        now = self._clock()
        accepted = accept_order(
            order, who=who, now=now, due_at=now + FIRST_LOOK, user_metadata=extras.metadata, token=who
        )
        return self._with_extras(accepted, extras)

    def _place(self, order: Order, upload: Upload, extras: Extras, who: str) -> UUID:
        now = self._clock()
        accepted = place(order, upload, self._store, who=who, now=now, user_metadata=extras.metadata)
        return self._with_extras(accepted, extras)

    def _with_extras(self, accepted: Accepted, extras: Extras) -> UUID:
        add_webhooks(accepted.job, extras.webhooks, self._clock())
        if extras.reader_format is not None:
            set_format(accepted.job.job_id, extras.reader_format)
        return accepted.job.job_id


def _content_of(upload: Upload) -> str:
    return f"{upload.content.sha256} {upload.filename or NAMELESS}"


def _stale_job(call: _Call, ago: timedelta = timedelta()) -> UUID | None:
    """The job that the same call has made before, if it serves nobody any more.

    Args:
        ago: since when it must have been so, before this call came.
    """
    job_id = was_made(call.sha256, call.arrived_at)
    job = None if job_id is None else get_job(job_id)
    if job is not None and job.reader_finished:
        return job_id
    if job is None or (job.document.deleted_at is None and job.state not in WITHOUT_RESULT):
        return None
    return job_id if (job.finished_at or call.arrived_at) <= call.arrived_at - ago else None


@dataclass(frozen=True)
class Extras:
    """What a caller gave beside the order itself."""

    metadata: Mapping[str, str] | None
    webhooks: Sequence[Webhook]
    reader_format: ReaderFormat | None = None


@dataclass(frozen=True)
class _Call:
    """Which call it is.

    Args:
        sha256: over who calls, and all of it.
        arrived_at: when it came.
        stale: a job that it does not stand for, though the same call has made it.
    """

    sha256: str
    who: str
    is_repeat: bool
    arrived_at: datetime
    stale: UUID | None = None
