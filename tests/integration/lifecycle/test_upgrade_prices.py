"""Data that commit f4f12f4 wrote at $1.25 per 1,000 credits is upgraded to the price of $1.50."""

import re
from datetime import timedelta
from pathlib import Path

import pytest

from domain.job.states import JobState
from models.admin.tokens import TokenScope
from models.db.database import close_connection, open_database
from models.migrations import applied, migrate
from models.money import ledger_check
from models.storage.results import read_markdown
from models.tables import Job
from tests.support.dashboard import dashboard_page
from tests.support.database import KINDS, database_of
from tests.support.gateway_harness import running_gateway
from tests.support.plan import DEFAULT_PLAN
from tests.support.releases import extract_release, run_on_release
from tests.support.world import world_of

pytestmark = pytest.mark.tier("full")

SCRIPT = Path(__file__).with_name("written_by_f4f12f4.py")
RELEASED_SCHEMA = 41


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return extract_release("f4f12f4", tmp_path_factory.mktemp("release"))


@pytest.fixture(params=KINDS)
def shown_before(request, release, simulator, tmp_path):
    """Upgrade the release's data, and return its jobs as the release showed them."""
    with database_of(request.param, tmp_path) as url:
        shown = run_on_release(release, SCRIPT, url, tmp_path, simulator.base_url)
        open_database(url)
        assert applied() == RELEASED_SCHEMA
        migrate()
        yield shown
        close_connection()


@pytest.fixture
def world(shown_before, simulator, tmp_path):
    with world_of(simulator, tmp_path, PARSEGATE_DAILY_BUDGET_USD="0.075", **DEFAULT_PLAN) as world:
        yield world


@pytest.fixture
def gateway(world, tmp_path):
    with running_gateway(tmp_path / "store", settings=world.services.settings, clock=world.now) as gateway:
        yield gateway


def test_finished_work_keeps_its_dollars_and_new_work_has_the_new_price(shown_before, world, gateway):
    http, old_id = gateway.client(TokenScope.ADMIN), shown_before["finished"]["job_id"]
    assert http.get(f"/v1/documents/{old_id}").json()["usd"] == shown_before["finished"]["usd"] == 0.0125
    assert set(re.findall(r"\$0\.0\d+", dashboard_page(gateway, f"jobs/{old_id}"))) == {"$0.0125"}
    assert http.get("/v1/usage").json()["usd"] == 58 * 125 / 100_000

    http.put("/v1/budget", json={"daily_limit_usd": 1}).raise_for_status()
    world.run_until(Job.get_by_id(shown_before["split"]["job_id"]))
    new = world.run_until(world.submit_sample(tier="agentic_plus"))

    shown = http.get(f"/v1/documents/{new.job_id}").json()
    assert (shown["credits"], shown["usd"]) == (25, 0.0375)
    for by in ("day", "month", "tenant"):
        usage = http.get(f"/v1/usage?by={by}").json()
        assert usage["usd"] == pytest.approx(58 * 0.00125 + (42 + 25) * 0.0015)
    assert "$0.173" in dashboard_page(gateway, "overview")


def test_dollar_limits_keep_their_dollars_and_the_split_job_finishes_within_them(shown_before, world, gateway):
    budgets = {
        budget["budget"]: budget for budget in gateway.client(TokenScope.ADMIN).get("/v1/budget").json()["budgets"]
    }
    limits = {name: (one["limit_usd"], one["limit_credits"], one["extra_usd"]) for name, one in budgets.items()}
    assert limits == {
        "global/day": (0.075, 50, 0),
        "global/month": (7.5, 5000, 0.15),
        "tenant:default/month": (3, 2000, 1.5),
        "tenant:paused/day": (0, 0, 0.75),
    }

    split = shown_before["split"]
    assert (split["state"], split["parsed_pages"], split["remaining_pages"]) == ("deferred", 16, "17-30")
    world.ahead = timedelta(days=1)
    job = world.run_until(Job.get_by_id(split["job_id"]))

    assert job.state == JobState.COMPLETED
    markdown = read_markdown(world.services.store, job).decode()
    assert re.findall(r"This is page (\d+)", markdown) == [str(number) for number in range(1, 31)]
    assert (job.cost, world.stats()["credits_billed"]) == (90_000, 10 + 90)
    assert ledger_check.find_ledger_inconsistencies() == []
