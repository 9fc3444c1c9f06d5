"""The routes that the commands call most. A command's own server loads the others only when one is requested."""

from collections.abc import Callable

from gateway.dependencies import Dependencies
from gateway.resource import Resource
from gateway.v1.admin.operations import Healthz, ModeResource, Readyz
from gateway.v1.documents.actions import JobCancel, JobCancelUnsent, JobRetry
from gateway.v1.documents.batches import BatchCancel, Batches, BatchItem
from gateway.v1.documents.claims import JobClaim
from gateway.v1.documents.erasure import JobErasure
from gateway.v1.documents.local_choices import EndLocalChoices, LocalChoices
from gateway.v1.documents.local_only import LocalOnly, LocalOnlySearch
from gateway.v1.documents.progress import JobEvents
from gateway.v1.documents.redo import Redo
from gateway.v1.documents.resource import DocumentJob, Documents
from gateway.v1.documents.retry_quote import RetryQuotes
from gateway.v1.documents.running import RunningJobs
from gateway.v1.documents.sent import SentFiles
from gateway.v1.documents.storage import StorageResource
from gateway.v1.money.budget import BudgetResource
from gateway.v1.money.drifts import DriftExplanation, Drifts
from gateway.v1.money.page_counts import PageCounter
from gateway.v1.money.quote import Quotes
from gateway.v1.money.usage import UsageResource
from gateway.v1.results.artifacts import ArtifactContent, Artifacts
from gateway.v1.results.resource import Result


def command_routes(
    dependencies: Dependencies, counting: Callable[[], PageCounter]
) -> dict[str, Callable[[], Resource]]:
    """Map each route template to a function that builds its resource. `counting` returns their shared counter."""
    return {
        "/v1/documents": lambda: Documents(dependencies),
        "/v1/documents/running": lambda: RunningJobs(dependencies),
        "/v1/documents/{job_id:uuid}": lambda: DocumentJob(dependencies),
        "/v1/sent": lambda: SentFiles(dependencies),
        "/v1/local-choices": lambda: LocalChoices(dependencies),
        "/v1/local-choices/end": lambda: EndLocalChoices(dependencies),
        "/v1/local-only": lambda: LocalOnly(dependencies),
        "/v1/local-only/search": lambda: LocalOnlySearch(dependencies),
        "/v1/documents/{job_id:uuid}/result": lambda: Result(dependencies),
        "/v1/documents/{job_id:uuid}/artifacts": lambda: Artifacts(dependencies),
        "/v1/documents/{job_id:uuid}/artifacts/{name}": lambda: ArtifactContent(dependencies),
        "/v1/documents/{job_id:uuid}/erasure": lambda: JobErasure(dependencies),
        "/v1/documents/{job_id:uuid}/events": lambda: JobEvents(dependencies),
        "/v1/documents/{job_id:uuid}/cancel": lambda: JobCancel(dependencies),
        "/v1/documents/{job_id:uuid}/cancel-unsent": lambda: JobCancelUnsent(dependencies),
        "/v1/documents/{job_id:uuid}/claims/{claim}": lambda: JobClaim(dependencies),
        "/v1/documents/{job_id:uuid}/retry": lambda: JobRetry(dependencies),
        "/v1/batches": lambda: Batches(dependencies),
        "/v1/batches/{batch_id:uuid}": lambda: BatchItem(dependencies),
        "/v1/batches/{batch_id:uuid}/cancel": lambda: BatchCancel(dependencies),
        "/v1/redo": lambda: Redo(dependencies),
        "/v1/storage": lambda: StorageResource(dependencies),
        "/v1/documents/{job_id:uuid}/quote-retry": lambda: RetryQuotes(dependencies, counting()),
        "/v1/quote": lambda: Quotes(dependencies, counting()),
        "/v1/budget": lambda: BudgetResource(dependencies),
        "/v1/usage": lambda: UsageResource(dependencies),
        "/v1/drifts": lambda: Drifts(dependencies),
        "/v1/drifts/{drift_id:int(min=1,max=9223372036854775807)}/explain": lambda: DriftExplanation(dependencies),
        "/v1/mode": lambda: ModeResource(dependencies),
        "/healthz": lambda: Healthz(dependencies),
        "/readyz": lambda: Readyz(dependencies),
    }
