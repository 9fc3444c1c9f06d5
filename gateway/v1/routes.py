"""The routes that the commands call most. A command's own server loads the others only when one is requested."""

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


def command_routes(dependencies: Dependencies, counting: PageCounter) -> dict[str, Resource]:
    return {
        "/v1/documents": Documents(dependencies),
        "/v1/documents/running": RunningJobs(dependencies),
        "/v1/documents/{job_id:uuid}": DocumentJob(dependencies),
        "/v1/sent": SentFiles(dependencies),
        "/v1/local-choices": LocalChoices(dependencies),
        "/v1/local-choices/end": EndLocalChoices(dependencies),
        "/v1/local-only": LocalOnly(dependencies),
        "/v1/local-only/search": LocalOnlySearch(dependencies),
        "/v1/documents/{job_id:uuid}/result": Result(dependencies),
        "/v1/documents/{job_id:uuid}/artifacts": Artifacts(dependencies),
        "/v1/documents/{job_id:uuid}/artifacts/{name}": ArtifactContent(dependencies),
        "/v1/documents/{job_id:uuid}/erasure": JobErasure(dependencies),
        "/v1/documents/{job_id:uuid}/events": JobEvents(dependencies),
        "/v1/documents/{job_id:uuid}/cancel": JobCancel(dependencies),
        "/v1/documents/{job_id:uuid}/cancel-unsent": JobCancelUnsent(dependencies),
        "/v1/documents/{job_id:uuid}/claims/{claim}": JobClaim(dependencies),
        "/v1/documents/{job_id:uuid}/retry": JobRetry(dependencies),
        "/v1/batches": Batches(dependencies),
        "/v1/batches/{batch_id:uuid}": BatchItem(dependencies),
        "/v1/batches/{batch_id:uuid}/cancel": BatchCancel(dependencies),
        "/v1/redo": Redo(dependencies),
        "/v1/storage": StorageResource(dependencies),
        "/v1/documents/{job_id:uuid}/quote-retry": RetryQuotes(dependencies, counting),
        "/v1/quote": Quotes(dependencies, counting),
        "/v1/budget": BudgetResource(dependencies),
        "/v1/usage": UsageResource(dependencies),
        "/v1/drifts": Drifts(dependencies),
        "/v1/drifts/{drift_id:int(min=1,max=9223372036854775807)}/explain": DriftExplanation(dependencies),
        "/v1/mode": ModeResource(dependencies),
        "/healthz": Healthz(dependencies),
        "/readyz": Readyz(dependencies),
    }
