"""Every route of the gateway."""

from typing import Final

from domain.wire.signatures import EVENT_ROUTE
from gateway.dashboard.pages import dashboard_routes
from gateway.dashboard.session import Sessions
from gateway.dependencies import Dependencies
from gateway.http.bodies import ByteQuota
from gateway.job_watcher import JobWatcher
from gateway.llamacloud.completion import ParseCompletion
from gateway.llamacloud.create import JobCreator
from gateway.llamacloud.expanded_jobs import ExpandedJobs
from gateway.llamacloud.files import FileContent, FileItem, Files, FilesQuery
from gateway.llamacloud.links import ArtifactDownloads, Downloads, LinkSigner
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
from gateway.v1.admin.tenants import TenantResource
from gateway.v1.admin.tokens import TokenItem, Tokens
from gateway.v1.documents.deletions import Deletions
from gateway.v1.money.page_counts import PageCounter
from gateway.v1.routes import command_routes
from gateway.webhooks.llamaparse import LlamaParseWebhook
from gateway.webhooks.pipeline_003 import Webhook003
from gateway.webhooks.rejections import RejectedWebhooks, RejectionLog

MAX_UNVERIFIED_BYTES: Final = 64 * 1024 * 1024
"""Total size of webhook bodies held in memory before their signatures are verified."""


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
        **{template: build() for template, build in command_routes(dependencies, lambda: counting).items()},
        "/v1/deletions": Deletions(dependencies),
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
        **_llamacloud_routes(dependencies, counting, watcher),
        **ocr_routes(dependencies, counting, watcher),
        **dashboard_routes(dependencies, sessions, rejections, counting),
    }
    openapi = OpenApi(dependencies, table)
    table["/openapi.json"] = openapi
    table["/"] = Root(dependencies)
    table["/docs"] = ApiReference(dependencies, openapi)
    return table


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
