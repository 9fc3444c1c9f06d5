"""The routes under ``/dashboard/jobs/{job_id}``."""

from gateway.dashboard.job.delete import DeleteDocumentPage
from gateway.dashboard.job.files import JobOriginal, JobPreview, JobResult
from gateway.dashboard.job.page import CancelJobAction, JobPage
from gateway.dashboard.job.renderer import Renderer
from gateway.dashboard.job.retry import RetryJobPage
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dependencies import Dependencies
from gateway.resource import Resource
from gateway.v1.documents.retry_quote import RetryQuotes
from gateway.v1.results.artifacts import ArtifactContent


def job_routes(dependencies: Dependencies, quotes: RetryQuotes) -> dict[str, Resource]:
    job = JOBS_PATH + "/{job_id:uuid}"
    renderer = Renderer()
    return {
        job: JobPage(dependencies, renderer),
        job + "/cancel": CancelJobAction(dependencies),
        job + "/retry": RetryJobPage(dependencies, quotes),
        job + "/delete": DeleteDocumentPage(dependencies),
        job + "/result": JobResult(dependencies),
        job + "/artifacts/{name}": ArtifactContent(dependencies),
        job + "/original": JobOriginal(dependencies),
        job + "/pages/{number:int(min=1,max=1000000)}": JobPreview(dependencies, renderer),
    }
