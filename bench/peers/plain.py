"""The same steps as Dramatiq's actors, in quorum queues, with publisher confirms.

dramatiq bench.peers.plain --processes 2 --threads 4
"""

from typing import Any, Final

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker

from bench.peers import steps


class QuorumBroker(RabbitmqBroker):
    """Dramatiq's own, whose queues are quorum queues."""

    def _build_queue_arguments(self, queue_name: str) -> dict[str, Any]:
        arguments: dict[str, Any] = super()._build_queue_arguments(queue_name)  # type: ignore[no-untyped-call]
        return arguments | {"x-queue-type": "quorum"}


broker: Final = QuorumBroker(url=steps.AMQP_URL, confirm_delivery=True)
dramatiq.set_broker(broker)


@dramatiq.actor(queue_name="peer-plain")
def submit(document_id: str, source: str) -> None:
    """An order."""
    steps.take(document_id, source)
    reserve.send(document_id)


@dramatiq.actor(queue_name="peer-plain")
def reserve(document_id: str) -> None:
    """Its price."""
    if steps.reserve(document_id):
        parse.send(document_id)


@dramatiq.actor(queue_name="peer-plain")
def parse(document_id: str) -> None:
    """The paid call."""
    steps.parse(document_id)
    collect.send(document_id)


@dramatiq.actor(queue_name="peer-plain")
def collect(document_id: str) -> None:
    """The result."""
    if not steps.collect(document_id):
        collect.send_with_options(args=(document_id,), delay=100)
