"""The gateway's routes, in groups. Each imports its own modules, so that a command loads only what it calls."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from gateway.dashboard.session import Sessions
from gateway.dependencies import Dependencies
from gateway.resource import Resource

if TYPE_CHECKING:
    from gateway.job_watcher import JobWatcher
    from gateway.v1.money.page_counts import PageCounter
    from gateway.webhooks.rejections import RejectionLog

MAX_UNVERIFIED_BYTES: Final = 64 * 1024 * 1024
"""Total size of webhook bodies held in memory before their signatures are verified."""


def routes(dependencies: Dependencies) -> dict[str, Resource]:
    """Map every route template to its resource."""
    return {template: resource for group in route_groups(dependencies) for template, resource in group.items()}


def route_groups(dependencies: Dependencies) -> Iterator[dict[str, Resource]]:
    """Build one group after the other, first those that the commands call most."""
    table: dict[str, Resource] = {}
    for group in _described_groups(dependencies):
        table |= group
        yield group
    yield _reference_routes(dependencies, table)


def _described_groups(dependencies: Dependencies) -> Iterator[dict[str, Resource]]:
    yield _status_routes(dependencies)
    yield _spending_routes(dependencies)
    yield _document_routes(dependencies)
    yield _result_routes(dependencies)

    from gateway.v1.money.page_counts import PageCounter

    counting = PageCounter(dependencies.pool, dependencies.settings.max_file_bytes, dependencies.parsers)
    yield _quote_routes(dependencies, counting)
    yield _job_routes(dependencies)
    yield _admin_routes(dependencies)

    from gateway.dashboard.pages import dashboard_routes
    from gateway.job_watcher import JobWatcher
    from gateway.ocr.routes import ocr_routes
    from gateway.webhooks.rejections import RejectionLog

    rejections = RejectionLog(dependencies.pool, dependencies.host_clock)
    watcher = JobWatcher(dependencies)
    sessions = Sessions(dependencies.settings.secret_key_bytes, dependencies.host_clock)
    yield _webhook_routes(dependencies, rejections)
    yield _llamacloud_routes(dependencies, counting, watcher)
    yield ocr_routes(dependencies, counting, watcher)
    yield dashboard_routes(dependencies, sessions, rejections, counting)


def _status_routes(dependencies: Dependencies) -> dict[str, Resource]:
    from gateway.v1.admin.operations import Healthz, ModeResource, Readyz

    return {
        "/v1/mode": ModeResource(dependencies),
        "/healthz": Healthz(dependencies),
        "/readyz": Readyz(dependencies),
    }


def _spending_routes(dependencies: Dependencies) -> dict[str, Resource]:
    from gateway.v1.money.budget import BudgetResource
    from gateway.v1.money.drifts import DriftExplanation, Drifts
    from gateway.v1.money.usage import UsageResource

    return {
        "/v1/budget": BudgetResource(dependencies),
        "/v1/usage": UsageResource(dependencies),
        "/v1/drifts": Drifts(dependencies),
        "/v1/drifts/{drift_id:int(min=1,max=9223372036854775807)}/explain": DriftExplanation(dependencies),
    }


def _document_routes(dependencies: Dependencies) -> dict[str, Resource]:
    from gateway.v1.documents.local_choices import LocalChoices
    from gateway.v1.documents.local_only import LocalOnly, LocalOnlySearch
    from gateway.v1.documents.resource import DocumentJob, Documents
    from gateway.v1.documents.running import RunningJobs
    from gateway.v1.documents.sent import SentFiles

    return {
        "/v1/documents": Documents(dependencies),
        "/v1/documents/running": RunningJobs(dependencies),
        "/v1/documents/{job_id:uuid}": DocumentJob(dependencies),
        "/v1/sent": SentFiles(dependencies),
        "/v1/local-choices": LocalChoices(dependencies),
        "/v1/local-only": LocalOnly(dependencies),
        "/v1/local-only/search": LocalOnlySearch(dependencies),
    }


def _result_routes(dependencies: Dependencies) -> dict[str, Resource]:
    from gateway.v1.results.artifacts import ArtifactContent, Artifacts
    from gateway.v1.results.resource import Result

    return {
        "/v1/documents/{job_id:uuid}/result": Result(dependencies),
        "/v1/documents/{job_id:uuid}/artifacts": Artifacts(dependencies),
        "/v1/documents/{job_id:uuid}/artifacts/{name}": ArtifactContent(dependencies),
    }


def _quote_routes(dependencies: Dependencies, counting: PageCounter) -> dict[str, Resource]:
    from gateway.v1.documents.retry_quote import RetryQuotes
    from gateway.v1.money.quote import Quotes

    return {
        "/v1/documents/{job_id:uuid}/quote-retry": RetryQuotes(dependencies, counting),
        "/v1/quote": Quotes(dependencies, counting),
    }


def _job_routes(dependencies: Dependencies) -> dict[str, Resource]:
    from gateway.v1.documents.actions import JobCancel, JobCancelUnsent, JobRetry
    from gateway.v1.documents.batches import BatchCancel, Batches, BatchItem
    from gateway.v1.documents.erasure import JobErasure
    from gateway.v1.documents.progress import JobEvents
    from gateway.v1.documents.redo import Redo
    from gateway.v1.documents.storage import StorageResource

    return {
        "/v1/documents/{job_id:uuid}/erasure": JobErasure(dependencies),
        "/v1/documents/{job_id:uuid}/events": JobEvents(dependencies),
        "/v1/documents/{job_id:uuid}/cancel": JobCancel(dependencies),
        "/v1/documents/{job_id:uuid}/cancel-unsent": JobCancelUnsent(dependencies),
        "/v1/documents/{job_id:uuid}/retry": JobRetry(dependencies),
        "/v1/batches": Batches(dependencies),
        "/v1/batches/{batch_id:uuid}": BatchItem(dependencies),
        "/v1/batches/{batch_id:uuid}/cancel": BatchCancel(dependencies),
        "/v1/redo": Redo(dependencies),
        "/v1/storage": StorageResource(dependencies),
    }


def _admin_routes(dependencies: Dependencies) -> dict[str, Resource]:
    from gateway.v1.admin.audit import Audit
    from gateway.v1.admin.dead_letters import DeadLetterItem, DeadLetterList, DeadLetterReplay
    from gateway.v1.admin.deliveries import BacklogRedelivery, Deliveries, EndpointEnable, Endpoints, Redelivery
    from gateway.v1.admin.limits import LimitsResource
    from gateway.v1.admin.metrics import Metrics
    from gateway.v1.admin.tenants import TenantResource
    from gateway.v1.admin.tokens import TokenItem, Tokens

    return {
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
        "/v1/limits": LimitsResource(dependencies),
        "/metrics": Metrics(dependencies),
    }


def _webhook_routes(dependencies: Dependencies, rejections: RejectionLog) -> dict[str, Resource]:
    from domain.wire.signatures import EVENT_ROUTE
    from gateway.http.bodies import ByteQuota
    from gateway.webhooks.llamaparse import LlamaParseWebhook
    from gateway.webhooks.pipeline_003 import Webhook003
    from gateway.webhooks.rejections import RejectedWebhooks

    quota = ByteQuota(MAX_UNVERIFIED_BYTES)
    webhook_003 = Webhook003(dependencies, rejections, quota)
    return {
        EVENT_ROUTE: LlamaParseWebhook(dependencies, rejections, quota),
        "/api/v1/webhooks/llamaparse": webhook_003,
        "/webhook/llamaparse/{job_id}": webhook_003,
        "/v1/webhooks/rejected": RejectedWebhooks(dependencies, rejections),
    }


def _llamacloud_routes(dependencies: Dependencies, counting: PageCounter, watcher: JobWatcher) -> dict[str, Resource]:
    from gateway.llamacloud.completion import ParseCompletion
    from gateway.llamacloud.create import JobCreator
    from gateway.llamacloud.expanded_jobs import ExpandedJobs
    from gateway.llamacloud.files import FileContent, FileItem, Files, FilesQuery
    from gateway.llamacloud.links import ArtifactDownloads, Downloads, LinkSigner
    from gateway.llamacloud.parse import ParseCancel, ParseJob, ParseJobs, ParseUpload
    from gateway.llamacloud.projects import Projects
    from gateway.llamacloud.reader import reader_routes
    from gateway.llamacloud.versions import ParseVersions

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


def _reference_routes(dependencies: Dependencies, table: dict[str, Resource]) -> dict[str, Resource]:
    """The routes that describe those of `table`, and are added to it."""
    from gateway.openapi.pages import ApiReference, Root
    from gateway.openapi.resource import OpenApi

    openapi = OpenApi(dependencies, table)
    group = {"/openapi.json": openapi, "/": Root(dependencies), "/docs": ApiReference(dependencies, openapi)}
    table |= group
    return group
