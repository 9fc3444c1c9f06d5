"""Broker guarantees on a real RabbitMQ: transient failures are requeued and permanent ones are dead-lettered."""

import gc
import json
import socket
import threading
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any
from urllib.parse import urlsplit
from uuid import uuid4

import pika
import pytest
from dramatiq.errors import ConnectionClosed
from pika.exceptions import ChannelClosedByBroker

from actors.broker import DeliveredMessage, EmbeddedBroker, RabbitBroker, ValidatingConsumer
from actors.context import Context
from actors.middleware.failures import MAX_DELIVERIES, FailureHandler
from actors.registry import declare_actors
from domain.errors import StoreRefused, StoreUnavailable
from domain.wire.dead_letters import DATA_HEADER, REASON_HEADER
from domain.wire.messages import (
    MAX_BODY_BYTES,
    QUEUES,
    SUBMIT_EXCHANGE,
    Message,
    dead_letter_arguments,
    queue_arguments,
)
from models.admin.dead_letters import open_dead_letters
from models.db.database import database
from models.trial import open_data
from tests.support.brokers import dead_letter, never, rabbit, working
from tests.support.system.tcp_proxy import proxy_to
from tests.support.waiting import until

LIMIT_S = 30.0


def job_message() -> Message:
    return Message("check_budget", {"job_id": str(uuid4())}, str(uuid4()), 1)


@pytest.fixture
def channel(fresh_amqp_url: str) -> Iterator[Any]:
    connection = pika.BlockingConnection(pika.URLParameters(fresh_amqp_url))
    yield connection.channel()
    connection.close()


def count(channel: Any, queue: str) -> int:
    return int(channel.queue_declare(queue, passive=True).method.message_count)


def test_every_queue_is_a_quorum_queue_and_dead_letters_stay(fresh_amqp_url: str, channel: Any) -> None:
    broker = rabbit(fresh_amqp_url, never)
    broker.declare_topology()
    for queue in QUEUES:
        expected = {queue: queue_arguments(queue), f"{queue}.DQ": queue_arguments(queue)}
        expected[f"{queue}.XQ"] = dead_letter_arguments()
        assert "x-message-ttl" not in expected[f"{queue}.XQ"]
        for name, arguments in expected.items():
            assert arguments["x-queue-type"] == "quorum"
            channel.queue_declare(name, passive=True)  # Raises if the queue is missing.
            channel.queue_declare(name, durable=True, arguments=arguments)  # Raises if its arguments differ.
    channel.exchange_declare("parsegate.submit", passive=True)
    channel.exchange_declare("parsegate.events", passive=True)
    broker.close()


def test_message_headers_identify_the_job_correlation_id_and_tenant(fresh_amqp_url: str, channel: Any) -> None:
    """In its queue, and as a dead letter."""
    labels = {"correlation_id": str(uuid4()), "tenant": "Bäckerei"}
    broker = rabbit(fresh_amqp_url, never, labels_of=lambda kwargs: labels)
    message = job_message()
    broker.send(message)
    seen = channel.basic_get("budget-check")
    assert seen[1].headers.items() >= {"job_id": message.kwargs["job_id"], **labels}.items()
    channel.basic_nack(seen[0].delivery_tag, requeue=True)
    with working(broker):
        until(lambda: count(channel, "budget-check.XQ"), what="a dead letter")
    headers = channel.basic_get("budget-check.XQ", auto_ack=True)[1].headers
    assert headers.pop(REASON_HEADER)
    assert headers.pop(DATA_HEADER) == "live"
    assert headers.items() >= {"job_id": message.kwargs["job_id"], **labels}.items()
    broker.close()


