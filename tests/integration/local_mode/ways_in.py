"""Every route, command and message that can create or revive a job, and how to send a file through it.

A way in is a function of the site and a file's path. One that revives a job first leaves that job behind, and returns
the action that revives it.
"""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from uuid import uuid4

from domain.job.submission import Submission
from tests.integration.local_mode.installation import KEYLESS, LIVE
from tests.support.ocr import inline
from tests.support.waiting import until

JOB = "{job_id:uuid}"


# A person's ways in


def parse(site, path):
    site.command("parse", path, "-o", "out", status=None)


def submit(site, path):
    site.command("submit", path, status=None)


def compare(site, path):
    site.command("compare", path, "-o", "report.html", status=None)


def upload_on_dashboard(site, path):
    site.upload(path)


OF_PERSON = {"parse": parse, "submit": submit, "compare": compare, "POST /dashboard/jobs": upload_on_dashboard}


# A program's ways in


def _posting(route, **fields):
    def post(site, path):
        with site.program() as http:
            http.post(route, files={"file": (path, Path(path).read_bytes())}, data=fields).raise_for_status()

    return post


def _waiting(site, send):
    """Make a request that waits for its job."""
    with ThreadPoolExecutor(1) as thread, site.program() as http:
        future = thread.submit(send, http)
        until(lambda: site.finish_jobs() or future.done())
        future.result().raise_for_status()


def post_batch(site, path):
    with site.program() as http, site.serving(path) as url:
        http.post("/v1/batches", json={"documents": [url]}).raise_for_status()
        site.finish_jobs()


def parse_sdk_file(site, path):
    with site.program() as http:
        upload = {"files": {"file": (path, Path(path).read_bytes())}, "data": {"purpose": "parse"}}
        file_id = http.post("/api/v1/beta/files", **upload).raise_for_status().json()["id"]
        http.post("/api/v2/parse", json={"file_id": file_id, "tier": "fast", "version": "latest"}).raise_for_status()


def call_ocr(site, path):
    document = inline(Path(path).read_bytes(), "application/octet-stream") | {"document_name": path}
    _waiting(site, lambda http: http.post("/v1/ocr", json={"model": "mistral-ocr-latest", "document": document}))


def process(site, path):
    _waiting(site, lambda http: http.put("/process", content=Path(path).read_bytes(), headers={"X-Filename": path}))


def send_message(site, path):
    with site.serving(path) as url:
        site.world.run_actor("submit_document", Submission(document_id=uuid4(), source=url).model_dump(mode="json"))


OF_PROGRAM = {
    "POST /v1/documents": _posting("/v1/documents"),
    "POST /v1/batches": post_batch,
    "POST /api/v2/parse": parse_sdk_file,
    "POST /api/v2/parse/upload": _posting("/api/v2/parse/upload", configuration='{"tier":"fast","version":"latest"}'),
    "POST /api/parsing/upload": _posting("/api/parsing/upload"),
    "POST /api/v1/parsing/upload": _posting("/api/v1/parsing/upload"),
    "POST /v1/ocr": call_ocr,
    "PUT /process": process,
    "message submit_document": send_message,
}


# Retries of a job that a person submitted and cancelled


def cancelled_job(site, path):
    job_id = site.submit(path)
    site.cancel(job_id)
    return job_id


def retry_by_api(site, job_id):
    with site.program() as http:
        http.post(f"/v1/documents/{job_id}/retry")


RETRIES = {
    f"POST /v1/documents/{JOB}/retry": retry_by_api,
    "jobs retry": lambda site, job_id: site.command("jobs", "retry", job_id, status=None),
    f"POST /dashboard/jobs/{JOB}/retry": lambda site, job_id: site.send_form(f"jobs/{job_id}/retry"),
    "POST /dashboard/jobs/bulk": lambda site, job_id: site.send_bulk("retry", job_id),
}


# Redos and purchases of the local result that a program got from a server without a key


def local_result(site, path):
    site.restart(KEYLESS)
    job_id = site.post(path).raise_for_status().json()["job_id"]
    site.finish_jobs()
    site.restart(LIVE)
    return job_id


REDOS = {
    "POST /v1/redo": lambda site, job_id: site.http.post("/v1/redo", json={"provenance": "mock", "job_ids": [job_id]}),
    "jobs redo": lambda site, job_id: site.command("jobs", "redo", job_id, "--yes", status=None),
}
PURCHASES = {
    f"POST /dashboard/jobs/{JOB}/retry": lambda site, job: site.send_form(f"jobs/{job}/retry", upload_local="true"),
    "POST /dashboard/jobs/bulk": lambda site, job_id: site.send_bulk("buy", job_id),
}


REPLAYS = {"POST /v1/dead-letters/{letter_id}/replay", "POST /dashboard/dead-letters", "dead-letters replay"}
"""These publish a message again as it was. So they create a job only through `send_message`'s actor."""

WITH_OWN_FILES = {"demo", "live-check"}
"""These parse only the samples that come with Parsegate."""
