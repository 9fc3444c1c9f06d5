"""A hostile document or a slow source affects only its own job."""

import io
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from uuid import uuid4

import httpx
import pytest

from actors.context import Context
from actors.notify import notify
from actors.steps.submit import submit_document
from domain.job.states import JobState
from domain.job.submission import Submission
from domain.ratelimit.bulkhead import RETRY_S, Bulkhead, Bulkheads
from domain.settings import Mode
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.db.database import close_connection
from models.jobs import records
from models.tables import Delivery
from parsegate.egress.transport import guarded_client
from parsegate_local.pool import ParserPool
from tests.support.database import state_of
from tests.support.samples.expensive_pdfs import nested_forms
from tests.support.system.raw_server import Conversation, RawServer, answering, reply
from tests.support.world import World, random_uuid, world_of


@pytest.fixture
def simulator() -> Iterator[RunningSimulator]:
    running = serve(SimulatorSettings(), "127.0.0.1", 0)
    yield running
    running.stop()


@pytest.fixture
def world(tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with (
        state_of("sqlite", tmp_path),
        world_of(simulator, tmp_path, mode=Mode.LOCAL, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as built,
    ):
        yield built


def with_pool(world: World, pool: ParserPool) -> ParserPool:
    world.services.parsers.close()
    world.services = replace(world.services, parsers=pool)
    return pool


@pytest.mark.tier("full")  # takes 10 seconds or more to reach the limit
def test_a_document_that_eats_memory_fails_and_the_next_is_parsed(world: World) -> None:
    with_pool(world, ParserPool(memory_bytes=512 * 1024 * 1024))
    hostile, note = world.folder / "forms.pdf", world.folder / "note.txt"
    hostile.write_bytes(nested_forms())
    note.write_text("A note.")
    failed = world.run_until(world.submit_file(hostile))
    assert (failed.state, failed.reason) == (JobState.FAILED, "DOCUMENT_TOO_LARGE")
    assert world.run_until(world.submit_file(note)).state == JobState.COMPLETED


def test_waiting_for_a_busy_parser_pool_does_not_count_as_a_try(world: World) -> None:
    """To be counted, and to be parsed."""
    pool = with_pool(world, ParserPool(max_children=1, wait_s=0))
    note = world.folder / "note.txt"
    note.write_text("A note.")
    with pool._permits:
        job = world.submit_file(note)
        world.drain()
        waiting = records.get_job(job.job_id)
        assert (waiting.state, waiting.tries) == (JobState.RECEIVED, 0)
        assert "busy" in waiting.message
    pool.count(io.BytesIO(b"A note."), "a.txt")
    assert world.run_until(job).state == JobState.COMPLETED


def test_slow_sources_leave_half_of_the_threads_to_others(world: World) -> None:
    """Four are fetched; the fifth waits without a try, and is called when one of them has ended."""
    hold, asked = threading.Event(), threading.Semaphore(0)

    def slow(conversation: Conversation) -> None:
        conversation.read()
        asked.release()
        hold.wait(30)
        conversation.send(reply(200, "A note."))

    services = world.services
    with RawServer(slow) as server, ThreadPoolExecutor(4) as threads:
        submissions = [submission_for(f"{server.url}/{number}.txt") for number in range(5)]
        submissions[0] = submissions[0].model_copy(
            update={"tenant": "another"}
        )  # one tenant never gets all four permits
        try:
            fetching = [
                threads.submit(closing(submit_document), services, submission) for submission in submissions[:4]
            ]
            assert all(asked.acquire(timeout=30) for _ in range(4))
            fifth = world.submit(submissions[4])
            waiting = records.get_job(fifth.job_id)
            assert (waiting.state, waiting.tries) == (JobState.RECEIVED, 0)
            assert waiting.message
        finally:
            hold.set()
        for ended in fetching:
            ended.result(60)
        assert [message.kwargs for message in world.queue if message.actor_name == "fetch_source"] == [
            {"job_id": str(fifth.job_id)}
        ]
        assert world.run_until(fifth).state == JobState.COMPLETED


def test_slow_receivers_leave_most_threads_to_others(world: World) -> None:
    """A callback without a permit is rescheduled without counting a try, and runs when one is released."""
    bulkhead = world.services.bulkheads.callbacks
    note = world.folder / "note.txt"
    note.write_text("A note.")
    assert all(bulkhead.try_acquire(uuid4(), tenant) for tenant in ("another", "another", "third"))
    with RawServer(answering(reply(200, ""))) as server:
        world.run_until(world.submit_file(note, callback_url=server.url))
        world.drain()
        (delivery,) = Delivery.select().where(Delivery.target == server.url)
        assert (delivery.tries, delivery.due_at is not None, server.connections) == (0, True, 0)
        assert bulkhead.release("another") == delivery.delivery_id
        notify(world.services, delivery.delivery_id)
        (delivery,) = Delivery.select().where(Delivery.target == server.url)
        assert (delivery.due_at, server.connections) == (None, 1)


def test_bulkhead_sizes_scale_with_the_number_of_threads() -> None:
    """Half for sources, one more than a quarter for callbacks, and never none."""
    for threads, sources, callbacks in ((16, 8, 5), (8, 4, 3), (4, 2, 1), (3, 1, 1), (1, 1, 1)):
        bulkheads = Bulkheads()
        bulkheads.resize(threads)
        for bulkhead, limit in ((bulkheads.sources, sources), (bulkheads.callbacks, callbacks)):
            assert [bulkhead.try_acquire(uuid4(), str(number)) for number in range(limit + 1)] == [True] * limit + [
                False
            ]


def test_one_tenants_slow_receivers_do_not_take_every_callback() -> None:
    callbacks = Bulkheads().callbacks
    assert [callbacks.try_acquire(uuid4(), "slow") for _ in range(3)] == [True, True, False]
    assert callbacks.try_acquire(uuid4(), "other")


def test_one_tenants_slow_servers_leave_a_permit_for_others() -> None:
    """The tenant with the fewest active calls is woken first."""
    bulkhead, late, other = Bulkhead(4), uuid4(), uuid4()
    assert [bulkhead.try_acquire(uuid4(), "busy") for _ in range(3)] == [True] * 3
    assert not bulkhead.try_acquire(late, "busy")
    assert bulkhead.try_acquire(uuid4(), "small")
    assert not bulkhead.try_acquire(other, "third")
    assert [bulkhead.release("busy"), bulkhead.release("busy"), bulkhead.release("small")] == [other, late, None]


def test_expired_bulkhead_waiter_is_not_woken() -> None:
    now = 0.0
    bulkhead, gone, waits = Bulkhead(1, lambda: now), uuid4(), uuid4()
    assert bulkhead.try_acquire(uuid4(), "one")
    assert not bulkhead.try_acquire(gone, "one")
    now = RETRY_S + 1
    assert not bulkhead.try_acquire(waits, "one")
    assert [bulkhead.release("one"), bulkhead.release("one")] == [waits, None]


def resolving(world: World, allowed: Sequence[str], names: Mapping[str, str]) -> None:
    """Make the client for user-supplied URLs resolve these names to these addresses."""
    world.services.http.close()
    client = guarded_client(allowed, timeout=httpx.Timeout(5.0), resolve=lambda host, port: [names[host]])
    world.services = replace(world.services, http=client)


def test_hostname_resolving_to_a_private_address_is_rejected(world: World) -> None:
    """Neither for a document nor for a callback; the same name at an allowed address is."""
    note = world.folder / "note.txt"
    note.write_text("A note.")
    with RawServer(answering(reply(200, "A note."))) as server:
        url = f"http://innocent.example:{server.port}/a.txt"
        resolving(world, [], {"innocent.example": "127.0.0.1"})
        failed = world.run_until(world.submit(submission_for(url)))
        assert (failed.state, "PARSEGATE_PRIVATE_HOSTS" in str(failed.message)) == (JobState.FAILED, True)
        assert world.run_until(world.submit_file(note, callback_url=url)).state == JobState.COMPLETED
        world.drain()
        (delivery,) = Delivery.select().where(Delivery.target == url)
        assert "PARSEGATE_PRIVATE_HOSTS" in str(delivery.last_error)
        assert server.connections == 0
        resolving(world, ["127.0.0.1"], {"innocent.example": "127.0.0.1"})
        assert world.run_until(world.submit(submission_for(url))).state == JobState.COMPLETED
        assert server.connections == 1


def test_redirect_to_a_private_address_is_not_followed(world: World) -> None:
    """The document fails and the disallowed host receives no connection."""
    with RawServer(answering(reply(200, "A secret."))) as secret:
        redirect = reply(302, "", headers={"Location": f"http://inner.example:{secret.port}/"})
        with RawServer(answering(redirect)) as server:
            names = {"outer.example": "127.0.0.1", "inner.example": "127.0.0.1"}
            resolving(world, ["outer.example"], names)
            failed = world.run_until(world.submit(submission_for(f"http://outer.example:{server.port}/a.txt")))
        assert (failed.state, server.connections, secret.connections) == (JobState.FAILED, 1, 0)


def submission_for(source: str) -> Submission:
    return Submission.model_validate({"document_id": random_uuid(), "source": source})


def closing(work: Callable[[Context, Submission], None]) -> Callable[[Context, Submission], None]:
    """The same in a thread of its own, whose database connection is closed at the end."""

    def run(services: Context, order: Submission) -> None:
        try:
            work(services, order)
        finally:
            close_connection()

    return run
