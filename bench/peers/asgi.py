"""FastAPI and aio-pika: one awaited, confirmed publish for each request.

uvicorn bench.peers.asgi:app
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

import aio_pika
from fastapi import FastAPI, HTTPException, Request, Response

from bench.peers.common import AMQP_URL, QUEUE, is_signed, message


@asynccontextmanager
async def connected(app: FastAPI) -> AsyncIterator[None]:
    """One robust connection with one confirming channel."""
    connection = await aio_pika.connect_robust(AMQP_URL)
    async with connection:
        channel = await connection.channel(publisher_confirms=True)
        await channel.declare_queue(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})
        app.state.exchange = channel.default_exchange
        yield


async def take_event(job_id: str, request: Request) -> Response:
    """204 once RabbitMQ has the message."""
    body = await request.body()
    if not is_signed(job_id, request.headers.get("lc-signature", ""), body):
        raise HTTPException(401)
    amqp_message = aio_pika.Message(
        message(job_id, body), delivery_mode=aio_pika.DeliveryMode.PERSISTENT, content_type="application/json"
    )
    await request.app.state.exchange.publish(amqp_message, routing_key=QUEUE, mandatory=True)
    return Response(status_code=204)


app: Final = FastAPI(lifespan=connected)
app.add_api_route("/webhooks/llamaparse/{job_id}", take_event, methods=["POST"], status_code=204)
