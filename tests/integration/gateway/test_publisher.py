"""Publishing to a real RabbitMQ: a send returns only once confirmed, and outages fail fast and recover."""

import asyncio
import json
import os
import signal
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from random import Random
from urllib.parse import quote, urlsplit
from uuid import uuid4

import httpx
import pika
import pytest
import structlog

from domain.backoff import backoff_s
from domain.errors import StoreRefused, StoreUnavailable
from domain.wire.messages import QUEUES, Message, validate_message
from gateway.dependencies import host_now
from gateway.publishing.amqp_publisher import AmqpPublisher
from gateway.publishing.amqp_session import AmqpSession, PublishResult, amqp_parameters
from gateway.publishing.embedded_publisher import EmbeddedPublisher
from gateway.publishing.publisher import Publisher
from models.db.database import open_database
from models.jobs.records import accept_submission, get_job
from tests.support.amqp_publisher import QUEUE, READY_S, SEED, channel, event, refused, run, started, take_all, until
from tests.support.database import make_submission, state_of
from tests.support.gateway_harness import RecordingPublisher, running_gateway, worker_threads
from tests.support.system.servers import RabbitMQ, start_rabbitmq


def test_sent_message_is_in_its_queue(amqp_url: str) -> None:
    """Persistent, on disk at the broker, and as the queue's own rules admit it."""
    job_id = uuid4()
    message = Message.for_actor("ingest_result", datetime.now(UTC), {"tenant": "Bäckerei"}, job_id=job_id)

    async def test() -> None:
        async with started(amqp_url) as publisher:
            await publisher.send(message)
            [(properties, body)] = take_all(amqp_url)
            assert (properties.delivery_mode, properties.message_id) == (2, message.message_id)
            assert properties.headers.items() >= {"job_id": str(job_id), "tenant": "Bäckerei"}.items()
            assert validate_message(body, QUEUE) == message

    run(test)


def test_ready_means_that_everything_is_declared(fresh_amqp_url: str) -> None:
    """Outside publishers declare nothing: the queues and exchanges are there once a gateway is ready."""

    async def test() -> None:
        async with started(fresh_amqp_url):
            pass

    run(test)
    with channel(fresh_amqp_url) as outside:
        for queue in QUEUES:
            for name in (queue, f"{queue}.DQ", f"{queue}.XQ"):
                outside.queue_declare(name, passive=True)
        outside.exchange_declare("parsegate.events", passive=True)
        outside.confirm_delivery()
        outside.basic_publish("parsegate.submit", "", b"{}", mandatory=True)
    assert [body for _, body in take_all(fresh_amqp_url, "submit")] == [b"{}"]


def test_bulk_sends_arrive_once_with_bounded_unconfirmed_count(amqp_url: str) -> None:
    """2,000 sends together, at most 50 unconfirmed: each is in the queue, none twice."""
    messages = [event() for _ in range(2000)]
    outstanding = 0

    async def test() -> None:
        nonlocal outstanding
        async with started(amqp_url, max_outstanding=50) as publisher:
            sending = asyncio.gather(*(publisher.send(message) for message in messages))
            while not sending.done():
                session = publisher._session
                assert session is not None
                outstanding = max(outstanding, len(session._outstanding))
                await asyncio.sleep(0)
            await sending

    run(test)
    arrived = sorted(validate_message(body, QUEUE).message_id for _, body in take_all(amqp_url))
    assert arrived == sorted(message.message_id for message in messages)
    assert outstanding == 50


def test_deleted_queue_is_declared_again(fresh_amqp_url: str) -> None:
    """The broker hands the messages back; they are sent again and none is lost."""

    async def test() -> None:
        async with started(fresh_amqp_url) as publisher:
            await publisher.send(event())
            with channel(fresh_amqp_url) as outside:
                outside.queue_delete(QUEUE)
            with structlog.testing.capture_logs() as lines:
                await asyncio.gather(*(publisher.send(event()) for _ in range(20)))
            assert {(line["log_level"], line["queue"]) for line in lines} == {("warning", QUEUE)}
            assert publisher.ready

    run(test)
    assert len(take_all(fresh_amqp_url)) == 20


