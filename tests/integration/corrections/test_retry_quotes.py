"""The review of a retry says what is uploaded, and its price is what the provider bills."""

import re

import pytest

from domain.job.states import JobState
from domain.money.upper_bounds import MAY_BE_SENT_AGAIN
from domain.settings import Mode
from models.admin.runtime_settings import set_mode
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.tables import Job
from tests.support.dashboard_visitor import Visitor
from tests.support.gateway_harness import uuid_of
from tests.support.page_ranges import budget_only_today, daily_budget
from tests.support.provider.scenarios import advance
from tests.support.provider.simulator_control import make_pdf


@pytest.fixture
def visitor(site):
    made = Visitor(site.gateway)
    with made.http:
        made.log_in(site.gateway.token(TokenScope.SUBMIT))
        yield made


def submit(site, name="a.pdf", content=None, **fields):
    content = content or make_pdf(site.folder / name, [f"Page {page} of {name}." for page in range(3)]).read_bytes()
    response = site.http.post(
        "/v1/documents", files={"file": (name, content)}, data={"tier": "cost_effective", **fields}
    )
    return get_job(uuid_of(response.raise_for_status().json()["job_id"]))


def cancelled(site, *args, **fields):
    """A job that was cancelled before its pages were counted."""
    return site.world.cancel(submit(site, *args, **fields))


def quote(site, job, **body):
    return site.http.post(f"/v1/documents/{job.job_id}/quote-retry", json=body)


def retry(site, job, **body):
    return site.http.post(f"/v1/documents/{job.job_id}/retry", json=body).raise_for_status().json()


def hidden_fields(page):
    return dict(re.findall(r'type="hidden" name="([\w-]+)" value="([^"]*)"', page.text))


@pytest.mark.parametrize(
    ("name", "content", "fields", "body", "credits"),
    [
        ("a.pdf", None, {}, {}, 9),
        ("a.pdf", None, {}, {"tier": "agentic"}, 30),
        ("a.pdf", None, {}, {"keep_local": True}, 0),
        ("a.pdf", None, {"keep_local": "true"}, {}, 0),
        ("a.pdf", None, {"keep_local": "true"}, {"upload_local": True}, 9),
        ("a.pdf", None, {"tags": "local-only"}, {}, 0),
        ("a.json", b'{"key": "value"}', {"documents_only": "true"}, {}, 0),
    ],
)
def test_the_quote_is_the_bill(site, name, content, fields, body, credits):
    job = cancelled(site, name, content, **fields)

    quoted = quote(site, job, **body).json()
    assert (quoted["credits"], quoted["is_uploaded"], Job.select().count()) == (credits, credits > 0, 1)

    done = site.wait(retry(site, job, **body)["job_id"])
    assert (done.state, done.cost) == (JobState.COMPLETED, credits * 1000)
    assert site.world.stats()["jobs_created"] == quoted["is_uploaded"]


@pytest.mark.parametrize(
    ("name", "own", "duplicate", "body", "credits"),
    [
        ("a.pdf", {}, {}, {}, 0),
        ("scan", {}, {}, {}, 0),
        ("a.txt", {}, {}, {}, 0),
        ("a.pdf", {"keep_local": "true"}, {}, {"upload_local": True}, 0),
        ("a.pdf", {}, {"tier": "agentic"}, {"tier": "agentic"}, 0),
        ("a.pdf", {}, {}, {"tier": "agentic"}, 30),
        ("a.pdf", {}, {"options": '{"page_ranges": {"max_pages": 2}}'}, {}, 3),
        ("a.pdf", {"options": '{"page_ranges": {"target_pages": "3"}}'}, {}, {}, 0),
        ("a.pdf", {"options": '{"disable_cache": true}'}, {}, {}, 9),
    ],
)
def test_the_quote_leaves_out_the_pages_that_a_duplicate_has_paid_for(site, name, own, duplicate, body, credits):
    content = b"Some words." if name == "a.txt" else make_pdf(site.folder / "a.pdf", ["A.", "B.", "C."]).read_bytes()
    job = cancelled(site, name, content, **own)
    site.world.run_until(submit(site, name, content, **duplicate))

    quoted = quote(site, job, **body).json()

    assert (quoted["credits"], quoted["is_uploaded"], quoted["is_reused"]) == (credits, credits > 0, credits == 0)
    assert site.wait(retry(site, job, **body)["job_id"]).cost == credits * 1000


def test_neither_a_deleted_duplicate_nor_another_tenants_lowers_the_quote(site):
    content = make_pdf(site.folder / "a.pdf", ["A.", "B.", "C."]).read_bytes()
    job = cancelled(site, "a.pdf", content)
    duplicate = site.world.run_until(submit(site, "a.pdf", content))
    site.http.delete(f"/v1/documents/{duplicate.job_id}").raise_for_status()
    other = {"Authorization": f"Bearer {site.gateway.token(TokenScope.SUBMIT, 'other')}"}
    foreign = site.http.post("/v1/documents", files={"file": ("a.pdf", content)}, headers=other)
    assert site.world.run_until(get_job(uuid_of(foreign.json()["job_id"]))).paid_pages == 3

    assert quote(site, job).json()["credits"] == 9


