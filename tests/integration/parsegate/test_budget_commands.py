"""``parsegate budget``: removal, defaults for tenants, waiting jobs, and times in the budget's zone."""

import json
from datetime import datetime, time, timedelta
from uuid import uuid4
from zoneinfo import ZoneInfo

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from domain.job.states import JobState
from domain.ratelimit.policy import EndpointGroup, configured_limits
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.ratelimit.limiter import RateLimiter
from models.tables import Job
from parsegate.cli import cli
from parsegate_client import Client
from tests.support.database import KINDS
from tests.support.money import create_job
from tests.support.serving_site import site_of
from tests.support.small_budget import submit

TOKYO = ZoneInfo("Asia/Tokyo")


@pytest.fixture(params=KINDS)
def site(request, simulator, tmp_path):
    with site_of(simulator, tmp_path, kind=request.param, PARSEGATE_BUDGET_TIMEZONE=TOKYO.key) as built:
        noon = datetime.combine(built.world.now().astimezone(TOKYO).date() + timedelta(days=1), time(12), TOKYO)
        built.world.ahead += noon - built.world.now()
        yield built


def budget(site, *arguments, status=0):
    settings = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": site.gateway.token(TokenScope.ADMIN)}
    with capture_logs():
        result = CliRunner().invoke(cli, ["budget", *arguments], env=settings, catch_exceptions=False)
    assert result.exit_code == status, result.output
    return result.output


def listed(site):
    return {entry["budget"]: entry for entry in json.loads(budget(site, "show", "--json"))["budgets"]}


def fill_and_defer(site, *pages):
    """Spend 4 credits in the tenant acme, and return a deferred job for each page count."""
    site.world.run_until(submit(site.world, 4, tenant="acme", tier="fast"))
    return [
        site.world.run_until(submit(site.world, count, tenant="acme", tier="fast"), JobState.DEFERRED)
        for count in pages
    ]


def test_removal_releases_the_waiting_jobs_and_keeps_the_amounts(site):
    budget(site, "set", "4credits", "--budget", "tenant:acme")
    jobs = fill_and_defer(site, 2, 3)
    assert listed(site)["tenant:acme/day"]["waiting_jobs"] == 2
    assert "00:00 JST" in jobs[0].message

    assert "released 2 waiting jobs" in budget(site, "remove", "Tenant:acme")
    assert [site.world.run_until(job).state for job in jobs] == [JobState.COMPLETED] * 2
    assert list(listed(site)) == ["global/day"]

    budget(site, "set", "10,000 credits", "--budget", "tenant:acme")
    assert listed(site)["tenant:acme/day"]["free_credits"] == 9991


def test_removal_releases_only_the_jobs_that_fit_the_default(site):
    budget(site, "set", "6credits", "--budget", "each-tenant")
    budget(site, "set", "4credits", "--budget", "tenant:acme")
    first, second = fill_and_defer(site, 2, 3)

    removal = json.loads(budget(site, "remove", "tenant:acme", "--json"))
    assert removal == {"budget": "tenant:acme/day", "follows": "each-tenant/day", "released_jobs": 1, "waiting_jobs": 1}
    assert site.world.run_until(first).state == JobState.COMPLETED
    assert get_job(second.job_id).state == JobState.DEFERRED
    default = listed(site)["each-tenant/day"]
    assert (default["waiting_jobs"], default["tenants"]) == (1, {"active": 1, "exhausted": 1})
    assert "Used by 1 tenant" in budget(site, "show")

    with Client(site.gateway.url, site.gateway.token(TokenScope.ADMIN)) as client:
        assert client.remove_budget("each-tenant") == 1
    assert site.world.run_until(second).state == JobState.COMPLETED


def test_a_tenant_sees_only_its_own_inherited_budget_and_waiting_jobs(site):
    budget(site, "set", "4credits", "--budget", "each-tenant")
    fill_and_defer(site, 2)

    for tenant, waiting in (("acme", 1), ("globex", 0)):
        budgets = site.gateway.client(TokenScope.READ, tenant=tenant).get("/v1/budget").json()["budgets"]
        seen = {entry["budget"]: entry["waiting_jobs"] for entry in budgets}
        assert seen == {f"tenant:{tenant}/day": waiting}


@pytest.mark.parametrize(("query", "status"), [("", 400), ("budget=global", 422), ("budget=tenant:acm", 404)])
def test_a_removal_is_refused(site, query, status):
    assert site.gateway.client(TokenScope.ADMIN).delete(f"/v1/budget?{query}").status_code == status
    assert site.gateway.client(TokenScope.SUBMIT).delete(f"/v1/budget?{query}").status_code == 403
    assert list(listed(site)) == ["global/day"]


def test_an_increase_past_midnight_shows_its_total_in_the_servers_time_zone(site):
    budget(site, "set", "$1,000")

    assert "in total" not in budget(site, "set", "--extra", "20", "--until", "today")
    assert "18:00 JST." in budget(site, "set", "--extra", "20", "--until", "18:00")
    output = budget(site, "set", "--extra", "20", "--until", "13h")
    assert "Each of 2 days gets the whole increase: $40.00 in total." in output
    assert "UTC" not in output

    budget(site, "set", "5", "--budget", "each-tenant")
    assert "$6.00 in total" in budget(site, "set", "--extra", "3", "--until", "tomorrow", "--budget", "tenant:acme")


def test_a_forecast_stays_within_the_daily_limit(site):
    budget(site, "set", "0.005")
    budget(site, "set", "100", "--budget", "global/month")
    fill_and_defer(site)

    budgets = listed(site)
    assert budgets["global/day"]["forecast"]["high_usd"] == 0.005
    assert budgets["global/month"]["forecast"]["high_usd"] <= 31 * 0.005


def test_a_new_token_does_not_replace_a_budget_that_was_set_for_its_name(site):
    budget(site, "set", "2", "--budget", "token:scans")
    admin = site.gateway.client(TokenScope.ADMIN)
    terms = {"name": "scans", "scope": "submit"}

    assert admin.post("/v1/tokens", json=terms | {"budget_usd": 50}).status_code == 422
    assert listed(site)["token:scans/day"]["limit_usd"] == 2
    assert admin.post("/v1/tokens", json=terms | {"budget_usd": 2}).status_code == 201
    assert admin.post("/v1/tokens", json=terms | {"budget_usd": 50}).status_code == 409


def test_the_mode_and_the_rate_limits_name_times_in_the_budgets_zone(site):
    admin = site.gateway.client(TokenScope.ADMIN)
    assert admin.put("/v1/mode", json={"mode": "hybrid"}).json()["source"].endswith("JST")

    assert admin.put("/v1/limits", json={"parse": "1/hour"}).status_code == 200
    limiter = RateLimiter(configured_limits(site.world.services.settings), site.world.now)
    job_id = create_job(site.world.now()).job_id
    Job.update(state=JobState.RESERVED).execute()
    limiter.finish(limiter.acquire(EndpointGroup.CREATE, uuid4()).permit_id)
    limiter.acquire(EndpointGroup.CREATE, uuid4(), job_id)

    assert "JST" in get_job(job_id).message
    assert "JST" in admin.get("/v1/limits").text
