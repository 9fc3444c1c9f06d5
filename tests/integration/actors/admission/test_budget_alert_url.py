"""Budget alerts as signed callbacks to `PARSEGATE_BUDGET_ALERT_URL`, with and without an events exchange."""

import json
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from actors.admission.budget_alerts import report_thresholds
from actors.scheduler.loop import sweep
from domain.errors import BadSetting, RequestRejected
from domain.job.states import JobState
from domain.money.budgets import parse_budget_key
from domain.settings import read_settings
from domain.wire.events import EventType
from models.admin.tokens import TokenScope
from models.db.database import database
from parsegate.cli import cli
from parsegate.doctor.checks import check_alert_url, run_checks
from parsegate_client import InvalidSignature, verify_callback
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import running_gateway
from tests.support.money import limit
from tests.support.provider.simulator_fixtures import receiver
from tests.support.small_budget import TEN, submit
from tests.support.world import SECRET_KEY, world_of

__all__ = ["receiver"]


@contextmanager
def alerting(simulator, folder, url, kind="sqlite"):
    """SQLite stands for an embedded installation, which has no events exchange."""
    settings = {
        "PARSEGATE_DAILY_BUDGET_USD": TEN,
        "PARSEGATE_BUDGET_ALERT_URL": url,
        "PARSEGATE_PRIVATE_HOSTS": "127.0.0.1",
    }
    with state_of(kind, folder), world_of(simulator, folder, **settings) as world:
        if kind == "sqlite":
            world.services = replace(world.services, emit=None)
        yield world


def deliver(world):
    report_thresholds(world.services)
    sweep(world.services)
    world.drain()


def secret(*arguments):
    runner = CliRunner(env={"PARSEGATE_SECRET_KEY": SECRET_KEY})
    return json.loads(runner.invoke(cli, ["secrets", "callback", "--json", *arguments]).stdout)["secret"]


def verified(receiver, key):
    return [verify_callback(one.body, one.headers, key, tolerance=3600) for one in receiver.received]


@pytest.mark.parametrize("kind", KINDS)
def test_alerts_arrive_once_and_signed_with_their_own_secret(simulator, tmp_path, receiver, kind):
    with alerting(simulator, tmp_path, f"{receiver.url}/alerts/", kind) as world:
        world.run_until(submit(world, 5))
        world.run_until(submit(world, 6), JobState.DEFERRED)
        deliver(world)
        deliver(world)
        events = verified(receiver, secret("--alerts"))
        assert sorted(event.type for event in events) == [EventType.EXHAUSTED, EventType.THRESHOLD]
        assert {event.data["budget"] for event in events} == {"global/day"}
        on_exchange = {json.loads(body)["id"] for name, body in world.events if name.startswith("budget.")}
        assert on_exchange == (set() if kind == "sqlite" else {event.id for event in events})
    with pytest.raises(InvalidSignature):
        verified(receiver, secret())


def test_an_alert_has_a_text_for_a_chat_in_which_a_name_stays_text(simulator, tmp_path, receiver):
    tenant = "<!channel> `*a&b*"
    with alerting(simulator, tmp_path, receiver.url) as world:
        limit(parse_budget_key("each-tenant"), 4)
        world.run_until(submit(world, 3, tenant=tenant, tier="fast"))
        world.run_until(submit(world, 2, tenant=tenant, tier="fast"), JobState.DEFERRED)
        deliver(world)
    texts = {event["type"]: event["text"] for event in (json.loads(one.body) for one in receiver.received)}
    assert all("tenant `&lt;!channel&gt; '*a&amp;b*` has" in text for text in texts.values())
    assert "50%" in texts[EventType.THRESHOLD]
    assert "$0.00125 of $0.005 left" in texts[EventType.EXHAUSTED]


def test_failed_alert_is_retried_and_only_admins_see_it(simulator, tmp_path, receiver):
    receiver.statuses = [503]
    with alerting(simulator, tmp_path, receiver.url) as world, running_gateway(tmp_path / "store") as gateway:
        world.run_until(submit(world, 5))
        deliver(world)
        for path in ("/v1/deliveries", "/v1/endpoints"):
            assert gateway.client(TokenScope.SUBMIT).get(path).json()["items"] == []
            assert len(gateway.client(TokenScope.ADMIN).get(path).json()["items"]) == 1
        world.ahead += timedelta(minutes=5)
        deliver(world)
        first, second = verified(receiver, secret("--alerts"))
        assert first.id == second.id
        assert [one["state"] for one in gateway.http.get("/v1/deliveries").json()["items"]] == ["delivered"]


def test_provider_account_without_credits_is_an_alert_too(simulator, tmp_path, receiver):
    with alerting(simulator, tmp_path, receiver.url) as world:
        world.faults(payment_required=1)
        world.run_until(submit(world, 1), JobState.DEFERRED)
        deliver(world)
    assert [event.data["budget"] for event in verified(receiver, secret("--alerts"))] == ["account"]
    assert "no credits" in json.loads(receiver.received[0].body)["text"]


def test_invalid_url_is_refused_without_being_shown():
    with pytest.raises(BadSetting, match="PARSEGATE_BUDGET_ALERT_URL") as refused:
        read_settings({"PARSEGATE_BUDGET_ALERT_URL": "ops.example/hush"}, None)
    assert "hush" not in str(refused.value)


@pytest.mark.parametrize(("private_hosts", "is_ok"), [("", False), ("127.0.0.1", True)])
def test_doctor_reports_a_url_that_would_be_refused(private_hosts, is_ok):
    variables = {"PARSEGATE_BUDGET_ALERT_URL": "http://127.0.0.1/hush", "PARSEGATE_PRIVATE_HOSTS": private_hosts}
    (finding,) = check_alert_url(read_settings(variables, None))
    assert finding.ok is is_ok
    assert "hush" not in finding.message


def alert_finding(folder, url):
    variables = {
        "PARSEGATE_DATA_DIR": str(folder),
        "PARSEGATE_DATABASE_URL": f"sqlite:///{database.database}",
        "PARSEGATE_BUDGET_ALERT_URL": url,
        "PARSEGATE_PRIVATE_HOSTS": "127.0.0.1",
    }
    return next(one for one in run_checks(read_settings(variables, None), []) if one.name == "budget alerts")


def test_doctor_warns_while_the_receiver_refuses_alerts(simulator, tmp_path, receiver):
    receiver.statuses = [403]
    url = f"{receiver.url}/hush?key=hush"
    with alerting(simulator, tmp_path, url) as world:
        world.run_until(submit(world, 5))
        deliver(world)
        finding = alert_finding(tmp_path, url)
        assert (finding.ok, finding.is_warning) == (True, True)
        assert "hush" not in repr(finding)

        world.ahead += timedelta(minutes=5)
        deliver(world)
        assert not alert_finding(tmp_path, url).is_warning


def test_doctor_warns_of_a_blocked_alert_until_the_url_is_changed(simulator, tmp_path, receiver, monkeypatch):
    monkeypatch.setattr("actors.notify._post", Mock(side_effect=RequestRejected("The address is private.")))
    url = f"{receiver.url}/alerts"
    with alerting(simulator, tmp_path, url) as world:
        world.run_until(submit(world, 5))
        deliver(world)
        assert alert_finding(tmp_path, url).is_warning
        assert not alert_finding(tmp_path, f"{url}/new").is_warning