def test_the_quote_names_the_second_attempt_that_doubles_the_bill(site):
    job = cancelled(site)
    quoted = quote(site, job).json()
    site.world.faults(job_timeout=1, failure_billed=1)

    done = site.wait(retry(site, job)["job_id"])

    assert (quoted["credits"], quoted["price_notes"], done.cost) == (9, [MAY_BE_SENT_AGAIN], 18_000)


def test_a_repeated_retry_says_that_it_created_nothing(site, visitor):
    job = cancelled(site)
    path = f"/dashboard/jobs/{job.job_id}"
    form = hidden_fields(visitor.http.get(f"{path}/retry"))
    first, second = retry(site, job), retry(site, job)

    assert (first["is_repeat"], second["is_repeat"]) == (False, True)
    assert (quote(site, job).json()["retried_as"], quote(site, job).json()["credits"]) == (first["job_id"], 0)
    site.world.cancel(get_job(uuid_of(first["job_id"])))
    for answer in (visitor.http.get(f"{path}/retry"), visitor.post(f"{path}/retry", form)):
        assert answer.headers["location"] == f"/dashboard/jobs/{first['job_id']}?done=already_retried"
    assert Job.select().count() == 2


def test_a_job_that_was_just_cancelled_is_retried_once_its_attempt_has_ended(site, visitor):
    site.world.faults(job_stuck=1)
    job = site.world.cancel(site.world.run_until(submit(site), JobState.PARSING))
    path = f"/dashboard/jobs/{job.job_id}/retry"

    assert quote(site, job).status_code == 409
    refused = visitor.post(path, {"form_key": visitor.form_key()})
    assert (refused.status_code, "Check again" in refused.text) == (409, True)
    bulk = visitor.post("/dashboard/jobs/bulk", {"form_key": visitor.form_key(), "do": "retry", "all": "on"})
    assert "Nothing to retry" in bulk.text

    site.world.faults(job_stuck=0)
    advance(site.world, 6, seconds=5)
    assert visitor.post(path, hidden_fields(visitor.http.get(path))).status_code == 303


@pytest.mark.parametrize("is_bulk", [False, True])
def test_a_retry_that_was_reviewed_as_local_is_not_uploaded_after_a_switch(site, visitor, is_bulk):
    job = cancelled(site)
    set_mode(Mode.LOCAL, Mode.REAL, initiator="test", now=site.world.now())
    if is_bulk:
        path = "/dashboard/jobs/bulk"
        review = visitor.post(path, {"form_key": visitor.form_key(), "do": "retry", "all": "on"})
    else:
        path = f"/dashboard/jobs/{job.job_id}/retry"
        review = visitor.http.get(path)
    assert "Nothing will be uploaded" in review.text

    set_mode(Mode.REAL, Mode.REAL, initiator="test", now=site.world.now())
    answer = visitor.post(path, hidden_fields(review))

    assert ("meant to be free" in answer.text, Job.select().count()) == (True, 1)


def test_the_retry_of_missing_pages_prices_only_those(site, visitor):
    job = site.world.run_until(submit(site))
    Job.update(failed_pages=[2]).where(Job.job_id == job.job_id).execute()

    assert "3 credits" in visitor.http.get(f"/dashboard/jobs/{job.job_id}/retry").text
    assert Job.select().count() == 1


def test_a_file_that_the_dashboard_cannot_upload_names_the_command_that_can(site, visitor):
    withheld = site.world.run_until(submit(site, "a.json", b'{"key": "value"}', documents_only="true"))
    paid = site.world.run_until(submit(site))

    pages = [visitor.http.get(f"/dashboard/jobs/{job.job_id}").text for job in (withheld, paid)]

    assert ['id="options-help"' in page for page in pages] == [True, False]


@pytest.mark.parametrize(("options", "credits"), [("{}", None), ('{"page_ranges": {"max_pages": 20}}', 21)])
def test_the_rest_of_a_truncated_document_has_a_price_only_if_the_request_limits_it(site, visitor, options, credits):
    budget_only_today(site, 39)
    twenty_pages_estimated_at_eleven = (("x" * 1501 + "\n") * 20).encode()
    job = site.world.run_until(submit(site, "a.txt", twenty_pages_estimated_at_eleven, options=options))
    assert (job.parsed_pages, job.truncated) == (13, True)
    daily_budget(site, None)

    quoted = quote(site, job).json()
    review = visitor.http.get(f"/dashboard/jobs/{job.job_id}/retry").text

    assert (quoted["credits"], quoted["is_uploaded"]) == (credits, True)
    assert ("The cost is not known" in review) == (credits is None)
    assert site.wait(retry(site, job)["job_id"]).cost == 21_000
