"""Publishers in other languages, and the events that tell a publisher why its message was refused."""

import json
from threading import Event
from uuid import uuid4

import pika
import pytest

from actors import startup
from actors.broker import RabbitBroker
from actors.middleware.failures import FailureHandler
from actors.recovery import dead_letters
from actors.registry import declare_actors
from domain.errors import RequestConflict, StoreUnavailable
from domain.job.states import JobState
from domain.wire.messages import SUBMIT_EXCHANGE
from models.admin.dead_letters import open_dead_letters
from models.jobs.redo import create_retry
from models.storage.erasures import open_erasure
from models.tables import Delivery, Job
from tests.support.brokers import working
from tests.support.database import state_of
from tests.support.dead_letters import dead_letter_queues
from tests.support.provider.simulator_control import make_pdf
from tests.support.refusals import raises_reason
from tests.support.waiting import until
from tests.support.world import world_of

RECORDED = {
    "amqp091-go 1.5.0 with encoding/json": (
        '{"document_id":"letter-1","user_id":null,"source":"SOURCE","tier":null,"options":null,"tags":null,'
        '"metadata":null,"priority":null}',
        {"content_type": "application/json", "delivery_mode": 2},
    ),
    "amqp-client 5.0.0 with Jackson 2.14": (
        '{"document_id":"letter-2","user_id":null,"source":"SOURCE","filename":"Prüfbericht.pdf","tier":null,'
        '"options":null,"tags":null,"metadata":null,"priority":null,"split":null,"mode":null,"callback_url":null}',
        {"content_type": "text/plain", "delivery_mode": 2, "priority": 0},
    ),
}
"""The body and properties that each client sent, apart from the source."""


@pytest.fixture
def world(simulator, tmp_path, fresh_amqp_url):
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, PARSEGATE_AMQP_URL=fresh_amqp_url) as made:
        yield made


@pytest.fixture
def queues(world, fresh_amqp_url, monkeypatch):
    """The queues, with a worker that takes the submissions. No scheduler runs."""
    monkeypatch.setattr(startup, "build_context", lambda settings, broker, guard: world.services)
    broker = RabbitBroker(confirm_delivery=True, middleware=[FailureHandler(lambda: None)])
    boot = startup.Startup()
    declare_actors(broker, boot.context)
    boot.start(broker, world.services.settings)
    with dead_letter_queues(fresh_amqp_url) as made, working(broker):
        yield made
    broker.close()


def source(world, name="letter"):
    return make_pdf(world.folder / f"{name}.pdf", [f"One page of {name}."]).as_uri()


def publish(queues, **fields):
    queues.channel.basic_publish(SUBMIT_EXCHANGE, "", json.dumps(fields))


def completed_job(world):
    job = until(lambda: next((job for job in Job.select() if job.document.raw_sha256), None), what="a stored document")
    assert world.run_until(job).state == JobState.COMPLETED
    return job


def failure_events(world):
    return [json.loads(body) for kind, body in world.events if kind == "document.failed"]


@pytest.mark.parametrize(("body", "properties"), RECORDED.values(), ids=RECORDED)
def test_message_of_a_real_client_is_parsed(world, queues, body, properties):
    sent = body.replace("SOURCE", source(world)).encode()
    queues.channel.basic_publish(SUBMIT_EXCHANGE, "", sent, pika.BasicProperties(**properties))
    assert completed_job(world).document.given_id == json.loads(body)["document_id"]
    assert queues.count("submit.XQ") == 0


def test_worker_reports_a_malformed_message_with_the_id_of_its_dead_letter(world, queues, fresh_amqp_url):
    publish(queues, document_id="letter-1", source=source(world), **{"https://example.org/?unknown=field": 1})
    [event] = until(lambda: failure_events(world), what="an event")
    assert (event["data"]["document_id"], event["data"]["reason"]) == ("letter-1", "message_refused")
    with open_dead_letters(fresh_amqp_url) as letters:
        assert next(letters.take("submit")).letter.letter_id in event["data"]["message"]


