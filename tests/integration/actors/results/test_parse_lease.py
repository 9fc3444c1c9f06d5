"""A long local parse stays with one worker, and another takes it over when that worker stops or dies."""

import threading
from dataclasses import replace
from datetime import timedelta

import dramatiq
import pytest

from actors.broker import EmbeddedBroker
from actors.middleware.chain import build_middleware
from actors.recovery.in_doubt import recover_after_restart
from actors.registry import declare_actors
from actors.results.parse_lease import RENEWAL_S
from actors.scheduler.loop import sweep
from domain.errors import StoreUnavailable
from domain.job.states import JobState
from domain.wire.messages import Message
from models.db.database import close_connection
from models.jobs import records
from models.leases import Lease
from models.service_tables import Setting
from tests.support.database import KINDS, state_of
from tests.support.samples.parsers import shared_parsers
from tests.support.waiting import poll_ticks
from tests.support.world import world_of

WORK = {
    "local mode": {"mode": "mock"},
    "fallback": {"routing": "provider"},
    "routing": {"routing": "auto"},
}
"""The budget is empty, so a job for the provider falls back."""


class Killed(BaseException):
    """The worker's process ends here."""


class SlowParsers:
    """Runs the next of `delays`, with the caller's `on_wait`, before each parse. Counts the parses that then go on."""

    def __init__(self):
        self.delays = []
        self.finished = 0

    def __getattr__(self, name):
        method = getattr(shared_parsers(), name)
        if name not in {"parse", "classify"}:
            return method

        def slowly(*arguments, on_wait, **options):
            if self.delays:
                self.delays.pop(0)(on_wait)
            on_wait()
            self.finished += 1
            return method(*arguments, **options)

        return slowly


class Disconnects(dramatiq.Middleware):
    def before_worker_thread_shutdown(self, broker, thread):
        close_connection()


@pytest.fixture(params=KINDS)
def world(request, tmp_path, simulator):
    settings = {"PARSEGATE_DAILY_BUDGET_USD": "0", "PARSEGATE_ON_BUDGET_EXHAUSTED": "mock"}
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path, **settings) as built:
        built.services = replace(built.services, parsers=SlowParsers())
        yield built


@pytest.fixture(params=WORK)
def job(request, world):
    path = world.folder / "note.txt"
    path.write_text("The harbour office opens at nine.")
    return world.submit_file(path, **WORK[request.param])


@pytest.fixture
def kill(world, job, monkeypatch):
    """Start the job's parse in a worker that dies without cleaning up."""

    def die(on_wait):
        on_wait()
        raise Killed

    world.services.parsers.delays.append(die)
    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(Lease, "delete", lambda lease: None)
        world.drain()


def wait(world, seconds):
    """Let time pass while the scheduler and the other workers run."""
    world.ahead += timedelta(seconds=seconds)
    sweep(world.services)
    world.drain()


def deliver_duplicate(world, job):
    is_routing = records.get_job(job.job_id).state == JobState.RECEIVED
    world.handle(Message.for_actor("check_budget" if is_routing else "ingest_result", world.now(), job_id=job.job_id))


def assert_parsed_once(world, job):
    ended = records.get_job(job.job_id)
    assert (ended.state, ended.message) == (JobState.COMPLETED, None)
    assert world.services.parsers.finished == 1
    assert records.count_crashes(job.job_id) == 0
    assert not Setting.select().where(Setting.name.contains(str(job.job_id))).exists()


def test_a_worker_that_stops_hands_the_job_back_without_using_a_retry(world, job):
    began = threading.Event()

    def take_long(on_wait):
        on_wait()
        began.set()
        for _ in poll_ticks(20):
            on_wait()

    world.services.parsers.delays.append(take_long)
    broker = EmbeddedBroker(middleware=[*build_middleware(lambda: services), Disconnects()])
    services = replace(world.services, send=broker.send)
    declare_actors(broker, lambda: services)
    broker.send(world.queue.popleft())
    worker = dramatiq.Worker(broker, worker_threads=1, worker_timeout=10)
    worker.start()
    assert began.wait(20)
    worker.stop()

    assert (world.services.parsers.finished, records.get_job(job.job_id).tries) == (0, 0)
    wait(world, 2)
    assert_parsed_once(world, job)


@pytest.mark.usefixtures("kill")
@pytest.mark.parametrize("redelivered_after_s", [0, 55])
def test_the_job_of_a_killed_worker_resumes_within_two_minutes(world, job, redelivered_after_s):
    for second in range(0, 115, 5):
        if second == redelivered_after_s:
            deliver_duplicate(world, job)
        wait(world, 5)
    assert_parsed_once(world, job)


@pytest.mark.usefixtures("kill")
def test_the_only_process_resumes_the_job_as_soon_as_it_restarts(world, job):
    recover_after_restart(world.services)
    wait(world, 0)
    assert_parsed_once(world, job)


def test_neither_the_scheduler_nor_a_duplicate_message_starts_a_second_parse(world, job):
    def take_long(on_wait):
        on_wait()
        deliver_duplicate(world, job)
        assert world.services.parsers.finished == 0
        for _ in range(10):
            world.ahead += timedelta(seconds=RENEWAL_S)
            assert sweep(world.services) == 0
            on_wait()
        deliver_duplicate(world, job)
        assert world.services.parsers.finished == 0

    world.services.parsers.delays.append(take_long)
    world.drain()
    assert_parsed_once(world, job)


def test_a_parse_outlasts_a_database_outage_and_renews_its_lease_right_after_it(world, job, monkeypatch):
    def unavailable(job_id):
        raise StoreUnavailable("the database is unavailable")

    def outlast(on_wait):
        on_wait()
        world.ahead += timedelta(minutes=5)
        with monkeypatch.context() as patch:
            patch.setattr("actors.results.parse_lease.find_snapshot", unavailable)
            on_wait()
        on_wait()
        assert sweep(world.services) == 0

    world.services.parsers.delays.append(outlast)
    world.drain()
    assert_parsed_once(world, job)
