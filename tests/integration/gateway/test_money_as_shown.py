"""Amounts add up as they are shown, and finished work keeps its dollars when the plan changes."""

import csv
import re
from contextlib import contextmanager
from datetime import timedelta
from decimal import Decimal

import pytest
from click.testing import CliRunner

from domain.money.amounts import from_usd
from domain.money.budgets import parse_budget_key
from domain.settings import read_settings
from models.admin.tokens import TokenScope
from models.db.startup import configure_budget
from models.money.budgets import configure_daily_budget, set_budget
from models.tables import Batch, Job
from parsegate.cli import cli
from tests.browser.day import NOON, spend
from tests.support.dashboard import dashboard_page, section
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import running_gateway, settings_of
from tests.support.money import ZONE
from tests.support.savings import free_pages

RATES = {"pay_as_you_go": Decimal("0.0015"), "pro": Decimal("0.00125")}
MINUTE = timedelta(minutes=1)


@pytest.fixture(params=KINDS, autouse=True)
def state(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield


def settings_on(plan):
    return settings_of(PARSEGATE_PLAN=plan, PARSEGATE_DAILY_BUDGET_USD="5")


@pytest.fixture
def serve(tmp_path):
    @contextmanager
    def serve(plan, now):
        with running_gateway(tmp_path / "store", settings=settings_on(plan), clock=lambda: now) as gateway:
            gateway.client(TokenScope.ADMIN)
            yield gateway

    return serve


def finish(credits, at, **fields):
    """A job that finished and was billed at `at`."""
    job_id = spend(credits, at, zone=ZONE, **fields).job_id
    ended = {"state": "failed", "reason": "TIMEOUT", "message": "Timed out.", "due_at": None, "finished_at": at}
    Job.update(ended | {"cost": credits * 1000}).where(Job.job_id == job_id).execute()
    return job_id


def dollars(text):
    return [Decimal(number.replace(",", "")) for number in re.findall(r"\$([\d,]+\.\d+)", text)]


def command(gateway, *arguments):
    environment = {"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": gateway.token(TokenScope.ADMIN)}
    return CliRunner().invoke(cli, arguments, env=environment, catch_exceptions=False).stdout


def home(gateway):
    return dashboard_page(gateway, "../dashboard")


def test_parts_add_up_to_their_total_as_shown(serve):
    configure_budget(settings_on("pay_as_you_go"), NOON)
    finish(10, NOON, tenant="a")
    finish(1003, NOON, tenant="b")
    spend(3, NOON, zone=ZONE, settle=False)
    free_pages(NOON, copied=25, local=50)
    with serve("pay_as_you_go", NOON + MINUTE) as gateway:
        gateway.http.put("/v1/budget", json={"extra_usd": 1, "until": "2h"}).raise_for_status()
        page = home(gateway)
        budgets = dashboard_page(gateway, "budgets")
        usage = command(gateway, "usage", "--by", "tenant")

    total, reused, routed = dollars(section(page, "saved"))
    assert total == reused + routed == Decimal("0.1125")
    _, spent, allowed, left, reserved = dollars(section(page, "spent"))
    assert spent + reserved + left == allowed == 6
    assert Decimal("0.015") in dollars(section(page, "recent"))
    *rows, total = dollars(usage.partition("Reuse")[0])
    assert sum(rows) == total == spent
    left, spent, reserved, limit, extra = map(Decimal, re.findall(r">([\d.]+) credits", budgets.replace(",", ""))[:5])
    assert (left + spent + reserved, limit, extra) == (limit + extra, 3333, 666)


def test_a_refusal_names_a_dollar_limit_as_it_was_set(serve):
    configure_budget(settings_on("pay_as_you_go"), NOON)
    with serve("pay_as_you_go", NOON) as gateway:
        [file] = gateway.http.post("/v1/quote", json={"pages": 1000, "tier": "agentic"}).json()["files"]
    assert "3,333 credits ($5.00)" in file["reason"]


@pytest.mark.parametrize("is_recorded", [True, False], ids=["this release", "an earlier release"])
@pytest.mark.parametrize(("old", "new"), [("pro", "pay_as_you_go"), ("pay_as_you_go", "pro")])
def test_finished_work_keeps_its_dollars_when_the_plan_changes(serve, old, new, is_recorded):
    if is_recorded:
        configure_budget(settings_on(old), NOON)
    else:
        configure_daily_budget(from_usd(Decimal(5), RATES[old]), "5", now=NOON, zone=ZONE, usd=Decimal(5))
    set_budget(parse_budget_key("global/month"), 9_000_000, initiator="test", now=NOON, zone=ZONE)
    earlier = finish(1000, NOON + MINUTE)
    free_pages(NOON + MINUTE, copied=25, local=50)
    configure_budget(settings_on(new), NOON + 2 * MINUTE)
    later = finish(10, NOON + 3 * MINUTE)
    batch = Batch.create(
        batch_id=later,
        tenant="default",
        total=3,
        created_at=NOON,
        correlation_id=later,
        request_sha256="0" * 64,
        ordered_by="test",
    )
    Job.update(batch_id=batch.batch_id).where(Job.job_id.in_([earlier, later])).execute()
    total = 1000 * RATES[old] + 10 * RATES[new]

    with serve(new, NOON + 4 * MINUTE) as gateway:

        def read(path):
            return gateway.http.get(path).raise_for_status().json(parse_float=Decimal)

        assert read(f"/v1/documents/{earlier}")["usd"] == 1000 * RATES[old]
        assert read(f"/v1/documents/{later}")["usd"] == 10 * RATES[new]
        assert read("/v1/usage")["usd"] == read(f"/v1/batches/{batch.batch_id}")["usd"] == total
        [row] = csv.DictReader(gateway.http.get("/v1/usage?format=csv").text.splitlines())
        assert (Decimal(row["usd"]), Decimal(row["saved_usd"])) == (total, 75 * RATES[old])
        for budget in read("/v1/budget")["budgets"]:
            assert budget["spent_usd"] == total == budget["limit_usd"] - budget["free_usd"]
            assert abs(budget["free_credits"] * RATES[new] - budget["free_usd"]) < Decimal("0.00001")
        page = home(gateway)
    assert dollars(section(page, "spent"))[:4] == [total, total, 5, 5 - total]
    assert dollars(section(page, "saved")) == [credits * RATES[old] for credits in (75, 25, 50)]
    assert total in dollars(section(page, "today"))


def test_a_process_with_other_settings_does_not_change_the_past(serve):
    configure_budget(settings_on("pro"), NOON)
    configure_budget(read_settings({}, None), NOON + MINUTE)
    job_id = finish(1000, NOON + 2 * MINUTE)
    with serve("pay_as_you_go", NOON + 3 * MINUTE) as gateway:
        assert gateway.http.get(f"/v1/documents/{job_id}").json()["usd"] == 1.25