def test_send_raises_when_broker_rejects_message(fresh_amqp_url: str, management_url: str) -> None:
    """A full queue (`reject-publish`) makes the send raise. Sends succeed again once it drains."""

    async def test() -> None:
        async with started(fresh_amqp_url) as publisher:
            limit_queue_length(fresh_amqp_url, management_url)
            error_text = ""
            async with asyncio.timeout(READY_S):
                while not error_text:  # a policy takes a moment to be in force
                    try:
                        await publisher.send(event())
                    except StoreUnavailable as error:
                        error_text = str(error)
            assert PublishResult.REJECTED.value in error_text
            assert publisher.ready
            assert take_all(fresh_amqp_url)
            last = event()
            await send_until_confirmed(publisher, last)
            assert [validate_message(body, QUEUE) for _, body in take_all(fresh_amqp_url)] == [last]

    run(test)


def limit_queue_length(amqp_url: str, management_url: str) -> None:
    """Limit the queue to ten messages. The policy takes a moment to apply."""
    vhost = urlsplit(amqp_url).path.removeprefix("/")
    policy = f"{management_url}/api/policies/{quote(vhost, safe='')}/full"
    limit = {"pattern": f"^{QUEUE}$", "definition": {"max-length": 10}, "apply-to": "queues"}
    httpx.put(policy, json=limit).raise_for_status()


