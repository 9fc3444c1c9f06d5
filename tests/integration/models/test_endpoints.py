"""Webhook endpoints that fail for days are disabled and reported, and can be enabled again."""

import json
from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from actors.notify import notify
from actors.scheduler.loop import sweep
from actors.scheduler.retention import apply_retention
from domain.errors import NotFound
from domain.job.states import JobState
from domain.reach import Reach
from domain.wire.events import EventType
from gateway.dependencies import host_now
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.admin.tokens import TokenScope
from models.db.database import database
from models.jobs.cancel import cancel_job
from models.migrations import steps
from models.outbox import deliveries, endpoints
from models.outbox.backlog import count_backlog
from models.outbox.job_webhooks import TARGET, Webhook, add_webhooks, urls_of
from models.service_tables import Endpoint
from models.tables import Delivery, Job
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support.database import KINDS, state_of
from tests.support.decoy import SECOND_LOOPBACK, decoy_server
from tests.support.gateway_harness import RecordingPublisher, running_gateway
from tests.support.provider.simulator_control import Receiver
from tests.support.races import overtaken
from tests.support.world import World, world_of

pytest_plugins = ["tests.support.provider.simulator_fixtures"]
ALWAYS_503 = [503] * 200


@pytest.fixture(scope="module")
def simulator() -> Iterator[RunningSimulator]:
    running = serve(SimulatorSettings(), "127.0.0.1", 0)
    yield running
    running.stop()


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with (
        state_of(request.param, tmp_path),
        world_of(simulator, tmp_path, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as built,
    ):
        yield built


def create_delivery(world: World, receiver: Receiver, tenant: str = "t") -> Delivery:
    """Create a delivery to the receiver by submitting and cancelling a job."""
    path = world.folder / f"{uuid4()}.pdf"
    path.write_bytes(sample_path(SAMPLES[0]).read_bytes())
    job = world.submit_file(path, callback_url=receiver.url, tenant=tenant)
    cancel_job(job.job_id, initiator="me", now=world.now(), instance="test-instance", exchange=True)
    found: Delivery = Delivery.get(Delivery.job == job.job_id, Delivery.target == receiver.url)
    return found


def pass_hours(world: World, hours: int) -> None:
    for _ in range(hours):
        world.ahead += timedelta(hours=1)
        sweep(world.services)
        world.drain()


def row_of(receiver: Receiver) -> Endpoint | None:
    return Endpoint.get_or_none(Endpoint.url == receiver.url)


def reload(delivery: Delivery) -> Delivery:
    found: Delivery = Delivery.get_by_id(delivery.delivery_id)
    return found


def test_endpoint_failing_for_three_days_is_disabled_and_reported_once(world: World, receiver: Receiver) -> None:
    receiver.statuses[:] = ALWAYS_503
    first = create_delivery(world, receiver)
    pass_hours(world, 71)
    row = row_of(receiver)
    assert row is not None
    assert (row.tenant, row.disabled_at, "503" in row.last_error) == ("t", None, True)
    assert reload(first).due_at is not None, "not three days yet"
    pass_hours(world, 12)
    row = row_of(receiver)
    assert row is not None
    assert row.disabled_at is not None
    assert row.failures >= endpoints.DISABLE_FAILURES
    assert reload(first).given_up_at is not None
    posted = len(receiver.received)
    later = create_delivery(world, receiver)
    pass_hours(world, 2)
    assert len(receiver.received) == posted, "nothing is posted to it"
    since = Endpoint.get().failing_since.astimezone(world.services.settings.budget_timezone)
    assert f"{since:%Y-%m-%d %H:%M}" in str(reload(later).last_error)
    (event,) = [json.loads(body) for key, body in world.events if key == EventType.ENDPOINT_DISABLED]
    assert (event["data"]["url"], event["data"]["tenant"]) == (receiver.url, "t")


def test_one_success_clears_the_failure_record(world: World, receiver: Receiver) -> None:
    receiver.statuses[:] = [500, 500, 500]
    delivery = create_delivery(world, receiver)
    pass_hours(world, 1)
    assert row_of(receiver) is not None
    pass_hours(world, 12)
    assert reload(delivery).delivered_at is not None
    assert row_of(receiver) is None


def test_disabled_endpoint_is_retained_for_at_least_a_month(world: World, receiver: Receiver) -> None:
    receiver.statuses[:] = ALWAYS_503
    create_delivery(world, receiver)
    pass_hours(world, 84)
    settings = world.services.settings.model_copy(update={"retention_days": 1})
    world.services = replace(world.services, settings=settings)
    world.ahead += timedelta(days=26)
    apply_retention(world.services)
    assert row_of(receiver) is not None, "it was disabled less than 30 days ago, though its event is long gone"
    world.ahead += timedelta(days=5)
    apply_retention(world.services)
    assert row_of(receiver) is None


def test_disabling_an_endpoint_does_not_affect_another_tenant_with_the_same_url(
    world: World, receiver: Receiver
) -> None:
    receiver.statuses[:] = ALWAYS_503
    create_delivery(world, receiver)
    pass_hours(world, 84)
    receiver.statuses.clear()
    other = create_delivery(world, receiver, tenant="u")
    pass_hours(world, 1)
    assert reload(other).delivered_at is not None
    assert Endpoint.select().where(Endpoint.tenant == "t", Endpoint.disabled_at.is_null(False)).count() == 1


def test_blocked_address_does_not_count_as_an_endpoint_failure(world: World, receiver: Receiver) -> None:
    delivery = create_delivery(world, receiver)
    with decoy_server(SECOND_LOOPBACK) as decoy:
        Delivery.update(target=decoy.url).where(Delivery.delivery_id == delivery.delivery_id).execute()
        notify(world.services, delivery.delivery_id)
    assert reload(delivery).given_up_at is not None, "an address that is refused"
    assert Endpoint.select().count() == 0


def test_successful_redelivery_enables_the_endpoint(world: World, receiver: Receiver) -> None:
    receiver.statuses[:] = ALWAYS_503
    delivery = create_delivery(world, receiver)
    pass_hours(world, 84)
    assert reload(delivery).given_up_at is not None
    first = receiver.received[0]
    receiver.statuses.clear()
    assert deliveries.resend(delivery.delivery_id, initiator="me", now=world.now(), due_at=world.now())
    pass_hours(world, 1)
    last = receiver.received[-1]
    assert (last.headers["webhook-id"], last.body) == (first.headers["webhook-id"], first.body)
    assert reload(delivery).delivered_at is not None
    assert row_of(receiver) is None


def test_redelivery_to_a_disabled_endpoint_is_tried_once(world: World, receiver: Receiver) -> None:
    receiver.statuses[:] = ALWAYS_503
    delivery = create_delivery(world, receiver)
    pass_hours(world, 84)
    posted = len(receiver.received)
    deliveries.resend(delivery.delivery_id, initiator="me", now=world.now(), due_at=world.now())
    pass_hours(world, 30)
    assert len(receiver.received) == posted + 1
    assert reload(delivery).given_up_at is not None


def test_enabled_endpoint_receives_events_again(world: World, receiver: Receiver) -> None:
    receiver.statuses[:] = ALWAYS_503
    create_delivery(world, receiver)
    pass_hours(world, 84)
    row = row_of(receiver)
    assert row is not None
    with pytest.raises(NotFound):
        endpoints.enable(row.endpoint_id, Reach("u"), initiator="me", now=world.now())
    assert endpoints.enable(row.endpoint_id, Reach("t"), initiator="me", now=world.now()).url == receiver.url
    receiver.statuses.clear()
    later = create_delivery(world, receiver)
    pass_hours(world, 1)
    assert reload(later).delivered_at is not None


def test_delivery_and_endpoint_routes_are_scoped_to_the_tenant(
    world: World, receiver: Receiver, tmp_path: Path
) -> None:
    receiver.statuses[:] = ALWAYS_503
    delivery = create_delivery(world, receiver)
    pass_hours(world, 84)
    publisher = RecordingPublisher()
    with running_gateway(tmp_path / "gateway", publisher=lambda pool: publisher) as gateway:
        body: dict[str, Any] = gateway.client(TokenScope.READ, "t").get("/v1/deliveries?state=given_up").json()
        (one,) = body["items"]
        assert (one["delivery_id"], one["state"], one["url"]) == (
            str(delivery.delivery_id),
            "given_up",
            receiver.url,
        )
        assert gateway.http.get(f"/v1/deliveries?job_id={uuid4()}").json()["items"] == []
        assert gateway.http.get("/v1/deliveries?state=lost").status_code == 400
        path = f"/v1/deliveries/{delivery.delivery_id}/redeliver"
        assert gateway.http.post(path).status_code == 403
        for tenant in ("u", "default"):
            client = gateway.client(TokenScope.SUBMIT, tenant)
            assert client.get("/v1/deliveries").json()["items"] == []
            assert client.get("/v1/endpoints").json()["items"] == []
            assert client.post(path).status_code == 404
        again = gateway.client(TokenScope.SUBMIT, "t").post(path)
        assert (again.status_code, again.json()["state"]) == (202, "open")
        assert publisher.enqueued[-1].kwargs == {"delivery_id": str(delivery.delivery_id)}
        twice = gateway.http.post(path)
        assert (twice.status_code, twice.json()["type"]) == (409, "/problems/sent_just_now")
        deliveries.mark_delivered(delivery.delivery_id, host_now())
        assert gateway.http.post(path).status_code == 409, "not a minute ago"
        (found,) = gateway.http.get("/v1/endpoints").json()["items"]
        assert (found["url"], found["disabled_at"] is None) == (receiver.url, False)
        enable = f"/v1/endpoints/{found['endpoint_id']}/enable"
        assert gateway.client(TokenScope.SUBMIT, "u").post(enable).status_code == 404
        assert gateway.client(TokenScope.SUBMIT, "t").post(enable).json()["url"] == receiver.url
        Delivery.update(body="").execute()
        Job.update(state=JobState.CANCELLED).execute()
        gone = gateway.http.post(path)
        assert (gone.status_code, gone.json()["type"]) == (409, "/problems/body_gone")


def test_admin_sees_deliveries_and_endpoints_of_all_tenants(world: World, receiver: Receiver, tmp_path: Path) -> None:
    receiver.statuses[:] = ALWAYS_503
    for tenant in ("t", "u"):
        create_delivery(world, receiver, tenant)
    pass_hours(world, 1)
    with running_gateway(tmp_path / "gateway") as gateway:
        http = gateway.client(TokenScope.ADMIN)
        assert len(http.get("/v1/deliveries").json()["items"]) == 2
        assert {one["tenant"] for one in http.get("/v1/endpoints").json()["items"]} == {"t", "u"}


def failing_delivery(world, receiver, tenant="t"):
    """Create a delivery that has just failed, and whose next try is an hour away."""
    delivery = create_delivery(world, receiver, tenant)
    receiver.statuses[:] = [503]
    notify(world.services, delivery.delivery_id)
    deliveries.postpone(delivery.delivery_id, world.now() + timedelta(hours=1))
    return delivery


def pass_seconds(world, seconds):
    world.ahead += timedelta(seconds=seconds)
    sweep(world.services)
    world.drain()


def test_first_success_releases_the_receivers_backlog_a_minute_after_each_failure(world, receiver):
    old = failing_delivery(world, receiver)
    of_other_tenant = failing_delivery(world, receiver, "u")
    to_other_url = failing_delivery(world, receiver)
    Delivery.update(target=f"{receiver.url}/other").where(Delivery.delivery_id == to_other_url.delivery_id).execute()
    pass_seconds(world, 600)
    recent = failing_delivery(world, receiver)

    notify(world.services, create_delivery(world, receiver).delivery_id)
    pass_seconds(world, 1)
    assert reload(old).delivered_at is not None
    assert (reload(recent).tries, count_backlog(Reach("t"))) == (1, 2)
    pass_seconds(world, 60)
    assert reload(recent).delivered_at is not None
    assert (reload(of_other_tenant).tries, reload(to_other_url).tries) == (1, 1)


@pytest.mark.both_databases
def test_a_failure_during_the_release_does_not_deadlock_with_it(world, receiver):
    delivery = failing_delivery(world, receiver)
    endpoint = row_of(receiver)
    receiver.statuses[:] = [503]

    overtaken(
        late=lambda: notify(world.services, delivery.delivery_id),
        change=lambda: endpoints.record_failure("t", receiver.url, "locks the endpoint", world.now()),
        then=lambda: endpoints.record_recovery(endpoint, uuid4(), world.now()),
    )

    assert (reload(delivery).tries, row_of(receiver).failures) == (2, 1)


@pytest.mark.both_databases
def test_the_migration_lets_a_backlog_of_an_earlier_release_be_released(world, receiver):
    failing = failing_delivery(world, receiver)
    given_up = failing_delivery(world, receiver)
    deliveries.mark_failed(given_up.delivery_id, "503", now=world.now(), due_at=None)
    untried = create_delivery(world, receiver)
    database.execute_sql("UPDATE delivery SET release_at = NULL")

    (migration,) = (text for _, name, text in steps() if name == "delivery_backlog")
    database.execute_sql(migration[migration.index("UPDATE") :])

    notify(world.services, untried.delivery_id)
    pass_seconds(world, 1)
    assert [reload(one).delivered_at is not None for one in (untried, failing, given_up)] == [True, True, False]


def test_release_finds_the_deliveries_of_a_llamacloud_webhook(world, receiver):
    job = failing_delivery(world, receiver).job
    add_webhooks(job, [Webhook(url, None, "json", "") for url in (receiver.url, f"{receiver.url}/other")], world.now())
    later = world.now() + timedelta(hours=1)
    hooks = list(Delivery.select().where(Delivery.target.startswith(TARGET)))
    for hook in hooks:
        deliveries.mark_failed(hook.delivery_id, "503", now=world.now(), due_at=later)

    endpoints.enable(row_of(receiver).endpoint_id, Reach("t"), initiator="me", now=world.now())

    urls = urls_of([hook.target for hook in hooks])
    assert [urls[hook.target] for hook in hooks if reload(hook).due_at < later] == [receiver.url]


def test_event_that_is_always_refused_is_not_sent_with_every_success(world, receiver):
    refused = failing_delivery(world, receiver)
    Delivery.update(tries=20).where(Delivery.delivery_id == refused.delivery_id).execute()
    for _ in range(10):
        receiver.statuses.clear()
        notify(world.services, create_delivery(world, receiver).delivery_id)
        receiver.statuses[:] = ALWAYS_503
        pass_seconds(world, 10)
    assert (reload(refused).tries, reload(refused).retried_at) == (21, None)


def test_failing_delivery_to_a_disabled_endpoint_can_be_sent_now(world, receiver):
    delivery = failing_delivery(world, receiver)
    Endpoint.update(disabled_at=world.now()).execute()
    assert deliveries.resend(delivery.delivery_id, initiator="me", now=world.now(), due_at=world.now())
    pass_seconds(world, 1)
    assert (reload(delivery).delivered_at is not None, row_of(receiver)) == (True, None)


def test_failing_deliveries_are_listed_and_sent_now(world, receiver, tmp_path):
    first, second = (failing_delivery(world, receiver) for _ in range(2))
    of_other_tenant = failing_delivery(world, receiver, "u")
    untried = create_delivery(world, receiver)
    with running_gateway(tmp_path / "gateway", clock=world.now) as gateway:
        http = gateway.client(TokenScope.SUBMIT, "t")

        def listed(state):
            return http.get("/v1/deliveries", params={"state": state}).json()["items"]

        assert [len(listed(state)) for state in ("open", "failing", "failed", "given_up")] == [3, 2, 2, 0]
        newest = listed("failing")[0]
        assert (newest["state"], newest["failing"], newest["tenant"]) == ("open", True, "t")
        assert newest["filename"] == second.job.document.filename
        sent = [http.post(f"/v1/deliveries/{one.delivery_id}/redeliver") for one in (first, first, untried)]
        assert [response.status_code for response in sent] == [202, 409, 409]
        assert http.post("/v1/deliveries/redeliver?state=given_up").status_code == 400
        assert http.post("/v1/deliveries/redeliver").json() == {"queued": 1, "skipped": 1}
        assert len(listed("failing")) == 2, "until they are delivered"
        pass_seconds(world, 61)
        assert listed("failed") == []
        assert gateway.client(TokenScope.READ, "u").post("/v1/deliveries/redeliver").status_code == 403
    assert reload(of_other_tenant).tries == 1


@pytest.mark.parametrize("way", ["enable", "redeliver"])
def test_a_disabled_endpoint_gets_the_events_that_it_missed_once_it_works(world, receiver, way):
    earlier = create_delivery(world, receiver)
    deliveries.mark_failed(earlier.delivery_id, "400", now=world.now() - timedelta(days=1), due_at=None)
    missed = [failing_delivery(world, receiver)]
    Endpoint.update(disabled_at=world.now()).execute()
    missed.append(create_delivery(world, receiver))
    erased = create_delivery(world, receiver)
    of_other_tenant = create_delivery(world, receiver, "u")
    deliveries.mark_failed(of_other_tenant.delivery_id, "400", now=world.now(), due_at=None)
    pass_seconds(world, 5 * 24 * 3600)
    Delivery.update(body="").where(Delivery.delivery_id == erased.delivery_id).execute()
    assert count_backlog(Reach("t")) == 0

    if way == "enable":
        endpoints.enable(row_of(receiver).endpoint_id, Reach("t"), initiator="me", now=world.now())
    else:
        deliveries.resend(missed[0].delivery_id, initiator="me", now=world.now(), due_at=world.now())
        notify(world.services, missed[0].delivery_id)
    receiver.statuses[:] = [503, 503]
    pass_seconds(world, 1)
    assert count_backlog(Reach("t")) == (2 if way == "enable" else 1)
    receiver.statuses.clear()
    pass_seconds(world, 600)

    assert [reload(one).delivered_at is not None for one in missed] == [True, True]
    assert [reload(one).given_up_at is not None for one in (earlier, erased, of_other_tenant)] == [True] * 3


def test_a_missed_event_can_still_be_redelivered_by_id_right_after_enabling(world, receiver):
    delivery = failing_delivery(world, receiver)
    deliveries.mark_failed(delivery.delivery_id, "503", now=world.now(), due_at=None)
    Endpoint.update(disabled_at=world.now()).execute()
    endpoints.enable(row_of(receiver).endpoint_id, Reach("t"), initiator="me", now=world.now())
    assert deliveries.resend(delivery.delivery_id, initiator="me", now=world.now(), due_at=world.now())


def test_a_given_up_event_stays_so_if_its_endpoint_was_never_disabled(world, receiver):
    refused = failing_delivery(world, receiver)
    deliveries.mark_failed(refused.delivery_id, "400", now=world.now(), due_at=None)
    notify(world.services, create_delivery(world, receiver).delivery_id)
    assert (row_of(receiver), reload(refused).due_at) == (None, None)
