"""Retries, redos, renewals and OCR repeats of a document for which local mode was chosen."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from domain.job.local_version import FIRST_LOCAL_VERSION
from models.admin.tokens import TokenScope
from models.tables import Job
from tests.integration.local_mode.installation import (
    KEYLESS,
    LIVE,
    LOCAL,
    LOCAL_SETTING,
    REFUSED_LOCALLY,
    sha256_of,
    write,
)
from tests.support.ocr import inline
from tests.support.waiting import until


def retry_by_command(site, job_id, upload_local=False):
    flags = ["--upload-local"] * upload_local
    site.command("jobs", "retry", job_id, *flags, PARSEGATE_TOKEN=site.gateway.token())


def retry_by_api(site, job_id, upload_local=False):
    with site.program() as http:
        http.post(f"/v1/documents/{job_id}/retry", json={"upload_local": upload_local}).raise_for_status()


def retry_on_dashboard(site, job_id, upload_local=False):
    fields = {"upload_local": "true"} if upload_local else {}
    assert site.send_form(f"jobs/{job_id}/retry", **fields).status_code == 303


def retry_in_bulk(site, job_id):
    site.send_form("jobs/bulk", do="retry", confirmed="on", **{f"job-{job_id}": "on"}).raise_for_status()


def retry_by_state(site, _):
    site.command("jobs", "retry", "--state", "cancelled", "--yes")


SINGLE_RETRIES = [retry_by_command, retry_by_api, retry_on_dashboard]


@pytest.fixture
def cancelled(site):
    """The id of a job that was submitted under ``mode set local``. The mode is real now."""
    write("a.pdf")
    site.set_mode("mock")
    job_id = site.submit("a.pdf")
    site.cancel(job_id)
    site.set_mode("real")
    return job_id


@pytest.fixture
def completed(site):
    write("a.pdf")
    job_id = site.submit("a.pdf", "--mode", "local")
    site.finish_jobs()
    return job_id


@pytest.mark.parametrize("retry", [*SINGLE_RETRIES, retry_in_bulk, retry_by_state])
def test_a_retry_stays_local(site, cancelled, retry):
    retry(site, cancelled)

    site.assert_nothing_was_sent()
    assert [job["state"] for job in site.jobs()] == ["completed", "cancelled"]


@pytest.mark.parametrize("earlier", ["cancelled", "completed"])
@pytest.mark.parametrize("retry", SINGLE_RETRIES)
def test_any_token_that_may_retry_a_job_may_upload_it(site, retry, earlier, request):
    job_id = request.getfixturevalue(earlier)

    retry(site, job_id, upload_local=True)
    retry(site, job_id, upload_local=True)

    site.assert_bought(sha256_of("a.pdf"))


def test_a_token_that_may_not_retry_a_job_cannot_upload_it(site, cancelled):
    for scope, tenant, status in ((TokenScope.READ, "default", 403), (TokenScope.SUBMIT, "other", 404)):
        with site.program(scope, tenant) as http:
            assert http.post(f"/v1/documents/{cancelled}/retry", json={"upload_local": True}).status_code == status
    site.assert_nothing_was_sent()


def test_the_first_jobs_id_uploads_the_document_after_a_local_retry(site, cancelled):
    retry_by_command(site, cancelled)
    site.finish_jobs()
    retry_by_command(site, cancelled, upload_local=True)
    site.assert_bought(sha256_of("a.pdf"))


def test_a_file_that_the_local_parser_refused_is_uploaded_only_with_the_flag(site):
    Path("letter.doc").write_bytes(REFUSED_LOCALLY)
    job_id = site.submit("letter.doc", **LOCAL_SETTING)
    site.finish_jobs()
    site.command("jobs", "retry", "--state", "failed", "--state", "rejected", "--yes")
    site.assert_nothing_was_sent()

    retry_by_command(site, job_id, upload_local=True)

    assert site.bill > 0
    assert site.uploads == [sha256_of("letter.doc")]


def test_a_retry_under_the_commands_setting_is_local(site):
    write("a.pdf")
    job_id = site.submit("a.pdf")
    site.cancel(job_id)
    site.command("jobs", "retry", job_id, **LOCAL_SETTING)
    site.assert_nothing_was_sent()


@pytest.mark.parametrize("command", ["submit", "parse"])
def test_the_retry_of_a_commands_paid_job_follows_a_later_choice_for_its_bytes(site, command):
    write("a.pdf")
    with site.budget(0):
        site.command(command, "a.pdf", status=None)
        site.finish_jobs()
        [job] = site.jobs()
        if job["state"] == "deferred":
            site.cancel(job["job_id"])
    site.command("parse", "a.pdf", "--mode", "local")

    review = site.command("jobs", "retry", "--state", "cancelled", "--state", "rejected", "--dry-run").output
    assert ("Nothing will be uploaded" in review, "credit" in review) == (True, False)
    site.command("jobs", "retry", "--state", "cancelled", "--state", "rejected", "--yes")

    site.assert_nothing_was_sent()


@pytest.mark.parametrize("process", [LOCAL, KEYLESS], ids=["a choice", "no key"])
def test_a_result_of_local_mode_is_renewed_locally(site, process):
    write("a.pdf")
    site.restart(process)
    job_id = site.submit("a.pdf")
    site.finish_jobs()
    Job.update(local_version=FIRST_LOCAL_VERSION).where(Job.job_id == job_id).execute()
    site.restart(LIVE)

    retry_by_command(site, job_id)

    site.assert_nothing_was_sent()
    assert [job["state"] for job in site.jobs()] == ["completed"] * 2


def test_the_flag_does_not_lift_the_tag(site):
    write("a.pdf")
    job_id = site.submit("a.pdf", "--tag", "local-only")
    site.finish_jobs()

    site.command("jobs", "retry", job_id, "--upload-local", status=1)
    site.command("jobs", "redo", job_id, "--upload-local", "--yes")

    site.assert_nothing_was_sent()


def test_a_plain_redo_counts_what_it_left_out(site, completed):
    trial = write("b.pdf")
    site.restart(KEYLESS)
    site.submit("b.pdf")
    site.finish_jobs()
    site.restart(LIVE)

    assert "Left out 1 document" in site.command("jobs", "redo", "--yes").output
    site.command("jobs", "redo", completed, "--yes")

    site.assert_bought(trial)


def test_a_redo_with_the_flag_needs_a_selection_and_keeps_to_it(site, completed):
    write("b.pdf")
    site.submit("b.pdf", "--mode", "local")
    site.finish_jobs()

    site.command("jobs", "redo", "--upload-local", "--yes", status=2)
    assert site.http.post("/v1/redo", json={"provenance": "mock", "upload_local": True}).status_code == 422
    site.command("jobs", "redo", "--upload-local", "--since", "2999-01-01", "--yes")
    site.assert_nothing_was_sent()

    site.command("jobs", "redo", completed, "--upload-local", "--yes")
    site.assert_bought(sha256_of("a.pdf"))


def test_a_program_uploads_its_local_document_by_repeating_it_with_the_flag(site):
    content = write("a.pdf")
    site.post("a.pdf", document_id="repeated", mode="mock").raise_for_status()
    site.finish_jobs()

    for _ in range(2):
        site.post("a.pdf", document_id="repeated", upload_local="true").raise_for_status()
        site.assert_bought(content)


def test_a_request_for_both_parsers_is_refused(site, cancelled):
    assert site.post("a.pdf", mode="mock", upload_local="true").status_code == 422
    both = {"upload_local": True, "keep_local": True}
    assert site.http.post(f"/v1/documents/{cancelled}/retry", json=both).status_code == 422


@pytest.mark.parametrize("first", ["completed", "cancelled"])
def test_a_repeated_ocr_request_follows_the_current_mode(site, first):
    content = write("a.pdf")
    body = {"model": "mistral-ocr-latest", "document": inline(Path("a.pdf").read_bytes())}

    def request(move_jobs):
        future = thread.submit(http.post, "/v1/ocr", json=body)
        until(lambda: move_jobs() or future.done())
        return future.result()

    def cancel():
        for job in site.jobs():
            if job["state"] != "cancelled":
                site.cancel(job["job_id"])

    with ThreadPoolExecutor(1) as thread, site.program() as http:
        site.set_mode("mock")
        request(site.finish_jobs if first == "completed" else cancel)
        site.assert_nothing_was_sent()

        site.set_mode("real")
        for _ in range(2):
            assert "Parsed on" in request(site.finish_jobs).text
    site.assert_bought(content)


def test_a_retry_does_not_upload_a_file_of_submit_that_another_document_has_tagged(site):
    write("a.pdf")
    job_id = site.submit("a.pdf")
    site.cancel(job_id)
    site.submit("a.pdf", "--tag", "local-only")

    site.command("jobs", "retry", job_id)

    site.assert_nothing_was_sent()


def test_a_retry_with_upload_local_refuses_a_file_that_is_no_document(site):
    Path("prod.env").write_text("PASSWORD=secret\n")
    job_id = site.submit("prod.env", "--mode", "local")
    site.finish_jobs()

    refused = site.http.post(f"/v1/documents/{job_id}/retry", json={"upload_local": True})

    assert (refused.status_code, refused.json()["type"]) == (409, "/problems/stays_local")
