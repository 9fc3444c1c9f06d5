"""Messages in a job's timeline, recorded by a real worker with the production middleware."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from uuid import uuid4

import dramatiq
import pytest
from structlog.contextvars import bound_contextvars

from actors.broker import DeliveredMessage, EmbeddedBroker, to_dramatiq_message
from actors.middleware.chain import build_middleware
from actors.middleware.message_log import MAX_BUFFERED, MessageLog
from actors.registry import declare_actors
from domain.errors import StoreUnavailable
from domain.reach import EVERYTHING
from domain.settings import Mode
from domain.wire.messages import QUEUES, Message
from gateway.dashboard.job.timeline import OUTCOME_LABELS, load_timeline
from gateway.dashboard.money import Formatter
from llamaparse.simulator import RunningSimulator
from models.db.database import close_connection, database, open_database
from models.jobs.message_log import HandledMessage, MessageOutcome, messages_of, record_messages
from models.service_tables import PastMessage
from models.tables import Delivery, Job
from tests.support.database import KINDS, state_of
from tests.support.money import create_job
from tests.support.world import World, world_of

BROKER = EmbeddedBroker(middleware=[])


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path, mode=Mode.LOCAL) as built:
        yield built


class Disconnects(dramatiq.Middleware):
    """Close each worker thread's connection. In production it closes with the process."""

    def before_worker_thread_shutdown(self, broker: dramatiq.Broker, thread: object) -> None:
        close_connection()


def run_worker(world: World, *messages: Message) -> None:
    """A worker takes these and all that follow from them, and stops."""
    broker = EmbeddedBroker(middleware=[*build_middleware(lambda: services), Disconnects()])
    services = replace(world.services, send=broker.send)
    declare_actors(broker, lambda: services)
    for message in messages:
        broker.send(message)
    worker = dramatiq.Worker(broker, worker_threads=1, worker_timeout=10)
    worker.start()
    try:
        for queue in QUEUES:
            broker.join(queue, timeout=60_000)
    finally:
        worker.stop()


def submission_message(world: World) -> Message:
    path = world.folder / "note.txt"
    path.write_text("A note.")
    return Message("submit_document", {"document_id": str(uuid4()), "source": path.as_uri()}, "m", 0)


@contextmanager
def processing(world: World, log: MessageLog, job: Job) -> Iterator[DeliveredMessage]:
    message = DeliveredMessage(
        to_dramatiq_message(Message.for_actor("start_parse", world.now(), job_id=job.job_id), "parse"), None, 1
    )
    with bound_contextvars(job_id=str(job.job_id)):
        log.before_process_message(BROKER, message)
        yield message


def test_timeline_has_every_message_from_submission_to_event(world: World) -> None:
    submission = submission_message(world)
    run_worker(world, submission)
    run_worker(world, submission, Message.for_actor("notify", world.now(), delivery_id=Delivery.get().delivery_id))
    timeline = load_timeline(
        Job.get().job_id, Formatter.at(world.now(), world.services.settings), is_admin=False, reach=EVERYTHING
    )
    shown = [moment.description for moment in timeline if moment.kind == "message"]
    assert timeline[0].kind == "message"
    assert "2 times" in shown[0]
    queues = {"submit_document": "submit", "check_budget": "budget-check", "upload_file": "parse", "notify": "notify"}
    for words, (actor, queue) in zip(shown, queues.items(), strict=True):
        assert actor in words
        assert queue in words.replace(actor, "", 1)
        assert OUTCOME_LABELS[MessageOutcome.DONE] in words


def test_messages_for_unknown_jobs_are_not_recorded(world: World) -> None:
    now = world.now()
    unknown = (
        Message.for_actor("start_parse", now, job_id=uuid4()),
        Message.for_actor("notify", now, delivery_id=uuid4()),
    )
    run_worker(world, Message.for_actor("check_waiting", now), *unknown)
    assert PastMessage.select().count() == 0


@pytest.mark.parametrize(
    ("error", "fate"), [(StoreUnavailable("full"), MessageOutcome.INTERRUPTED), (KeyError(), MessageOutcome.FAILED)]
)
def test_outage_is_distinguished_from_a_failure(world: World, error: Exception, fate: MessageOutcome) -> None:
    job, log = create_job(world.now()), MessageLog(world.now)
    with processing(world, log, job) as message:
        log.after_process_message(BROKER, message, exception=error)
        message.requeue = fate is MessageOutcome.INTERRUPTED
        message.fail()
        log.after_skip_message(BROKER, message)
    log.flush()
    assert [(row.fate, row.times) for row in messages_of(job.job_id)] == [(fate, 2)]


def test_entry_added_during_a_flush_is_written_by_the_next(world: World) -> None:
    job, log = create_job(world.now()), MessageLog(world.now)
    with processing(world, log, job) as message:
        log.after_process_message(BROKER, message)

        def another(_: object) -> None:
            database.obj.query_hooks.clear()
            log.after_process_message(BROKER, message)

        database.obj.query_hooks.append(another)
        for times in (1, 2):
            log.flush()
            assert PastMessage.get().times == times


@pytest.mark.parametrize("world", ["postgresql"], indirect=True)
def test_database_error_does_not_stop_the_message_log(world: World) -> None:
    job, log = create_job(world.now()), MessageLog(world.now)
    for change in ("ADD CONSTRAINT refuses CHECK (false)", "DROP CONSTRAINT refuses"):
        database.execute_sql(f"ALTER TABLE past_message {change}")
        with processing(world, log, job) as message:
            log.after_process_message(BROKER, message)
        log.flush()
    assert PastMessage.get().times == 1


def test_timeline_shows_actors_that_no_longer_exist(world: World) -> None:
    job = create_job(world.now())
    record_messages([HandledMessage(("job_id", job.job_id), "renamed", MessageOutcome.DONE, world.now())])
    timeline = load_timeline(
        job.job_id, Formatter.at(world.now(), world.services.settings), is_admin=False, reach=EVERYTHING
    )
    assert (timeline[-1].kind, "renamed" in timeline[-1].description) == ("message", True)


def test_workers_may_write_in_any_order(world: World) -> None:
    job, times = create_job(world.now()), [world.now() + timedelta(seconds=seconds) for seconds in (2, 3, 0, 1)]
    for at in times:
        record_messages([HandledMessage(("job_id", job.job_id), "start_parse", MessageOutcome.DONE, at)])
    [row] = messages_of(job.job_id)
    assert (row.times, row.first_at, row.last_at) == (4, min(times), max(times))


def test_entries_are_buffered_up_to_a_limit_during_a_database_outage(world: World) -> None:
    job, log, there = create_job(world.now()), MessageLog(world.now), database.obj
    open_database("postgresql://nobody@127.0.0.1:1/away")
    try:
        with processing(world, log, job) as message:
            log.after_skip_message(BROKER, message)
            log.flush()
            for _ in range(MAX_BUFFERED + 7):
                log.after_process_message(BROKER, message)
    finally:
        database.initialize(there)
    log.flush()
    assert {row.fate: row.times for row in messages_of(job.job_id)} == {
        MessageOutcome.POSTPONED: 1,
        MessageOutcome.DONE: MAX_BUFFERED,
    }
