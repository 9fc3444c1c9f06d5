"""Consumes job events. The queue is durable, so no events are lost while the consumer is down.

AMQP_URL=amqp://events:PASSWORD@rabbitmq:5672/parsegate python examples/listen.py
"""

from __future__ import annotations

import json
import os
from contextlib import suppress

import pika

QUEUE = "events.example"
"""The user `events` may declare queues whose names start with ``events.``."""


def main() -> None:
    """Print each event."""
    with pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])) as connection:
        channel = connection.channel()
        channel.queue_declare(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})
        channel.queue_bind(QUEUE, "parsegate.events", "document.*")
        channel.basic_qos(prefetch_count=20)
        print("ready", flush=True)
        for method, _, body in channel.consume(QUEUE):
            event = json.loads(body)  # a CloudEvent
            # An event can arrive twice, with the same `id`. Process it first, then acknowledge it.
            # Events can arrive out of order. If you store the state, ignore `document.deferred` once its job has ended.
            print(event["type"], event["data"]["document_id"], event["data"]["state"], flush=True)
            channel.basic_ack(method.delivery_tag)


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        main()
