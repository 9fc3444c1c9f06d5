"""Falcon and Dramatiq as their tutorials show them: a thread for each request, and a confirmed `send()` in it.

gunicorn --worker-class gthread --threads 16 bench.peers.wsgi:app
"""

from __future__ import annotations

from typing import Any, Final

import dramatiq
import falcon
from dramatiq.brokers.rabbitmq import RabbitmqBroker

from bench.peers.common import AMQP_URL, QUEUE, is_signed, kwargs_of


class QuorumBroker(RabbitmqBroker):
    """Dramatiq's own, whose queues are quorum queues."""

    def _build_queue_arguments(self, queue_name: str) -> dict[str, Any]:
        arguments: dict[str, Any] = super()._build_queue_arguments(queue_name)  # type: ignore[no-untyped-call]
        return arguments | {"x-queue-type": "quorum"}


broker: Final = QuorumBroker(url=AMQP_URL, confirm_delivery=True)
dramatiq.set_broker(broker)


@dramatiq.actor(queue_name=QUEUE)
def ingest_result(**payload: str) -> None:
    """No worker runs this: only publishing is measured."""


broker.declare_queue(QUEUE, ensure=True)


class Webhook:
    """Takes an event in."""

    def on_post(self, req: falcon.Request, resp: falcon.Response, job_id: str) -> None:
        """204 once RabbitMQ has the message."""
        body = req.bounded_stream.read()
        if not is_signed(job_id, req.get_header("LC-Signature") or "", body):
            raise falcon.HTTPUnauthorized
        ingest_result.send(**kwargs_of(job_id, body))
        resp.status = falcon.HTTP_204


app: Final = falcon.App()
app.add_route("/webhooks/llamaparse/{job_id}", Webhook())
