"""The routes under ``/dashboard/jobs/{job_id}``."""

from __future__ import annotations

from gateway.dashboard.job.files import JobArtifact, JobOriginal, JobPreview, JobResult
from gateway.dashboard.job.page import CancelJobAction, JobPage, RetryJobAction
from gateway.dashboard.job.renderer import Renderer
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dependencies import Dependencies
from gateway.http.auth import Resource


def job_routes(dependencies: Dependencies) -> dict[str, Resource]:
    job, renderer = JOBS_PATH + "/{job_id:uuid}", Renderer()
    return {
        job: JobPage(dependencies, renderer),
        job + "/cancel": CancelJobAction(dependencies),
        job + "/retry": RetryJobAction(dependencies),
        job + "/result": JobResult(dependencies),
        job + "/artifacts/{name}": JobArtifact(dependencies),
        job + "/original": JobOriginal(dependencies),
        job + "/pages/{number:int(min=1,max=1000000)}": JobPreview(dependencies, renderer),
    }
