"""A retry's price holds on a server that is too busy to count pages."""

import re

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from gateway.v1.money import page_counts
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.tables import Job
from parsegate.cli import cli
from parsegate_local.estimates.page_count import estimate_unreadable
from parsegate_local.pool import ParserPool
from tests.support.dashboard_visitor import Visitor
from tests.support.gateway_harness import uuid_of
from tests.support.page_ranges import billed, daily_budget, run, submit


@pytest.fixture(autouse=True)
def busy_gateway(monkeypatch):
    monkeypatch.setattr(page_counts, "COUNT_TIMEOUT_S", 0)


def guess_pages(pool, content, name, **limits):
    return estimate_unreadable(content, name)


@pytest.fixture
def busy_workers(monkeypatch):
    monkeypatch.setattr(ParserPool, "count", guess_pages)


def never_counted(site, pages, **fields):
    job_id = submit(site, pages, **fields)
    site.world.cancel(get_job(uuid_of(job_id)))
    return job_id


def quote(site, job_id):
    return site.http.post(f"/v1/documents/{job_id}/quote-retry").raise_for_status().json()


def retry(site, job_id, **body):
    return run(site, site.http.post(f"/v1/documents/{job_id}/retry", json=body).raise_for_status().json()["job_id"])


def confirm_review(site, job_id, way):
    token = site.gateway.token(TokenScope.SUBMIT)
    if way == "command":
        settings = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": token}
        with capture_logs():
            CliRunner().invoke(cli, ["jobs", "retry", "--state", "cancelled"], env=settings, catch_exceptions=False)
        return
    visitor = Visitor(site.gateway)
    with visitor.http:
        visitor.log_in(token)
        if way == "bulk":
            path = "/dashboard/jobs/bulk"
            review = visitor.post(path, {"form_key": visitor.form_key(), "do": "retry", "all": "on"})
        else:
            path = f"/dashboard/jobs/{job_id}/retry"
            review = visitor.http.get(path)
        visitor.post(path, dict(re.findall(r'type="hidden" name="([\w-]+)" value="([^"]*)"', review.text)))


def test_the_quote_uses_the_count_of_the_rejection(site):
    daily_budget(site, 5)
    rejected = run(site, submit(site, 20))

    quoted = quote(site, rejected["job_id"])

    assert (rejected["reason"], quoted["credits"], quoted["is_guess"]) == ("over_a_whole_window", 20, False)


@pytest.mark.parametrize("way", ["page", "bulk", "command"])
def test_a_retry_above_its_guess_pays_nothing_until_its_true_price_is_confirmed(site, way):
    job_id = never_counted(site, 20)
    assert quote(site, job_id)["credits"] < 20

    confirm_review(site, job_id, way)

    stopped = run(site, str(Job.get(Job.redoes.is_null(False)).job_id))
    assert (stopped["state"], stopped["reason"], billed(site)) == ("rejected", "above_quote", 0)
    assert quote(site, stopped["job_id"])["credits"] == 20
    assert (retry(site, stopped["job_id"])["credits"], billed(site)) == (20, 20)


def test_a_retry_within_its_guess_is_parsed(site):
    job_id = never_counted(site, 2)
    quoted = quote(site, job_id)

    assert quoted["is_guess"]
    assert retry(site, job_id, quoted_credits=quoted["credits"])["credits"] == 2


def test_pages_that_are_reused_do_not_count_against_the_guess(site):
    job_id = never_counted(site, 20)
    run(site, submit(site, 20, options={"page_ranges": {"target_pages": "1-19"}}))

    assert retry(site, job_id, quoted_credits=1)["credits"] == 1


@pytest.mark.parametrize("split", ["false", "true"])
def test_a_pdf_that_no_worker_can_count_ends_truncated_at_its_guess(site, busy_workers, split):
    job_id = never_counted(site, 20, split=split)
    guess = quote(site, job_id)["credits"]

    job = retry(site, job_id, quoted_credits=guess)

    assert (job["state"], job["truncated"], billed(site)) == ("completed", True, guess)
    assert (retry(site, job["job_id"])["truncated"], billed(site)) == (False, 20)
    assert run(site, job["job_id"])["warnings"] == ["The result was truncated. A later job has replaced this result."]


def test_ranges_that_grow_stay_within_the_quoted_credits(site, busy_workers):
    job_id = never_counted(site, 60)
    credits = 3 * quote(site, job_id)["credits"]

    assert retry(site, job_id, quoted_credits=credits)["truncated"]
    assert 0 < billed(site) <= credits


def redo(site, job_id):
    """Return the price that a redo shows, and the job that it makes."""
    request = {"provenance": "mock", "upload_local": True, "job_ids": [job_id]}
    admin = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    response = site.http.post("/v1/redo", json=request, headers=admin).raise_for_status().json()
    return response["credits"], run(site, response["jobs"][0]["job_id"])


def test_a_redo_above_its_guess_pays_nothing_until_its_true_price_is_shown(site, monkeypatch):
    with monkeypatch.context() as busy:
        busy.setattr(ParserPool, "count", guess_pages)
        local = run(site, submit(site, 20, mode="local"))
    assert local["truncated"]

    guess, stopped = redo(site, local["job_id"])
    assert (guess < 20, stopped["reason"], billed(site)) == (True, "above_quote", 0)

    price, job = redo(site, local["job_id"])
    assert (price, job["truncated"], billed(site)) == (20, False, 20)


def test_a_redo_that_no_worker_can_count_ends_truncated_at_its_guess(site, busy_workers):
    guess, job = redo(site, run(site, submit(site, 20, mode="local"))["job_id"])

    assert (job["truncated"], billed(site)) == (True, guess)


@pytest.mark.parametrize("credits", [-1, "plenty", 1e30, 0.0001, [7], "NaN"])
def test_an_invalid_price_creates_no_retry(site, credits):
    response = site.http.post(f"/v1/documents/{never_counted(site, 1)}/retry", json={"quoted_credits": credits})

    assert (response.status_code, Job.select().count()) == (422, 1)
