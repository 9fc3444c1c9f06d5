"""A customer's or a user's token learns nothing of what others spend, and still learns what it needs of its own."""

import json
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from html import unescape

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from actors.scheduler.loop import sweep
from domain.money.budgets import ASK_ADMINISTRATOR, GLOBAL_DAY, parse_budget_key
from models.admin.tokens import TokenScope
from models.money.budgets import grant_extra, set_budget
from parsegate.cli import cli
from tests.support.ocr import ocr_site
from tests.support.private_users import user_of
from tests.support.time_zone import noon_zone

pytest_plugins = ["tests.support.provider.simulator_fixtures"]

FAST = {"tier": "fast", "routing": "provider"}
"""A page costs one credit."""
REMAINDER = ("11 of 20", "11 credits")
"""How messages would show what remains after another customer has spent 9 of 20 credits."""
readers = pytest.mark.parametrize(
    ("tenant", "user", "is_shown"), [("acme", None, False), ("default", "alice", False), ("default", None, True)]
)


def limit(office, budget, credits):
    zone = office.world.services.settings.budget_timezone
    set_budget(parse_budget_key(budget), credits * 1000, initiator="operator", now=office.world.now(), zone=zone)


@contextmanager
def shared_office(simulator, tmp_path, **settings):
    """A site whose daily budget is 20 credits, of which the customer globex has spent 9."""
    settings |= {"PARSEGATE_BUDGET_TIMEZONE": noon_zone()}
    with ocr_site(simulator, tmp_path, kind="sqlite", **settings) as office:
        limit(office, "global/day", 20)
        with user_of(office, None, tenant="globex", is_private=False) as globex:
            assert globex.parse(office.pdf(9, "Globex"), **FAST)["credits"] == 9
        yield office


@pytest.fixture
def office(simulator, tmp_path):
    with shared_office(simulator, tmp_path) as opened:
        yield opened


@pytest.fixture
def caller(office):
    with ExitStack() as callers:

        def log_in(tenant, scope=TokenScope.SUBMIT, user=None):
            return callers.enter_context(user_of(office, user, tenant=tenant, is_private=False, scope=scope))

        yield log_in


def command(caller, *arguments):
    token = caller.api.headers["Authorization"].removeprefix("Bearer ")
    settings = {"PARSEGATE_URL": caller.office.gateway.url, "PARSEGATE_TOKEN": token, "COLUMNS": "200"}
    with capture_logs():
        return CliRunner().invoke(cli, arguments, env=settings, catch_exceptions=False).output


def quote(caller, pages, **fields):
    return caller.api.post("/v1/quote", json={"pages": pages, **FAST, **fields}).raise_for_status().json()


def defer(caller, pages, **fields):
    job_id = caller.submit(caller.office.pdf(pages, "Waits"), **FAST, **fields).json()["job_id"]
    caller.office.world.drain()
    job = caller.get(f"/v1/documents/{job_id}")
    assert job["state"] == "deferred"
    return job


def shows_remainder(text):
    return any(amount in text for amount in REMAINDER)


def test_budget_shows_a_customers_own_spending_and_the_daily_limit(office, caller):
    acme = caller("acme")
    acme.parse(office.pdf(2, "Acme"), **FAST)

    shown = acme.get("/v1/budget")
    assert (shown["spent_usd"], shown["daily_limit_usd"]) == (0.0025, 0.025)
    assert (shown["free_usd"], shown["forecast"], shown["budgets"]) == (None, None, [])
    output = command(acme, "budget", "show")
    assert ("$0.0025" in output, "$0.025" in output, "No daily budget" in output) == (True, True, False)

    limit(office, "each-tenant/month", 6)
    shown = acme.get("/v1/budget")
    assert [(one["budget"], one["spent_credits"]) for one in shown["budgets"]] == [("tenant:acme/month", 2)]
    assert shown["free_usd"] == 0.005


@pytest.mark.parametrize(("tenant", "scope"), [("default", TokenScope.READ), ("acme", TokenScope.ADMIN)])
def test_the_operators_tokens_see_the_global_money(caller, tenant, scope):
    defer(caller("globex"), 13)
    operator = caller(tenant, scope)

    shown = operator.get("/v1/budget")
    assert (shown["spent_usd"], shown["budgets"][0]["budget"]) == (0.01125, "global/day")
    quoted = quote(operator, 13)
    assert (shows_remainder(quoted["files"][0]["reason"]), quoted["waiting"]) == (True, 1)


def test_a_customers_quote_says_whether_it_fits_and_counts_only_its_own_waiting_jobs(caller):
    acme = caller("acme")
    defer(caller("globex"), 13)

    assert [quote(acme, pages)["fits"] for pages in (11, 13)] == [True, False]
    assert quote(acme, 13, split=True)["fits"]
    assert quote(acme, 13)["waiting"] == 0
    defer(acme, 13)
    assert quote(acme, 13)["waiting"] == 1


