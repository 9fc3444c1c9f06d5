"""A step goes straight on to the next one, and falls back on a message whenever it cannot."""

from dataclasses import replace
from functools import partial
from uuid import uuid4

import pika
import pytest
from dramatiq.middleware import Middleware, SkipMessage

from actors.broker import DeliveredMessage, EmbeddedBroker, RabbitBroker, to_dramatiq_message
from actors.middleware.direct_steps import MAX_DIRECT_S, DirectSteps
from actors.middleware.failures import FailureHandler
from actors.middleware.rate_limit import RateLimit
from actors.permits import limited_call
from actors.recovery.poison import record_crash
from actors.registry import declare_actors
from actors.transitions import current_handoff
from domain.errors import StoreUnavailable
from domain.job.states import JobState
from domain.ratelimit.policy import EndpointGroup
from domain.wire.dead_letters import REASON_HEADER
from domain.wire.messages import Message, validate_message
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from models.db.rows import columns_of
from models.jobs import records
from models.jobs.snapshot import get_snapshot
from models.ratelimit.limiter import Scheduled
from models.tables import Job
from tests.support.database import state_of
from tests.support.world import KEY, world_of


class Killed(BaseException):
    """The worker's process ends."""


class Thread:
    """A worker thread with the real middleware. Messages that it sends go to `world.queue`."""

    def __init__(self, world, broker):
        client = LlamaParseClient(world.services.settings.base_url, KEY)
        self.provider = LlamaParseProvider(client, gate=partial(limited_call, key_id=client.key_id))
        self.context = replace(world.services, provider=self.provider)
        self.world, self.broker, self.now_s, self.slept = world, broker, 0.0, []
        self.direct_steps = DirectSteps(lambda: self.context, lambda: self.now_s)
        broker.add_middleware(self.direct_steps)
        broker.add_middleware(FailureHandler(lambda: None, partial(record_crash, self.context), pause=lambda _: True))
        broker.add_middleware(RateLimit(lambda: self.context, self.slept.append))
        declare_actors(broker, lambda: self.context)

    def handle(self, message, deliveries=0):
        converted = to_dramatiq_message(message, message.queue_name)
        delivered = DeliveredMessage(converted, None, 1, {"x-delivery-count": deliveries})
        try:
            self.broker.emit_before("process_message", delivered)
            self.broker.get_actor(message.actor_name)(**message.kwargs)
        except SkipMessage:
            self.broker.emit_after("skip_message", delivered)
        else:
            self.broker.emit_after("process_message", delivered)
        return delivered

    def sent(self):
        return [message.actor_name for message in self.world.queue]


@pytest.fixture
def world(simulator, tmp_path):
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path) as built:
        yield built


@pytest.fixture
def thread(world):
    built = Thread(world, EmbeddedBroker(middleware=[]))
    yield built
    built.provider.close()


@pytest.fixture
def submission(world):
    path = world.folder / "note.txt"
    path.write_text(f"Note {uuid4()}")
    return Message("submit_document", {"document_id": str(uuid4()), "source": path.as_uri()}, "m", 0)


def raising(error):
    def fail(*args, **kwargs):
        raise error

    return fail


def test_one_message_takes_a_document_to_the_provider(thread, submission):
    thread.handle(submission)
    assert Job.get().state == JobState.PARSING
    assert thread.sent() == []


def test_each_step_gets_the_snapshot_that_is_stored(thread, submission):
    def columns(snapshot):
        return [columns_of(row) for row in (snapshot.job, snapshot.job.document, *snapshot.attempts)]

    passed, stored = [], []

    class Recorder(Middleware):
        def before_process_message(self, broker, message):
            if (snapshot := current_handoff.get().snapshot) is not None:
                passed.append(columns(snapshot))
                stored.append(columns(get_snapshot(snapshot.job.job_id)))

    thread.broker.add_middleware(Recorder())
    fields = {"tags": ["a"], "metadata": {"case": "7"}, "mode": "real", "options": {"page_ranges": {"max_pages": 3}}}
    thread.handle(replace(submission, kwargs=submission.kwargs | fields))
    assert len(passed) == 3
    assert passed == stored


def test_step_without_a_permit_gets_a_message_and_does_not_wait(thread, submission, monkeypatch):
    limiter = thread.context.limiter
    acquire = limiter.acquire

    def acquire_unless_create(group, *args, **kwargs):
        if group is EndpointGroup.CREATE:
            return Scheduled(thread.context.after(0.1), "rate limit")
        return acquire(group, *args, **kwargs)

    monkeypatch.setattr(limiter, "acquire", acquire_unless_create)
    thread.handle(submission)
    assert Job.get().state == JobState.RESERVED
    assert thread.sent() == ["start_parse"]
    assert thread.slept == []


def test_worker_runs_only_the_steps_of_its_own_queues(thread, submission):
    class Worker:
        consumer_whitelist = frozenset({"submit", "budget-check"})

    thread.direct_steps.before_worker_boot(thread.broker, Worker())
    thread.handle(submission)
    assert thread.sent() == ["upload_file"]


def test_stopping_worker_starts_no_further_step(thread, submission):
    thread.direct_steps.before_worker_shutdown(thread.broker, None)
    thread.handle(submission)
    assert thread.sent() == ["check_budget"]


def test_slow_step_gives_its_thread_to_other_jobs(thread, submission, monkeypatch):
    upload = thread.provider.upload

    def slow_upload(*args):
        thread.now_s += MAX_DIRECT_S
        return upload(*args)

    monkeypatch.setattr(thread.provider, "upload", slow_upload)
    thread.handle(submission)
    assert thread.sent() == ["start_parse"]


def test_upload_of_a_killed_worker_resumes_when_the_submission_is_redelivered(thread, submission, monkeypatch):
    monkeypatch.setattr(thread.provider, "upload", raising(Killed()))
    with pytest.raises(Killed):
        thread.handle(submission)
    thread.handle(submission)
    assert thread.sent() == []  # A mere duplicate must not cut a backoff short.
    thread.handle(submission, deliveries=1)
    assert thread.sent() == ["upload_file"]


def test_step_that_meets_an_outage_is_sent_as_a_message(thread, submission, monkeypatch):
    monkeypatch.setattr(thread.context.limiter, "acquire", raising(StoreUnavailable("The database is down.")))
    assert not thread.handle(submission).failed
    assert thread.sent() == ["upload_file"]
    assert records.count_crashes(Job.get().job_id) == 0


def test_crash_dead_letters_the_step_and_not_the_submission(world, submission, fresh_amqp_url, monkeypatch):
    broker = RabbitBroker(middleware=[])
    broker.connect_to(fresh_amqp_url)
    broker.declare_topology()
    thread = Thread(world, broker)
    monkeypatch.setattr(thread.provider, "upload", raising(KeyError("bug")))
    try:
        assert not thread.handle(submission).failed
    finally:
        thread.provider.close()
        broker.close()
    job = Job.get()
    assert records.count_crashes(job.job_id) == 1
    with pika.BlockingConnection(pika.URLParameters(fresh_amqp_url)) as connection:
        _, properties, body = connection.channel().basic_get("parse.XQ", auto_ack=True)
    assert validate_message(body, "parse").actor_name == "upload_file"
    assert properties.headers[REASON_HEADER].startswith("KeyError")
    assert properties.headers["job_id"] == str(job.job_id)