def test_message_waits_out_a_store_outage(fresh_amqp_url: str, channel: Any) -> None:
    away, tries = threading.Event(), []
    away.set()

    def services() -> Context:
        tries.append(away.is_set())
        if away.is_set():
            raise StoreUnavailable("no database")
        raise LookupError("reached the actor")

    def probe() -> None:
        if away.is_set():
            raise StoreUnavailable("still none")

    broker = rabbit(fresh_amqp_url, services, probe)
    with working(broker):
        message = job_message()
        broker.send(message)
        until(lambda: tries, what="the first try")
        away.clear()
        body, reason = dead_letter(channel, "budget-check")
    assert tries[0] is True
    assert tries[-1] is False
    assert json.loads(body)["message_id"] == message.message_id
    assert reason == "LookupError: reached the actor"
    assert count(channel, "budget-check") == 0
    broker.close()


def test_header_that_pika_cannot_decode_does_not_stop_the_worker(
    fresh_amqp_url: str, channel: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Any submitter can send a timestamp in the year 146 billion."""
    broker = rabbit(fresh_amqp_url, never)
    with monkeypatch.context() as patched:
        patched.setattr("pika.data.calendar.timegm", lambda _: 2**62)
        odd = pika.BasicProperties(headers={"at": datetime(2026, 1, 1, tzinfo=UTC)})
        channel.basic_publish("", "submit", b"no order", odd)
    channel.basic_publish(
        "", "submit", b"no order", pika.BasicProperties(headers={b"\xff": "x", "long": "x" * 100_000})
    )
    with working(broker):
        for _ in range(2):
            body, reason = until(lambda: dead_letter(channel, "submit"), what="it is a dead letter")
            assert (body, "JSON" in reason) == (b"no order", True)
    broker.close()


def test_submit_exchange_rejects_internal_messages(fresh_amqp_url: str, channel: Any) -> None:
    """Internal job messages share the submit queue, and their failures count against the job."""
    broker = rabbit(fresh_amqp_url, never)
    internal_message = Message("fetch_source", {"job_id": str(uuid4())}, str(uuid4()), 1).encode()
    forged = pika.BasicProperties(headers={"x-delivery-count": MAX_DELIVERIES})
    channel.basic_publish(SUBMIT_EXCHANGE, "", internal_message, forged)
    with working(broker):
        body, reason = dead_letter(channel, "submit")
    assert body == internal_message
    assert SUBMIT_EXCHANGE in reason
    broker.close()


def test_stopping_worker_requeues_its_messages(fresh_amqp_url: str, channel: Any) -> None:
    tried = threading.Event()

    def services() -> Context:
        tried.set()
        raise StoreUnavailable("no database")

    def probe() -> None:
        raise StoreUnavailable("still none")

    broker = rabbit(fresh_amqp_url, services, probe)
    with working(broker):
        broker.send(job_message())
        assert tried.wait(LIMIT_S)
    until(lambda: count(channel, "budget-check") == 1, what="the message is back")
    assert count(channel, "budget-check.XQ") == 0
    broker.close()


def test_a_message_that_no_worker_finishes_counts_on_its_job(fresh_amqp_url: str, channel: Any) -> None:
    """Otherwise RabbitMQ would drop it silently and the scheduler would resend it forever."""
    reached, counted = threading.Event(), []

    def services() -> Context:
        reached.set()
        raise LookupError("reached the actor")

    outcome = FailureHandler(lambda: None, lambda kwargs, error: counted.append((kwargs, type(error).__name__)))
    broker = RabbitBroker(confirm_delivery=True, middleware=[outcome])
    broker.connect_to(fresh_amqp_url)
    declare_actors(broker, services)
    broker.declare_topology()
    message = job_message()
    broker.send(message)
    for _ in range(MAX_DELIVERIES):
        method = until(lambda: channel.basic_get("budget-check")[0], what="it is handed out again")
        channel.basic_reject(method.delivery_tag, requeue=True)
    with working(broker):
        body, reason = dead_letter(channel, "budget-check")
    assert json.loads(body)["message_id"] == message.message_id
    assert reason.startswith("NeverFinished:")
    assert str(MAX_DELIVERIES) in reason
    assert counted == [(message.kwargs, "NeverFinished")]
    assert not reached.is_set()
    broker.close()


def test_requeue_counts_as_a_delivery_on_every_rabbitmq(
    fresh_amqp_url: str, channel: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """From RabbitMQ 4.3, basic.nack does not count towards the delivery limit."""
    monkeypatch.delattr("pika.channel.Channel.basic_nack")
    broker = rabbit(fresh_amqp_url, never)
    broker.send(job_message())
    consumer = broker.consume("budget-check", prefetch=1, timeout=100)
    message = until(lambda: next(consumer), what="the message")
    message.requeue = True
    consumer.nack(message)
    assert until(lambda: next(consumer), what="the message again").headers["x-delivery-count"] == 1
    consumer.close()
    broker.close()


def test_a_late_acknowledgement_does_not_hit_another_message(fresh_amqp_url: str, channel: Any) -> None:
    broker = rabbit(fresh_amqp_url, never)
    broker.send(job_message())
    first = broker.consume("budget-check", prefetch=1, timeout=100)
    assert isinstance(first, ValidatingConsumer)
    old = until(lambda: next(first), what="the message")
    first.close()
    second = broker.consume("budget-check", prefetch=1, timeout=100)
    again = until(lambda: next(second), what="the message again")
    assert isinstance(old, DeliveredMessage)
    assert isinstance(again, DeliveredMessage)
    assert old.tag == again.tag
    second.ack(old)
    second.nack(old)
    second.close()
    until(lambda: count(channel, "budget-check") == 1, what="the message is still there")
    assert count(channel, "budget-check.XQ") == 0
    broker.close()


def test_message_is_redelivered_after_a_lost_connection(fresh_amqp_url: str) -> None:
    """Its acknowledgement is not sent on another connection."""
    address = urlsplit(fresh_amqp_url)
    assert address.port is not None
    with proxy_to(address.port) as line:
        broker = rabbit(fresh_amqp_url.replace(f":{address.port}/", f":{line.port}/"), never)
        broker.send(job_message())
        consumer = broker.consume("budget-check", prefetch=1, timeout=100)
        held = until(lambda: next(consumer), what="the message")
        line.cut()
        with pytest.raises(ConnectionClosed):
            until(lambda: next(consumer), what="nothing more")
        consumer.ack(held)
        line.resume()
        following = broker.consume("budget-check", prefetch=1, timeout=100)
        assert until(lambda: next(following), what="the message again").message_id == held.message_id
        following.close()
        broker.close()


def test_unreachable_broker_raises_store_unavailable_without_the_password() -> None:
    broker = RabbitBroker(confirm_delivery=True, middleware=[])
    broker.connect_to("amqp://user:hush@127.0.0.1:9/v?connection_attempts=1&socket_timeout=1")
    for call in (broker.declare_topology, lambda: broker.send(job_message())):
        with pytest.raises(StoreUnavailable) as caught:
            call()
        assert "hush" not in str(caught.value)


@pytest.fixture
def silent_url() -> Iterator[str]:
    """A server that accepts connections and never says a word."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        yield f"amqp://user:hush@127.0.0.1:{silent.getsockname()[1]}/v?stack_timeout=0.2"


def test_unresponsive_broker_raises_store_unavailable(silent_url: str) -> None:
    broker = RabbitBroker(confirm_delivery=True, middleware=[])
    broker.connect_to(silent_url)
    for call in (broker.declare_topology, lambda: broker.send(job_message())):
        with pytest.raises(StoreUnavailable, match="RabbitMQ") as caught:
            call()
        assert "hush" not in str(caught.value)
    with pytest.raises(ConnectionClosed):
        broker.consume("budget-check", timeout=100)


def test_broker_access_denial_raises_store_refused(fresh_amqp_url: str) -> None:
    parts = urlsplit(fresh_amqp_url)
    wrong = parts._replace(netloc=parts.netloc.replace(f":{parts.password}@", ":hush@")).geturl()
    for url, words in ((wrong, "ACCESS_REFUSED"), (parts._replace(path="/nowhere").geturl(), "nowhere")):
        broker = RabbitBroker(confirm_delivery=True, middleware=[])
        broker.connect_to(url)
        with pytest.raises(StoreRefused, match=words) as caught:
            broker.declare_topology()
        assert "hush" not in str(caught.value)


def test_event_without_listeners_is_not_an_error(fresh_amqp_url: str) -> None:
    broker = rabbit(fresh_amqp_url, never)
    broker.emit_event("document.parsed", "{}", event_id="e", headers={})
    broker.close()


def test_connection_closed_by_the_server_is_reopened(fresh_amqp_url: str, channel: Any) -> None:
    broker = rabbit(fresh_amqp_url, never)
    broker.send(job_message())
    with broker._pool.channel() as first, broker._pool.channel() as second, broker._pool.channel() as third:
        for pooled in (first, second, third):
            pooled.connection.close()
    broker.send(job_message())
    until(lambda: count(channel, "budget-check") == 2, what="both messages")
    broker.close()


def test_the_embedded_broker_runs_the_same_actors() -> None:
    asked = threading.Event()

    def services() -> Context:
        asked.set()
        raise LookupError("reached")

    broker = EmbeddedBroker(middleware=[FailureHandler(lambda: None)])
    declare_actors(broker, services)
    with working(broker):
        broker.send(job_message())
        assert asked.wait(LIMIT_S)
    assert broker.dead_letters == []


@pytest.mark.tier("full")  # runs in real time
def test_a_queue_that_is_lost_under_a_worker_is_declared_again(fresh_amqp_url: str, channel: Any) -> None:
    came, before = threading.Event(), open_connections()

    def services() -> Context:
        came.set()
        raise LookupError("reached the actor")

    broker = rabbit(fresh_amqp_url, services)
    with working(broker):
        until(lambda: consumers(fresh_amqp_url, "budget-check"), what="the worker listens")
        channel.queue_delete("budget-check")
        until(lambda: consumers(fresh_amqp_url, "budget-check"), what="it is there, and the worker listens again")
        broker.send(job_message())
        assert came.wait(LIMIT_S)
    broker.close()
    assert open_connections() <= before, "one for each try would be left"


@pytest.mark.tier("full")  # runs in real time
def test_deleted_submit_queue_is_redeclared_with_its_binding(fresh_amqp_url: str, channel: Any) -> None:
    """Otherwise RabbitMQ would confirm and then drop every submission sent to the exchange."""
    broker = rabbit(fresh_amqp_url, never)
    with working(broker):
        until(lambda: consumers(fresh_amqp_url, "submit"), what="the worker listens")
        channel.queue_delete("submit")
        until(lambda: consumers(fresh_amqp_url, "submit"), what="it is there, and the worker listens again")
        channel.confirm_delivery()
        channel.basic_publish(SUBMIT_EXCHANGE, "", b"{}", mandatory=True)
        until(lambda: count(channel, "submit.XQ"), what="what is no order is a dead letter")
    broker.close()


def test_deleted_dead_letter_queue_does_not_stop_the_worker(fresh_amqp_url: str, channel: Any) -> None:
    broker = rabbit(fresh_amqp_url, never)
    with working(broker):
        for _ in range(2):
            channel.queue_delete("submit.XQ")
            channel.basic_publish(SUBMIT_EXCHANGE, "", b" " * (MAX_BODY_BYTES + 1))
            channel.basic_publish("", "submit", b"{}")
            until(lambda: seen(fresh_amqp_url, "submit.XQ")[0] == 2, what="both are kept, in a new queue")
            found = sorted(dead_letter(channel, "submit") for _ in range(2))
            assert [len(body) for body, _ in found] == [MAX_BODY_BYTES, 2]
            assert str(MAX_BODY_BYTES + 1) in found[0][1].replace(",", "")
    channel.queue_delete("parse.XQ")
    with open_dead_letters(fresh_amqp_url) as letters:
        assert [letters.count(queue) for queue in QUEUES] == [0] * len(QUEUES)
    broker.close()


def test_a_trial_and_live_data_each_see_only_their_own_dead_letters(fresh_amqp_url, channel, monkeypatch):
    def use_trial(is_trial):
        monkeypatch.setattr(open_data, "_open_trial", open_data._OpenTrial(database.obj, False) if is_trial else None)

    def visible():
        with open_dead_letters(fresh_amqp_url) as letters:
            return sorted(taken.letter.body for taken in letters.take("submit"))

    broker = rabbit(fresh_amqp_url, never)
    with working(broker):
        use_trial(True)
        channel.basic_publish("", "submit", b"trial")
        until(lambda: count(channel, "submit.XQ") == 1, what="the trial's dead letter")
        use_trial(False)
        channel.basic_publish("", "submit", b"live")
        until(lambda: count(channel, "submit.XQ") == 2, what="the live dead letter")
    broker.close()
    channel.basic_publish("", "submit.XQ", b"unmarked")
    until(lambda: count(channel, "submit.XQ") == 3, what="the dead letter of an earlier release")
    assert visible() == [b"live", b"unmarked"]
    use_trial(True)
    assert visible() == [b"trial", b"unmarked"]


def open_connections() -> int:
    """Count this process's open RabbitMQ connections."""
    made = [each for each in gc.get_objects() if isinstance(each, pika.BlockingConnection)]
    # None if the connection was never established
    return sum(each.is_open for each in made if getattr(each, "_impl", None) is not None)


def consumers(url: str, queue: str) -> int:
    """How many listen on a queue; none if it is not there."""
    return seen(url, queue)[1]


def seen(url: str, queue: str) -> tuple[int, int]:
    """The messages and the consumers of a queue that may not be there."""
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        try:
            found = connection.channel().queue_declare(queue, passive=True).method
        except ChannelClosedByBroker:
            return 0, 0
        return int(found.message_count), int(found.consumer_count)


@pytest.mark.tier("full")  # runs in real time
def test_idle_connections_keep_their_heartbeat(fresh_amqp_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Workers and the scheduler send messages and events through this broker. RabbitMQ drops a silent connection."""
    opened, connect = [], pika.BlockingConnection

    def record_connection(parameters: Any) -> Any:
        connection = connect(parameters)
        opened.append(connection)
        return connection

    monkeypatch.setattr(pika, "BlockingConnection", record_connection)
    handled = threading.Semaphore(0)

    def publish_from_a_worker_thread() -> Context:
        broker.emit_event("document.parsed", "{}", event_id="e", headers={})
        handled.release()
        raise LookupError("reached the actor")

    broker = rabbit(f"{fresh_amqp_url}?heartbeat=1", publish_from_a_worker_thread)
    with working(broker):
        broker.send(job_message())
        assert handled.acquire(timeout=LIMIT_S)
        time.sleep(5)  # RabbitMQ gives up after two or three missed heartbeats
        broker.send(job_message())
        assert handled.acquire(timeout=LIMIT_S)
        assert all(connection.is_open for connection in opened)
    broker.close()


def test_only_messages_without_a_consumer_count_as_unattended(fresh_amqp_url: str, channel: Any) -> None:
    broker = rabbit(fresh_amqp_url, never)
    for _ in range(3):
        broker.send(job_message())
    assert (broker.unattended_messages("budget-check"), broker.unattended_messages("parse")) == (3, 0)
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume("budget-check", lambda *delivery: None)
    assert broker.unattended_messages("budget-check") == 0, "a queue with a consumer is busy, not stalled"
    channel.queue_delete("parse")
    with pytest.raises(StoreUnavailable):
        broker.unattended_messages("parse")
    broker.close()