@readers
def test_only_the_operator_reads_what_remains_globally(office, caller, receiver, tmp_path, tenant, user, is_shown):
    reader = caller(tenant, user=user)
    job_id = defer(reader, 13, callback_url=receiver.url)["job_id"]
    document = tmp_path / "long.pdf"
    document.write_bytes(office.pdf(13, "Quoted"))

    paths = ["/v1/documents", f"/v1/documents/{job_id}", "/v1/limits"]
    paths += [f"/dashboard/jobs/{job_id}", "/dashboard/service", "/dashboard/budgets", "/dashboard/jobs"]
    texts = {path: reader.call("GET", path).raise_for_status().text for path in paths}
    texts["quote"] = json.dumps(quote(reader, 13))
    texts["quote with split"] = json.dumps(quote(reader, 13, split=True))
    texts["callbacks"] = "".join(event.body.decode() for event in receiver.received)
    texts["jobs show"] = command(reader, "jobs", "show", job_id)
    texts["limits show"] = command(reader, "limits", "show")
    texts["quote command"] = command(reader, "quote", str(document), "--tier", "fast", "--routing", "provider")

    assert {place: shows_remainder(text) for place, text in texts.items()} == dict.fromkeys(texts, is_shown)


@readers
def test_a_batch_shows_what_remains_globally_only_to_the_operator(office, caller, receiver, tenant, user, is_shown):
    reader = caller(tenant, user=user)
    receiver.files["/long.pdf"] = office.pdf(13, "In a batch")
    body = {"documents": [f"{receiver.url}/long.pdf"], **FAST}
    batch = reader.api.post("/v1/batches", json=body).raise_for_status().json()
    sweep(office.world.services)
    office.world.drain()

    path = f"/v1/batches/{batch['batch_id']}"
    quoted = reader.get(path)["quote"]
    assert (quoted["fits"], shows_remainder(quoted["reason"])) == (False, is_shown)
    assert shows_remainder(caller("default", TokenScope.ADMIN).get(path)["quote"]["reason"])


def test_a_job_that_the_operator_submits_for_a_user_does_not_show_what_remains_globally(caller):
    job_id = defer(caller("default"), 13, user_id="alice")["job_id"]

    assert not shows_remainder(json.dumps(caller("default", user="alice").get(f"/v1/documents/{job_id}")))
    assert caller("default", TokenScope.ADMIN).get("/v1/budget")["budgets"][0]["spent_credits"] == 9


@readers
def test_others_than_the_operator_read_that_the_budget_is_shared_and_whom_to_ask(
    office, caller, tenant, user, is_shown
):
    reader = caller(tenant, user=user)
    limit(office, f"tenant:{tenant}/day", 100)
    deferred = defer(reader, 13)["message"]
    rejected = reader.parse(office.pdf(21, "Too long"), **FAST)["message"]
    home = unescape(reader.call("GET", "/dashboard").raise_for_status().text)

    for message in (deferred, rejected):
        assert ("shared" in message, ASK_ADMINISTRATOR in message) == (not is_shown, not is_shown)
    assert ("shared" in quote(reader, 13)["files"][0]["reason"]) != is_shown
    assert ASK_ADMINISTRATOR in home


def test_a_customer_still_reads_what_remains_of_its_own_budget(office, caller):
    acme = caller("acme")
    limit(office, "tenant:acme/day", 5)
    acme.parse(office.pdf(2, "Acme"), **FAST)

    assert "3 of 5" in defer(acme, 4)["message"]
    assert "3 credits" in quote(acme, 4)["files"][0]["reason"]


def test_a_job_that_outlasts_an_increase_does_not_show_what_remains_of_it(office, caller):
    now, zone = office.world.now(), office.world.services.settings.budget_timezone
    limit(office, "global/day", 5)
    grant_extra(GLOBAL_DAY, 15_000, now + timedelta(hours=1), initiator="operator", now=now, zone=zone)

    assert not shows_remainder(defer(caller("acme"), 13)["message"])


@readers
def test_a_rejection_shows_what_remains_only_to_the_operator(simulator, tmp_path, tenant, user, is_shown):
    with (
        shared_office(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as office,
        user_of(office, user, tenant=tenant, is_private=False) as reader,
    ):
        content = office.pdf(13, "Rejected")
        job = reader.parse(content, **FAST)
        configuration = {"configuration": '{"tier": "fast", "version": "latest"}'}
        refusal = reader.api.post("/api/v2/parse/upload", files={"file": ("a.pdf", content)}, data=configuration)

    assert (job["reason"], refusal.status_code) == ("budget_exhausted", 402)
    assert (shows_remainder(job["message"]), shows_remainder(refusal.text)) == (is_shown, is_shown)
