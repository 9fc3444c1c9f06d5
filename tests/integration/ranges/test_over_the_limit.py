"""A waiting job that costs more than a lowered limit is promised no reset."""

import pytest

from actors.scheduler.loop import sweep
from domain.job.waiting import NEEDS_HIGHER_LIMIT
from models.admin.tokens import TokenScope
from parsegate.cli.budget_tables import budget_notes
from parsegate_client import Client, JobDeferred
from tests.support.page_ranges import daily_budget, next_day, run, submit


@pytest.fixture
def job_id(site):
    """A job of four credits that waits for tomorrow's five."""
    daily_budget(site, 5)
    run(site, submit(site, 3))
    job = run(site, submit(site, 4))
    assert (job["waits_for"], job["needs_higher_limit"]) == ("budget", False)
    return job["job_id"]


def as_admin(site, method, **arguments):
    headers = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    return site.http.request(method, "/v1/budget", headers=headers, **arguments).raise_for_status().json()


def change(site, **fields):
    budgets = as_admin(site, "PUT", json=fields)
    sweep(site.world.services)
    site.world.drain()
    return budgets


def promise_of(site, job_id):
    """Whether the job says that it needs a higher limit. Its three fields must agree."""
    job = run(site, job_id)
    assert (job["state"], job["waits_for"]) == ("deferred", "budget")
    assert job["needs_higher_limit"] == (job["expected_start_at"] is None) == (NEEDS_HIGHER_LIMIT in job["message"])
    return "higher limit" if job["needs_higher_limit"] else "reset"


@pytest.mark.parametrize("budget", ["global/day", "tenant:default/month"])
def test_it_says_at_once_and_after_a_reset_that_only_a_higher_limit_helps(site, job_id, budget):
    change(site, budget=budget, limit_credits=3)
    assert promise_of(site, job_id) == "higher limit"
    budgets = as_admin(site, "GET")
    assert {each["budget"] for each in budgets["budgets"] if each["jobs_over_limit"]} == {budget}
    assert any("only a higher limit" in note for note in budget_notes(budgets))

    next_day(site)
    assert promise_of(site, job_id) == "higher limit"

    change(site, budget=budget, limit_credits=20)
    assert run(site, job_id)["state"] == "completed"


def test_a_job_that_fits_the_lowered_limit_is_still_promised_the_reset(site, job_id):
    assert change(site, limit_credits=4)["budgets"][0]["jobs_over_limit"] == 0
    assert promise_of(site, job_id) == "reset"


def test_the_promise_returns_when_the_limit_is_restored(site, job_id):
    change(site, limit_credits=0)
    change(site, limit_credits=5)
    assert promise_of(site, job_id) == "reset"


@pytest.mark.parametrize(("until", "promise"), [("today", "higher limit"), ("72h", "reset")])
def test_an_increase_counts_only_if_it_outlasts_the_reset(site, job_id, until, promise):
    change(site, limit_credits=3)
    change(site, extra_credits=2, until=until)
    assert promise_of(site, job_id) == promise


def test_the_python_client_does_not_advise_waiting(site, job_id):
    change(site, limit_credits=3)
    token = site.http.headers["Authorization"].removeprefix("Bearer ")
    with Client(site.gateway.url, token) as client, pytest.raises(JobDeferred) as raised:
        client.wait(job_id, timeout=0.01)
    assert raised.value.job.needs_higher_limit
    assert "wait longer" not in str(raised.value).lower()


@pytest.mark.parametrize("budget", ["user:bob/day", "tenant:acme/day", "token:other/month"])
def test_a_low_limit_does_not_wake_the_jobs_that_it_does_not_apply_to(site, job_id, budget):
    due_at = run(site, job_id)["due_at"]
    as_admin(site, "PUT", json={"budget": budget, "limit_credits": 1})
    assert site.http.get(f"/v1/documents/{job_id}").json()["due_at"] == due_at


@pytest.mark.parametrize("budget", ["user:bob/day", "each-user/day"])
def test_it_says_at_once_that_only_a_higher_limit_for_its_user_helps(site, budget):
    daily_budget(site, 5)
    run(site, submit(site, 3))
    job_id = run(site, submit(site, 4, user_id="bob"))["job_id"]
    change(site, budget=budget, limit_credits=3)
    assert promise_of(site, job_id) == "higher limit"
