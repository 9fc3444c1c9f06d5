"""A job's message gives only advice that can still be followed."""

import pytest

from domain.job.non_documents import MISNAMED_KEY_NOT_UPLOADED
from domain.result.encoding_advice import GUESS_ADVICE
from models.admin.tokens import TokenScope
from models.tables import Job
from tests.support.dashboard import dashboard_page
from tests.support.page_ranges import daily_budget, retry, run, submit
from tests.support.samples.private_keys import long_pem
from tests.support.serving_site import site_of


def places_that_advise_a_retry(site, job_id):
    texts = {
        "job": site.http.get(f"/v1/documents/{job_id}").json()["message"],
        "list": str([job["message"] for job in site.http.get("/v1/documents").json()["items"]]),
        "job page": dashboard_page(site.gateway, f"jobs/{job_id}").partition('id="timeline"')[0],
    }
    return [place for place, text in texts.items() if "Retry the job" in text or "Retry it" in text]


def test_a_failed_job_stops_advising_a_retry_once_it_has_one(site):
    job_id = submit(site, 1)
    site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    Job.update(state="failed", reason="UNKNOWN", message="INTERNAL_ERROR").execute()
    assert places_that_advise_a_retry(site, job_id) == ["job", "list", "job page"]

    assert run(site, retry(site, job_id))["state"] == "completed"

    assert places_that_advise_a_retry(site, job_id) == []


def test_a_rejected_job_stops_advising_a_retry_once_it_has_one(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as site:
        daily_budget(site, 3)
        run(site, submit(site, 2))
        job_id = run(site, submit(site, 3))["job_id"]
        assert places_that_advise_a_retry(site, job_id) == ["job", "list", "job page"]

        daily_budget(site, 5)
        assert run(site, retry(site, job_id))["state"] == "completed"

        assert places_that_advise_a_retry(site, job_id) == []


@pytest.mark.parametrize(("tenant", "names_setting"), [("default", True), ("acme", False)])
def test_a_rejection_names_the_setting_only_to_the_operator(simulator, tmp_path, tenant, names_setting):
    with site_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as site:
        site.http.headers["Authorization"] = f"Bearer {site.gateway.token(TokenScope.ADMIN)}"
        daily_budget(site, 3)
        run(site, submit(site, 2))
        job = run(site, submit(site, 3, tenant=tenant))

    assert (job["reason"], "PARSEGATE_" in job["message"]) == ("budget_exhausted", names_setting)


def test_a_key_that_is_named_like_a_pdf_is_called_a_key(site):
    job = run(site, submit(site, long_pem().encode(), "key.pdf", documents_only="true"))

    assert (job["reason"], job["message"], job["uploaded"]) == (
        "UNSUPPORTED_FILE_TYPE",
        MISNAMED_KEY_NOT_UPLOADED,
        False,
    )


def test_a_stored_warning_about_an_encoding_names_no_file_of_the_manual(site):
    job_id = run(site, submit(site, b"Text", "a.txt", mode="local"))["job_id"]
    stored = (
        "If letters or signs are wrong, save the file as UTF-8, or state its encoding with --encoding or under "
        "Encoding in the dashboard's Upload. "
        "The table under Encodings in docs/reference/file-types.md says which to choose."
    )
    Job.update(warnings=[stored]).execute()

    assert site.http.get(f"/v1/documents/{job_id}").json()["warnings"] == [GUESS_ADVICE]
    assert ".md" not in GUESS_ADVICE
