"""Consumes job events. The queue is durable, so no events are lost while the consumer is down.

AMQP_URL=amqp://events:PASSWORD@rabbitmq:5672/parsegate python examples/listen.py
"""

import json
import os
from contextlib import suppress
from queue import Empty, SimpleQueue

import pika

QUEUE = "events.example"
"""The user `events` may declare queues whose names start with ``events.``."""


def main() -> None:
    """Print each event."""
    # pika calls back on threads of its own, and hides their exceptions. So they only pass things to this thread.
    inbox: SimpleQueue[tuple[pika.spec.Basic.Deliver, bytes]] = SimpleQueue()
    with pika.Connection(pika.URLParameters(os.environ["AMQP_URL"])) as connection:
        channel = connection.channel()
        channel.queue_declare(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})
        channel.queue_bind(QUEUE, "parsegate.events", "document.*")
        channel.basic_qos(prefetch_count=20)
        channel.add_on_cancel_callback(lambda _frame: channel.close())  # as when the queue is deleted
        channel.basic_consume(QUEUE, lambda _channel, method, _properties, body: inbox.put((method, body)))
        print("ready", flush=True)
        while channel.is_open:
            try:
                method, body = inbox.get(timeout=1)
            except Empty:
                continue
            event = json.loads(body)  # a CloudEvent
            # An event can arrive twice, with the same `id`. Process it first, then acknowledge it.
            # Events can arrive out of order. If you store the state, ignore `document.deferred` once its job has ended.
            print(event["type"], event["data"]["document_id"], event["data"]["state"], flush=True)
            channel.basic_ack(method.delivery_tag)
    raise SystemExit("The connection to RabbitMQ or its queue is gone.")


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        main()
