"""The routes under ``/dashboard/jobs/{job_id}``."""

from __future__ import annotations

from gateway.dashboard.job.page import CancelJobAction, JobPage, JobResult, RetryJobAction
from gateway.dashboard.job_pages import JOBS_PATH
from gateway.dependencies import Dependencies
from gateway.http.auth import Resource


def job_routes(dependencies: Dependencies) -> dict[str, Resource]:
    return {
        f"{JOBS_PATH}/{{job_id:uuid}}": JobPage(dependencies),
        f"{JOBS_PATH}/{{job_id:uuid}}/cancel": CancelJobAction(dependencies),
        f"{JOBS_PATH}/{{job_id:uuid}}/retry": RetryJobAction(dependencies),
        f"{JOBS_PATH}/{{job_id:uuid}}/result": JobResult(dependencies),
    }
