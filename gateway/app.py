"""The ASGI application: its middleware and routes."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Final

import falcon.asgi
import falcon.routing

from domain.wire.signatures import EVENT_ROUTE
from gateway.dashboard.pages import dashboard_routes
from gateway.dashboard.session import Sessions
from gateway.dependencies import Dependencies
from gateway.http.auth import Authentication
from gateway.http.bodies import ByteQuota
from gateway.http.connection import RECEIVE
from gateway.http.middleware import RequestLog
from gateway.http.problems import add_error_handlers
from gateway.http.responses import JSON_HANDLER
from gateway.http.uploads import MAX_FORM_OVERHEAD_BYTES
from gateway.http.urls import PublicAddress
from gateway.job_watcher import JobWatcher
from gateway.llamacloud.completion import ParseCompletion
from gateway.llamacloud.create import JobCreator
from gateway.llamacloud.expanded_jobs import ExpandedJobs
from gateway.llamacloud.files import FileContent, FileItem, Files, FilesQuery
from gateway.llamacloud.links import ArtifactDownloads, Downloads, LinkSigner
from gateway.llamacloud.other_products import API_PATH, refuse_other_product
from gateway.llamacloud.parse import ParseCancel, ParseJob, ParseJobs, ParseUpload
from gateway.llamacloud.projects import Projects
from gateway.llamacloud.reader import reader_routes
from gateway.llamacloud.versions import ParseVersions
from gateway.ocr.routes import ocr_routes
from gateway.openapi.pages import ApiReference, Root
from gateway.openapi.resource import OpenApi
from gateway.resource import Resource
from gateway.v1.admin.audit import Audit
from gateway.v1.admin.dead_letters import DeadLetterItem, DeadLetterList, DeadLetterReplay
from gateway.v1.admin.deliveries import BacklogRedelivery, Deliveries, EndpointEnable, Endpoints, Redelivery
from gateway.v1.admin.limits import LimitsResource
from gateway.v1.admin.metrics import Metrics
from gateway.v1.admin.operations import Healthz, ModeResource, Readyz
from gateway.v1.admin.tenants import TenantResource
from gateway.v1.admin.tokens import TokenItem, Tokens
from gateway.v1.documents.actions import JobCancel, JobCancelUnsent, JobRetry
from gateway.v1.documents.batches import BatchCancel, Batches, BatchItem
from gateway.v1.documents.erasure import JobErasure
from gateway.v1.documents.local_choices import LocalChoices
from gateway.v1.documents.local_only import LocalOnly, LocalOnlySearch
from gateway.v1.documents.progress import JobEvents
from gateway.v1.documents.redo import Redo
from gateway.v1.documents.resource import DocumentJob, Documents
from gateway.v1.documents.retry_quote import RetryQuotes
from gateway.v1.documents.sent import SentFiles
from gateway.v1.documents.storage import StorageResource
from gateway.v1.money.budget import BudgetResource
from gateway.v1.money.drifts import DriftExplanation, Drifts
from gateway.v1.money.page_counts import PageCounter
from gateway.v1.money.quote import Quotes
from gateway.v1.money.usage import UsageResource
from gateway.v1.results.artifacts import ArtifactContent, Artifacts
from gateway.v1.results.resource import Result
from gateway.webhooks.llamaparse import LlamaParseWebhook
from gateway.webhooks.pipeline_003 import Webhook003
from gateway.webhooks.rejections import RejectedWebhooks, RejectionLog

Event = dict[str, Any]
Receive = Callable[[], Awaitable[Event]]
Send = Callable[[Event], Awaitable[None]]
Asgi = Callable[[Event, Receive, Send], Awaitable[None]]

MAX_UNVERIFIED_BYTES: Final = 64 * 1024 * 1024
"""Total size of webhook bodies held in memory before their signatures are verified."""

__all__ = ["Dependencies", "create_app"]


class EarlyRouting:
    """ASGI middleware that lets Falcon route a request before the first byte of its body arrives.

    Falcon otherwise waits for it. A request rejected by its headers alone (no token, too large) would be rejected late
    or never, and a client that sent ``Expect: 100-continue`` would be told to continue.
    """

    def __init__(self, app: Asgi) -> None:
        self._app = app

    async def __call__(self, scope: Event, receive: Receive, send: Send) -> None:
        scope[RECEIVE] = receive
        await self._app(scope, _with_empty_first_chunk(receive) if scope["type"] == "http" else receive, send)


def _with_empty_first_chunk(receive: Receive) -> Receive:
    started = False

    async def receive_more() -> Event:
        nonlocal started
        if started:
            return await receive()
        started = True
        return {"type": "http.request", "body": b"", "more_body": True}

    return receive_more


def create_app(dependencies: Dependencies) -> Asgi:
    """Build the application. It opens no connections and has no ASGI lifespan: serve it with ``lifespan="off"``.

    Raises:
        BadSetting: an entry of `PARSEGATE_PRIVATE_HOSTS` is malformed.
    """
    settings = dependencies.settings
    sessions = Sessions(settings.secret_key_bytes, dependencies.host_clock)
    max_form_bytes = settings.max_file_bytes + MAX_FORM_OVERHEAD_BYTES
    # Any: each implements a different part of Falcon's union of protocols.
    middleware: list[Any] = [
        RequestLog(dependencies.monotonic, dependencies.times),
        Authentication(
            dependencies.pool, dependencies.clock, dependencies.monotonic, settings.token_rate, sessions, max_form_bytes
        ),
    ]
    router = falcon.routing.CompiledRouter()
    app: falcon.asgi.App[Any, Any] = falcon.asgi.App(middleware=middleware, router=router)
    app.req_options.strip_url_path_trailing_slash = True
    app.resp_options.media_handlers[falcon.MEDIA_JSON] = JSON_HANDLER
    add_error_handlers(app, lambda job_id: dependencies.enqueue("refetch_result", job_id=job_id))
    for template, resource in routes(dependencies).items():
        app.add_route(template, resource)
    app.add_sink(refuse_other_product, API_PATH)
    if settings.public_url is None:
        return EarlyRouting(app)
    return PublicAddress(EarlyRouting(app), settings.public_url, lambda path: router.find(path) is not None)


def _llamacloud_routes(dependencies: Dependencies, counting: PageCounter, watcher: JobWatcher) -> dict[str, Resource]:
    creation = JobCreator(dependencies, counting)
    links = LinkSigner(dependencies)
    jobs = ExpandedJobs(dependencies, links)
    return {
        "/api/v1/beta/files": Files(dependencies),
        "/api/v1/beta/files/query": FilesQuery(dependencies),
        "/api/v1/beta/files/{file_id}": FileItem(dependencies),
        "/api/v1/beta/files/{file_id}/content": FileContent(dependencies, links),
        "/api/v1/projects": Projects(dependencies),
        "/api/v2/parse": ParseJobs(dependencies, creation),
        "/api/v2/parse/upload": ParseUpload(dependencies, creation),
        "/api/v2/parse/versions": ParseVersions(dependencies),
        "/api/v2/parse/{job_id}": ParseJob(dependencies, jobs),
        "/api/v2/parse/{job_id}/completion": ParseCompletion(dependencies, jobs, watcher),
        "/api/v2/parse/{job_id}/cancel": ParseCancel(dependencies),
        "/downloads/{kind}/{about}": Downloads(dependencies, links),
        "/downloads/artifacts/{job_id}/{name}": ArtifactDownloads(dependencies, links),
        **reader_routes(dependencies, creation),
    }


def routes(dependencies: Dependencies) -> dict[str, Resource]:
    """Map every route template to its resource."""
    sessions = Sessions(dependencies.settings.secret_key_bytes, dependencies.host_clock)
    rejections = RejectionLog(dependencies.pool, dependencies.host_clock)
    quota = ByteQuota(MAX_UNVERIFIED_BYTES)
    webhook_003 = Webhook003(dependencies, rejections, quota)
    counting = PageCounter(dependencies.pool, dependencies.settings.max_file_bytes, dependencies.parsers)
    watcher = JobWatcher(dependencies)
    table: dict[str, Resource] = {
        EVENT_ROUTE: LlamaParseWebhook(dependencies, rejections, quota),
        "/api/v1/webhooks/llamaparse": webhook_003,
        "/webhook/llamaparse/{job_id}": webhook_003,
        "/v1/webhooks/rejected": RejectedWebhooks(dependencies, rejections),
        "/v1/documents": Documents(dependencies),
        "/v1/documents/{job_id:uuid}": DocumentJob(dependencies),
        "/v1/documents/{job_id:uuid}/erasure": JobErasure(dependencies),
        "/v1/documents/{job_id:uuid}/result": Result(dependencies),
        "/v1/documents/{job_id:uuid}/artifacts": Artifacts(dependencies),
        "/v1/documents/{job_id:uuid}/artifacts/{name}": ArtifactContent(dependencies),
        "/v1/documents/{job_id:uuid}/events": JobEvents(dependencies),
        "/v1/documents/{job_id:uuid}/cancel": JobCancel(dependencies),
        "/v1/documents/{job_id:uuid}/cancel-unsent": JobCancelUnsent(dependencies),
        "/v1/documents/{job_id:uuid}/retry": JobRetry(dependencies),
        "/v1/documents/{job_id:uuid}/quote-retry": RetryQuotes(dependencies, counting),
        "/v1/sent": SentFiles(dependencies),
        "/v1/batches": Batches(dependencies),
        "/v1/batches/{batch_id:uuid}": BatchItem(dependencies),
        "/v1/batches/{batch_id:uuid}/cancel": BatchCancel(dependencies),
        "/v1/deliveries": Deliveries(dependencies),
        "/v1/deliveries/redeliver": BacklogRedelivery(dependencies),
        "/v1/deliveries/{delivery_id:uuid}/redeliver": Redelivery(dependencies),
        "/v1/endpoints": Endpoints(dependencies),
        "/v1/endpoints/{endpoint_id:uuid}/enable": EndpointEnable(dependencies),
        "/v1/dead-letters": DeadLetterList(dependencies),
        "/v1/dead-letters/{letter_id}": DeadLetterItem(dependencies),
        "/v1/dead-letters/{letter_id}/replay": DeadLetterReplay(dependencies),
        "/v1/tokens": Tokens(dependencies),
        "/v1/tokens/{token_id:uuid}": TokenItem(dependencies),
        "/v1/tenants/{name:path}": TenantResource(dependencies),
        "/v1/audit": Audit(dependencies),
        "/v1/quote": Quotes(dependencies, counting),
        "/v1/local-choices": LocalChoices(dependencies),
        "/v1/local-only": LocalOnly(dependencies),
        "/v1/local-only/search": LocalOnlySearch(dependencies),
        "/v1/redo": Redo(dependencies),
        "/v1/budget": BudgetResource(dependencies),
        "/v1/usage": UsageResource(dependencies),
        "/v1/storage": StorageResource(dependencies),
        "/v1/drifts": Drifts(dependencies),
        "/v1/drifts/{drift_id:int(min=1,max=9223372036854775807)}/explain": DriftExplanation(dependencies),
        "/v1/limits": LimitsResource(dependencies),
        "/v1/mode": ModeResource(dependencies),
        **_llamacloud_routes(dependencies, counting, watcher),
        **ocr_routes(dependencies, counting, watcher),
        **dashboard_routes(dependencies, sessions, rejections, counting),
        "/healthz": Healthz(dependencies),
        "/readyz": Readyz(dependencies),
        "/metrics": Metrics(dependencies),
    }
    openapi = OpenApi(dependencies, table)
    table["/openapi.json"] = openapi
    table["/"] = Root(dependencies)
    table["/docs"] = ApiReference(dependencies, openapi)
    return table