def test_persistent_rejections_trigger_reconnect(
    fresh_amqp_url: str, management_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """RabbitMQ may refuse a channel for as long as a node is away, though others lead its queues by then."""
    monkeypatch.setattr("gateway.publishing.amqp_publisher.RECONNECT_AFTER_S", 1.0)
    monkeypatch.setattr("gateway.publishing.amqp_publisher.SEND_TIMEOUT_S", 0.2)

    async def test() -> None:
        with structlog.testing.capture_logs() as lines:
            async with started(fresh_amqp_url) as publisher, asyncio.timeout(READY_S):
                first = publisher._session
                assert first is not None
                limit_queue_length(fresh_amqp_url, management_url)
                while not first.closed.done():
                    with suppress(StoreUnavailable):
                        await publisher.send(event())
                    await publisher.send(Message.for_actor("notify", datetime.now(UTC), delivery_id=uuid4()))
                await publisher.send(Message.for_actor("notify", datetime.now(UTC), delivery_id=uuid4()))
        connected, reconnecting = ("info", None), ("warning", QUEUE)
        assert [(line["log_level"], line.get("queue")) for line in lines] == [connected, reconnecting, connected]

    run(test)


def test_falls_back_to_old_connection_when_new_one_closes(fresh_amqp_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async def test() -> None:
        async with started(fresh_amqp_url) as publisher, asyncio.timeout(READY_S):
            first = publisher._session
            publisher._is_stale.set()
            await until(lambda: publisher._session is not first)
            assert publisher._session is not None
            await publisher._session.close()
            await until(lambda: publisher._session is first)
            await publisher.send(event())

    run(test)


async def send_until_confirmed(publisher: Publisher, message: Message) -> None:
    """Send it until it is safe."""
    async with asyncio.timeout(READY_S):
        while True:
            try:
                return await publisher.send(message)
            except StoreUnavailable:
                await asyncio.sleep(0.05)


def test_login_failure_is_logged_without_the_password(amqp_url: str) -> None:
    """One visible line an attempt, with growing waits; nothing secret in line, error or repr."""
    parts = urlsplit(amqp_url)
    url = parts._replace(netloc=f"{parts.username}:wr0ng-secret@{parts.hostname}:{parts.port}").geturl()

    async def test() -> None:
        with structlog.testing.capture_logs() as lines:
            async with started(url, ready=False) as publisher:
                await until(lambda: len(lines) >= 3)
                error_text, _ = await refused(publisher.send(event()))
        assert {line["log_level"] for line in lines} == {"warning"}
        assert "ACCESS_REFUSED" in lines[0]["reason"]
        written = repr(lines) + error_text + repr(publisher) + str(vars(publisher))
        assert "wr0ng-secret" not in written
        assert all("\n" not in str(line["reason"]) for line in lines)

    run(test)


def test_reconnect_backoff_grows_with_jitter(unused_port: int) -> None:
    """Waits are 0.5, 1 and 2 seconds, with jitter from the injected random source."""

    async def test() -> None:
        with structlog.testing.capture_logs() as lines:
            async with started(f"amqp://a:b@127.0.0.1:{unused_port}/x", ready=False):
                await until(lambda: len(lines) >= 3)
        expected = [backoff_s(tries, first_s=0.5, max_s=10.0, random=jitter) for tries in range(3)]
        assert [line["wait_s"] for line in lines[:3]] == [round(wait_s, 1) for wait_s in expected]
        assert "ConnectionRefusedError" in lines[0]["reason"]

    jitter = Random(SEED)
    run(test)


@pytest.fixture
def unused_port() -> Iterator[int]:
    """A port that nobody listens on, for as long as the test runs."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RabbitMQ]:
    """A broker of the module's own, to be broken."""
    broker = start_rabbitmq(tmp_path_factory.mktemp("broker"))
    try:
        yield broker
    finally:
        broker.stop()


@contextmanager
def frozen(broker: RabbitMQ) -> Iterator[None]:
    """The broker's processes stand still: connections stay open, and nothing answers."""
    assert broker.main is not None
    os.killpg(broker.main.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        if broker.main.poll() is None:
            os.killpg(broker.main.pid, signal.SIGCONT)


@pytest.mark.tier("full")  # starts a RabbitMQ of its own
def test_outage_fails_fast_and_recovers(broker: RabbitMQ) -> None:
    """Stopped and started again: a refusal without waiting, then the same publisher works, and nothing was lost."""
    before, after = event(), event()

    async def test() -> None:
        async with started(broker.url) as publisher:
            await publisher.send(before)
            await asyncio.to_thread(broker.stop_app)
            await until(lambda: not publisher.ready)
            error_text, took_s = await refused(publisher.send(event()))
            assert "not connected" in error_text
            assert took_s < 0.5
            with structlog.testing.capture_logs() as lines:
                assert not await publisher.try_publish(event())
            assert [line["log_level"] for line in lines if line.get("actor")] == ["warning"]
            await asyncio.to_thread(broker.start_app)
            await until(lambda: publisher.ready)
            await publisher.send(after)

    run(test)
    assert [validate_message(body, QUEUE) for _, body in take_all(broker.url)] == [before, after]


@pytest.mark.tier("full")  # starts a RabbitMQ of its own
def test_send_times_out_without_confirm(broker: RabbitMQ) -> None:
    """With the broker frozen, the send waits for the configured timeout and no longer."""

    async def test() -> None:
        async with started(broker.url, confirm_timeout_s=1.0) as publisher:
            with frozen(broker):
                error_text, took_s = await refused(publisher.send(event()))
            assert "1 s" in error_text, "names the timeout"
            assert 0.9 < took_s < 5
            await send_until_confirmed(publisher, event())

    run(test)
    assert take_all(broker.url)


@pytest.mark.tier("full")  # starts a RabbitMQ of its own
def test_timed_out_sends_count_as_outstanding_until_confirmed(broker: RabbitMQ) -> None:
    """With a limit of three, a fourth send waits even after the first three have timed out."""

    async def test() -> None:
        async with started(broker.url, confirm_timeout_s=1.0, max_outstanding=3) as publisher:
            session = publisher._session
            assert session is not None
            with frozen(broker):
                for _ in range(2):
                    await asyncio.gather(*(refused(publisher.send(event())) for _ in range(5)))
                    assert len(session._outstanding) == 3
            await until(lambda: not session._outstanding)
            await asyncio.gather(*(publisher.send(event()) for _ in range(9)))

    run(test)
    assert len(take_all(broker.url)) == 3 + 9


@pytest.mark.tier("full")  # starts a RabbitMQ of its own
def test_lost_connection_fails_unconfirmed_sends(broker: RabbitMQ) -> None:
    """When the broker is killed, pending sends fail immediately rather than at the timeout."""

    async def test() -> None:
        async with started(broker.url, confirm_timeout_s=60.0) as publisher:
            with frozen(broker):
                sending = asyncio.ensure_future(refused(publisher.send(event())))
                await asyncio.sleep(0)
                assert publisher._session is not None
                assert len(publisher._session._outstanding) == 1
                await asyncio.to_thread(broker.kill)
                error_text, took_s = await sending
            assert "lost" in error_text
            assert took_s < 5
            await asyncio.to_thread(broker.launch)
            await until(lambda: publisher.ready)
            await publisher.send(event())

    run(test)
    assert take_all(broker.url)


@pytest.mark.tier("full")  # starts a RabbitMQ of its own
def test_disk_alarm_fails_sends_until_cleared(broker: RabbitMQ) -> None:
    """A disk alarm: not ready, and refused without waiting; afterwards what was under way arrives too."""
    under_way, after = event(), event()

    async def test() -> None:
        async with started(broker.url, confirm_timeout_s=5.0) as publisher:
            await asyncio.to_thread(broker.control, "set_disk_free_limit", "900000GB")
            # The broker says that it is blocked when something is published to it.
            await refused(publisher.send(under_way))
            await until(lambda: not publisher.ready)
            error_text, took_s = await refused(publisher.send(event()))
            assert "alarm" in error_text
            assert took_s < 0.5
            await asyncio.to_thread(broker.control, "set_disk_free_limit", "50MB")
            await until(lambda: publisher.ready)
            await publisher.send(after)

    run(test)
    assert [validate_message(body, QUEUE) for _, body in take_all(broker.url)] == [under_way, after]


@pytest.mark.tier("full")  # starts a RabbitMQ of its own
def test_connects_to_broker_that_starts_later(broker: RabbitMQ) -> None:
    """Started before the broker: not ready, then ready, with everything declared."""
    broker.stop_app()

    async def test() -> None:
        async with started(broker.url, ready=False) as publisher:
            await refused(publisher.send(event()))
            await asyncio.to_thread(broker.start_app)
            await until(lambda: publisher.ready)
            await publisher.send(event())

    run(test)
    assert len(take_all(broker.url)) == 1


@pytest.mark.tier("full")  # starts a RabbitMQ of its own
def test_webhook_is_204_when_queued_and_503_while_broker_is_down(broker: RabbitMQ, tmp_path: Path) -> None:
    """The whole way: socket, signature, confirm. `/readyz` says the same."""
    jobs = [str(uuid4()) for _ in range(3)]

    def publisher(_: ThreadPoolExecutor) -> Publisher:
        return AmqpPublisher(broker.url)

    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", publisher=publisher) as gateway:

        def ready() -> bool:
            return httpx.get(f"{gateway.url}/readyz").status_code == 200

        async def wait_until_ready(wanted: bool) -> None:
            await until(lambda: ready() is wanted)

        asyncio.run(wait_until_ready(True))
        assert gateway.post_event(jobs[0]).status_code == 204
        [(_, body)] = take_all(broker.url)
        assert validate_message(body, QUEUE).kwargs["job_id"] == jobs[0]
        broker.stop_app()
        asyncio.run(wait_until_ready(False))
        answer = gateway.post_event(jobs[1])
        assert (answer.status_code, answer.json()["type"]) == (503, "/problems/store_unavailable")
        assert broker.password not in answer.text
        submitted = gateway.client().post("/v1/documents", files={"file": ("a.pdf", b"%PDF")})
        assert submitted.status_code == 202
        broker.start_app()
        asyncio.run(wait_until_ready(True))
        assert gateway.post_event(jobs[2]).status_code == 204
    assert [validate_message(body, QUEUE).kwargs["job_id"] for _, body in take_all(broker.url)] == [jobs[2]]


class FailingRandom(Random):
    """Injects a fault into the reconnect task."""

    def random(self) -> float:
        raise LookupError("nobody thought of this")


def test_crashed_reconnect_task_is_detected() -> None:
    """Callers waiting for the connection get the cause."""

    async def test() -> None:
        publisher = AmqpPublisher("amqp://nobody:hush@127.0.0.1:1/v", random=FailingRandom())
        await publisher.start()
        assert publisher.is_running
        await until(lambda: not publisher.is_running)
        with pytest.raises(StoreUnavailable, match="nobody thought of this"):
            publisher.check()
        await publisher.stop()

    run(test)


def test_check_says_why_there_is_no_connection(amqp_url: str) -> None:
    """After the first try at the latest."""

    async def test() -> None:
        async with started(amqp_url) as publisher:
            await asyncio.to_thread(publisher.check)
        async with started("amqp://nobody:hush@127.0.0.1:1/v", ready=False) as publisher:
            with pytest.raises(StoreUnavailable, match="refused"):
                await asyncio.to_thread(publisher.check)
        async with started(with_password(amqp_url, "hush"), ready=False) as publisher:
            with pytest.raises(StoreRefused, match="Login was refused"):
                await asyncio.to_thread(publisher.check)

    run(test)


def with_password(url: str, password: str) -> str:
    parts = urlsplit(url)
    return parts._replace(netloc=parts.netloc.replace(f":{parts.password}@", f":{password}@")).geturl()


def test_confirm_after_close_is_ignored(amqp_url: str) -> None:
    """pika still hands out what it had read already."""

    async def test() -> None:
        session = await AmqpSession.open(amqp_parameters(amqp_url))
        outcomes: list[PublishResult] = []
        session.publish(event(), outcomes.append)
        await session.close()
        assert outcomes == [PublishResult.LOST]
        for multiple in (False, True):
            session._on_confirm(pika.frame.Method(1, pika.spec.Basic.Ack(1, multiple)))

    run(test)
    take_all(amqp_url)


@pytest.mark.parametrize(("was_s", "due_s"), [(3600, 10), (2, 2)], ids=["sooner", "never later"])
def test_embedded_send_commits_due_time_before_enqueueing(tmp_path: Path, was_s: int, due_s: int) -> None:
    """The in-memory queue can lose the message, so the job is first made due soon.

    It is not due immediately, or the scheduler would poll the provider while the message, which may carry a result, is
    in flight.
    """
    now = host_now()
    due_when_enqueued: list[datetime | None] = []
    with state_of("sqlite", tmp_path), worker_threads() as pool:
        job = accept_submission(make_submission(), initiator="test", now=now, due_at=now + timedelta(seconds=was_s)).job

        async def test() -> None:
            publisher = EmbeddedPublisher(
                lambda _: due_when_enqueued.append(get_job(job.job_id).due_at), pool, lambda: now
            )
            assert publisher.ready
            await publisher.try_publish(event(str(job.job_id)))
            await publisher.send(event(str(job.job_id)))

        run(test)
    assert due_when_enqueued == [now + timedelta(seconds=was_s), now + timedelta(seconds=due_s)]


def test_embedded_send_fails_without_database() -> None:
    """No commit, no 2xx, nothing enqueued."""
    open_database("postgresql://nobody:nothing@127.0.0.1:1/none")
    kept = RecordingPublisher()
    with worker_threads() as pool:

        async def test() -> None:
            await refused(EmbeddedPublisher(kept.enqueued.append, pool, host_now).send(event()))

        run(test)
    assert kept.enqueued == []


def test_an_unencodable_message_fails_alone(fresh_amqp_url):
    """If it took a delivery tag, a later confirm would be taken for another message."""
    last = event()

    async def test():
        async with started(fresh_amqp_url, confirm_timeout_s=5.0) as publisher:
            with pytest.raises(UnicodeEncodeError):
                await publisher.send(replace(event(), labels={"tenant": "\ud800"}))
            await publisher.send(last)

    run(test)
    assert [json.loads(body)["message_id"] for _, body in take_all(fresh_amqp_url)] == [last.message_id]