def test_malformed_message_is_kept_if_its_first_dead_lettering_fails(queues, monkeypatch):
    dead_letter = RabbitBroker.dead_letter
    failures = [StoreUnavailable("RabbitMQ did not confirm the dead letter.")]

    def fail_once(*arguments):
        if failures:
            raise failures.pop()
        return dead_letter(*arguments)

    monkeypatch.setattr(RabbitBroker, "dead_letter", fail_once)
    publish(queues, document_id="letter-1", priority="high")
    until(lambda: queues.count("submit.XQ") == 1, 30, what="the dead letter")
    assert failures == []


def test_the_message_of_a_refused_submission_begins_with_the_cause(world, queues):
    publish(queues, document_id="letter-1")
    [event] = until(lambda: failure_events(world), what="an event")
    assert event["data"]["message"].startswith("source is required")


@pytest.mark.parametrize("document_id", ["letter-1", "11111111-2222-4333-8444-555555555555"])
@pytest.mark.parametrize(("changes", "reason"), [({}, "order_conflict"), ({"priority": "high"}, "message_refused")])
def test_refusal_for_a_taken_id_shares_no_id_with_the_first_job(world, queues, document_id, changes, reason):
    publish(queues, document_id=document_id, source=source(world))
    first = completed_job(world)
    for _ in range(2):
        publish(queues, document_id=document_id, source=source(world, "other"), **changes)
    until(lambda: failure_events(world) and queues.count("submit.XQ") == 2, what="an event and both dead letters")
    dead_letters.DeadLetterMonitor(world.services).scan(Event())

    [event] = failure_events(world)
    data = event["data"]
    assert data["reason"] == reason
    assert document_id in data["message"]
    ids = {event["subject"], data["job_id"], data["document_id"], data["correlation_id"]}
    assert ids.isdisjoint({document_id, str(first.job_id), str(first.document_id), str(first.correlation_id)})
    assert Job.get_by_id(first.job_id).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1
    with raises_reason(RequestConflict, "nothing_to_retry"):
        create_retry(Job.get(Job.reason == reason), initiator="test", token=None, now=world.now(), due_at=world.now())


def test_message_for_a_deleted_id_is_reported_and_leaves_no_dead_letter(world, queues):
    publish(queues, document_id="letter-1", source=source(world))
    job = completed_job(world)
    open_erasure(job.document_id, initiator="test", why="asked", now=world.now(), instance="test", exchange=True)
    publish(queues, document_id="letter-1", source=source(world, "other"))
    [event] = until(lambda: failure_events(world), what="an event")
    assert event["data"]["reason"] == "order_conflict"
    assert queues.count("submit.XQ") == 0


def test_conflict_is_reported_to_its_own_sender(world, queues):
    document_id, callback_url = str(uuid4()), "https://example.org/hook"
    publish(queues, document_id=document_id, source=source(world), tenant="acme")
    first = completed_job(world)
    own = {"tenant": "globex", "correlation_id": str(uuid4()), "metadata": {"order": "7"}}
    publish(queues, document_id=document_id, source=source(world, "other"), callback_url=callback_url, **own)
    [event] = until(lambda: failure_events(world), what="an event")
    assert event["data"].items() >= own.items()
    assert str(first.job_id) not in json.dumps(event)
    assert Delivery.select().where(Delivery.target == callback_url).count() == 1


def test_scheduler_reports_a_conflict_that_the_worker_could_not(world, queues, monkeypatch):
    publish(queues, document_id="letter-1", source=source(world))
    completed_job(world)
    tried = Event()

    def database_is_down(context, letter):
        tried.set()
        raise StoreUnavailable("the database is unavailable")

    with monkeypatch.context() as outage:
        outage.setattr(dead_letters, "fail_dead_submission", database_is_down)
        publish(queues, document_id="letter-1", source=source(world, "other"))
        until(tried.is_set, what="the worker tries to report it")
    dead_letters.DeadLetterMonitor(world.services).scan(Event())
    assert [event["data"]["reason"] for event in failure_events(world)] == ["order_conflict"]
