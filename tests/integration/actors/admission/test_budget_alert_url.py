"""Budget alerts as signed callbacks to `PARSEGATE_BUDGET_ALERT_URL`, with and without an events exchange."""

import json
import socketserver
import threading
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from actors.admission.budget_alerts import report_thresholds
from actors.scheduler.loop import sweep
from domain.errors import BadSetting, RequestRejected
from domain.job.states import JobState
from domain.money.budgets import parse_budget_key
from domain.settings import read_settings
from domain.wire.events import EventType
from models.admin.audit_log import ChangeKind, list_changes, record_change
from models.admin.tokens import TokenScope
from models.db.database import database, transaction
from models.migrations import _apply, steps
from models.outbox import deliveries, endpoints
from models.outbox.receivers import OPERATOR_TENANT
from models.outbox.service_events import ServiceEvents
from models.service_tables import Endpoint
from models.tables import Delivery
from parsegate.cli import cli
from parsegate.doctor.checks import check_alert_url, run_checks
from parsegate_client import InvalidSignature, verify_callback
from tests.browser.day import NOON, delivery
from tests.support.dashboard import dashboard_page
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import running_gateway
from tests.support.money import create_job, limit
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


@pytest.mark.parametrize(
    ("statuses", "types", "is_delivered"),
    [
        ([], ["cloudevents+json"], True),
        ([400], ["cloudevents+json", "json"], True),
        ([415], ["cloudevents+json", "json"], True),
        ([400, 400], ["cloudevents+json", "json"], False),
        ([403], ["cloudevents+json"], False),
    ],
)
def test_a_refused_alert_is_sent_once_more_as_plain_json(simulator, tmp_path, receiver, statuses, types, is_delivered):
    receiver.statuses = list(statuses)
    with alerting(simulator, tmp_path, receiver.url) as world:
        world.run_until(submit(world, 5))
        deliver(world)
        alert = Delivery.get(Delivery.tenant == OPERATOR_TENANT)
        assert (alert.delivered_at is not None, alert.tries, Endpoint.select().count()) == (
            is_delivered,
            1,
            int(not is_delivered),
        )
    assert [one.headers["content-type"].removeprefix("application/") for one in receiver.received] == types
    assert len({event.id for event in verified(receiver, secret("--alerts"))}) == 1


def test_a_tenants_callback_is_not_sent_again_as_plain_json(simulator, tmp_path, receiver):
    receiver.statuses = [415]
    with alerting(simulator, tmp_path, receiver.url) as world:
        world.run_until(submit(world, 1, callback_url=receiver.url))
        deliver(world)
    assert [one.headers["content-type"] for one in receiver.received] == ["application/cloudevents+json"]


class Echo(socketserver.StreamRequestHandler):
    """Answers with the request, which is no valid response."""

    def handle(self):
        self.wfile.write(self.request.recv(65536))
        self.rfile.read()


@pytest.fixture
def echo_url():
    with socketserver.TCPServer(("127.0.0.1", 0), Echo) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"http://127.0.0.1:{server.server_address[1]}"
        server.shutdown()
        thread.join()


def test_only_the_host_of_an_alert_url_is_shown_also_without_the_setting(simulator, tmp_path, echo_url):
    with alerting(simulator, tmp_path, f"{echo_url}/services/hush") as world, capture_logs() as logs:
        world.run_until(submit(world, 5))
        deliver(world)
        Endpoint.update(failures=endpoints.DISABLE_FAILURES, failing_since=NOON - timedelta(days=999)).execute()
        world.services = replace(world.services, emit=Mock())
        world.ahead += timedelta(minutes=5)
        deliver(world)
        with running_gateway(tmp_path / "store") as gateway:
            admin = gateway.client(TokenScope.ADMIN)
            shown = [admin.get(path).text for path in ("/v1/deliveries", "/v1/endpoints")]
            shown.append(dashboard_page(gateway, "deliveries"))
            shown.append(admin.post(f"/v1/endpoints/{Endpoint.get().endpoint_id}/enable").text)
            alert = Delivery.get(Delivery.tenant == OPERATOR_TENANT)
            shown.append(admin.post(f"/v1/deliveries/{alert.delivery_id}/redeliver").text)
            shown.append(admin.get("/v1/audit").text)
        shown += [repr(logs), Delivery.get(Delivery.event_type == EventType.ENDPOINT_DISABLED).body]
    assert [(f"{echo_url}/..." in text, "hush" in text) for text in shown] == [(True, False)] * 8


@pytest.mark.both_databases
@pytest.mark.parametrize("kind", KINDS)
def test_the_migration_hides_the_alert_urls_that_an_earlier_release_stored(kind, tmp_path, monkeypatch):
    monkeypatch.setattr("models.outbox.service_events.shown_url", lambda tenant, url: url)
    alert_url, forgotten_url = "https://chat.example/hush", "https://old.example/hush"
    tenants_url = "https://app.example/hooks"
    error = "The endpoint did not respond: illegal status line: POST /hush"
    with state_of(kind, tmp_path):
        delivery(create_job(NOON), f"{tenants_url}?key=1")
        for url in (alert_url, forgotten_url, f"{tenants_url}?...", "deleted"):
            record_change(ChangeKind.ENDPOINT_ENABLED, url, initiator="admin", now=NOON)
        [alert_id] = deliveries.add_deliveries(deliveries.EventSubject(OPERATOR_TENANT), "t", {alert_url: "{}"}, NOON)
        deliveries.mark_failed(alert_id, error, now=NOON, due_at=NOON)
        with transaction():
            endpoints.record_failure(OPERATOR_TENANT, alert_url, error, NOON)
            endpoints.record_failure("acme", tenants_url, "HTTP 503", NOON)
            for endpoint in Endpoint.select():
                ServiceEvents("instance", exchange=True).endpoint_disabled(endpoint, NOON)

            [sql] = [sql for _, name, sql in steps() if name == "alert_urls"]
            _apply(9999, "alert_urls", sql)

        hosts = ["https://chat.example/...", "https://old.example/..."]
        assert [change.subject for change in reversed(list_changes(9))] == [*hosts, f"{tenants_url}?...", "deleted"]
        bodies = [row.body for row in Delivery.select().where(Delivery.target == deliveries.EVENTS)]
        assert {json.loads(body)["data"]["url"] for body in bodies} == {hosts[0], tenants_url}
        errors = [row.last_error for row in (*Delivery.select(), *Endpoint.select())]
        assert "hush" not in repr([bodies, errors])
        assert Delivery.get_by_id(alert_id).target == alert_url
