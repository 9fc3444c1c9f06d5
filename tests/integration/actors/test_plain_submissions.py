"""Plain JSON submissions on a real RabbitMQ: redelivery, dead letters and their replay."""

import json
from threading import Event

import pytest

from actors.recovery.dead_letters import DeadLetterMonitor
from domain.job.states import JobState
from domain.wire.dead_letters import DEAD_SUBMISSION, MALFORMED_SUBMISSION
from domain.wire.messages import SUBMIT_EXCHANGE
from models.admin.dead_letters import open_dead_letters
from models.jobs.records import latest_job
from models.tables import Job
from tests.support.brokers import never, rabbit
from tests.support.database import state_of
from tests.support.dead_letters import dead_letter_queues
from tests.support.provider.simulator_control import make_pdf
from tests.support.waiting import until
from tests.support.world import world_of


@pytest.fixture
def world(simulator, tmp_path, fresh_amqp_url):
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, PARSEGATE_AMQP_URL=fresh_amqp_url) as made:
        yield made


@pytest.fixture
def queues(fresh_amqp_url):
    with dead_letter_queues(fresh_amqp_url) as made:
        yield made


@pytest.fixture
def consumer(fresh_amqp_url):
    broker = rabbit(fresh_amqp_url, never)
    made = broker.consume("submit", prefetch=10, timeout=20)
    yield made
    made.close()
    broker.close()


def submission(world, **fields):
    source = make_pdf(world.folder / "policy.pdf", ["One page."]).as_uri()
    return json.dumps({"document_id": "policy-1", "source": source, **fields}).encode()


def handle_next(world, consumer):
    message = until(lambda: next(consumer), what="a message arrives")
    world.run_actor(message.actor_name, message.kwargs)
    return message


def test_redelivered_submission_makes_one_job(world, queues, consumer):
    queues.channel.basic_publish(SUBMIT_EXCHANGE, "", submission(world))
    first = handle_next(world, consumer)
    first.requeue = True
    consumer.nack(first)
    assert handle_next(world, consumer).message_id == first.message_id
    (job,) = Job.select()
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs"]["COMPLETED"] == 1


def test_dead_submission_is_a_failed_job_until_it_is_replayed(world, queues, consumer, fresh_amqp_url):
    queues.add_dead_letter("submit", submission(world), "delivery_limit: too often")
    DeadLetterMonitor(world.services).scan(Event())
    (failed,) = Job.select()
    assert (failed.reason, failed.document.given_id) == (DEAD_SUBMISSION, "policy-1")
    with open_dead_letters(fresh_amqp_url) as letters:
        letters.replay(next(letters.take("submit")).letter)
    handle_next(world, consumer)
    assert world.run_until(latest_job(failed.document_id)).state == JobState.COMPLETED


def test_invalid_bodies_are_kept_and_reported_to_their_tenant(world, queues, consumer):
    invalid = [submission(world, tenant="acme", max_pages=2), b"[" + submission(world) + b"]", b'"text"', b"null"]
    for body in invalid:
        queues.channel.basic_publish(SUBMIT_EXCHANGE, "", body)
    until(lambda: next(consumer) is None and queues.count("submit.XQ") == len(invalid), what="all are dead letters")
    DeadLetterMonitor(world.services).scan(Event())
    assert [job.reason for job in Job.select()] == [MALFORMED_SUBMISSION] * len(invalid)
    assert "max_pages" in Job.get(Job.tenant == "acme").message
    assert sorted(queues.bodies("submit.XQ")) == sorted(invalid)
