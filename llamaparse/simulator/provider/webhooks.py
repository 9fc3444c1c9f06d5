"""Deliver a job's events to its webhooks as the provider does, with optional faults.

Follows the provider's webhook page and SDK 2.21.0 (`parsing_create_params.WebhookConfiguration`).
"""

import asyncio
import hashlib
import hmac
import json
import time
import uuid
from collections import Counter
from collections.abc import Coroutine
from dataclasses import dataclass, field
from typing import Final

import httpx

from llamaparse.simulator.api.parse_request import Event, WebhookConfiguration
from llamaparse.simulator.faults import Faults
from llamaparse.simulator.provider.background import BackgroundTasks
from llamaparse.simulator.settings import SimulatorSettings

USER_AGENT: Final = "llamaindex-webhook-service/1.0"
MAX_CONCURRENT_REQUESTS: Final = 32
"""Further requests wait outside httpx, whose pool scans all its waiters whenever a request ends."""
COUNTS: Final = (
    "events",
    "sent",
    "attempts",
    "delivered",
    "failed",
    "failed_attempts",
    "lost",
    "doubled",
    "late",
    "reordered",
    "badly_signed",
    "unsigned",
)
"""The counters, in order: subscribed events, deliveries started (two for a doubled event), requests, successful
deliveries, abandoned deliveries, failed requests, and the events affected by each fault.
"""


@dataclass(frozen=True)
class Delivery:
    """One event for one webhook."""

    event_id: str
    event: Event
    body: bytes


@dataclass(eq=False)
class Channel:
    """One webhook of one job. Its events are sent one at a time, in order.

    Attributes:
        buffered: with the `webhook-reordered` fault, the events waiting for the job to end; otherwise None.
        tasks: every delivery task started for it.
    """

    configuration: WebhookConfiguration
    buffered: list[Delivery] | None
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    tasks: list[asyncio.Task[None]] = field(default_factory=list)


class WebhookSender:
    def __init__(self, settings: SimulatorSettings, faults: Faults, background: BackgroundTasks) -> None:
        self._settings = settings
        self._faults = faults
        self._background = background
        self._client: httpx.AsyncClient | None = None
        self._senders = asyncio.Semaphore(MAX_CONCURRENT_REQUESTS)
        self.counts: Counter[str] = Counter(dict.fromkeys(COUNTS, 0))

    def channel(self, configuration: WebhookConfiguration) -> Channel:
        return Channel(configuration, [] if self._faults.fires("webhook-reordered") else None)

    def emit(self, channel: Channel, job_id: str, event: Event, *, last: bool) -> None:
        """Send an event if the webhook subscribes to it. `last` marks the job's final event."""
        if channel.configuration.subscribes_to(event):
            self.counts["events"] += 1
            delivery = _build_delivery(channel.configuration, job_id, event)
            if self._faults.fires("webhook-lost"):
                self.counts["lost"] += 1
            elif channel.buffered is not None:
                channel.buffered.append(delivery)
            else:
                self._send(channel, delivery)
        if last and channel.buffered:
            self.counts["reordered"] += len(channel.buffered)
            for delivery in reversed(channel.buffered):
                self._send(channel, delivery)
            channel.buffered.clear()

    async def drain(self, channels: tuple[Channel, ...]) -> None:
        """Wait until every delivery started so far has succeeded or been abandoned."""
        tasks = [task for channel in channels for task in channel.tasks]
        if tasks:
            await asyncio.wait(tasks)

    async def close(self) -> None:
        if self._client is not None:
            await self._client.aclose()
            self._client = None

    def _send(self, channel: Channel, delivery: Delivery) -> None:
        if self._faults.fires("webhook-late"):
            self.counts["late"] += 1
            self._start(channel, self._deliver_late(channel, delivery))
        else:
            self._start(channel, self._deliver_in_order(channel, delivery))
        if self._faults.fires("webhook-doubled"):
            self.counts["doubled"] += 1
            self._start(channel, self._deliver_in_order(channel, delivery))

    def _start(self, channel: Channel, coroutine: Coroutine[object, object, None]) -> None:
        channel.tasks.append(self._background.start(coroutine))

    async def _deliver_in_order(self, channel: Channel, delivery: Delivery) -> None:
        async with channel.lock:  # asyncio.Lock is fair: first come, first served
            await self._deliver(channel.configuration, delivery)

    async def _deliver_late(self, channel: Channel, delivery: Delivery) -> None:
        await asyncio.sleep(self._settings.webhook_late_s)
        await self._deliver(channel.configuration, delivery)

    async def _deliver(self, configuration: WebhookConfiguration, delivery: Delivery) -> None:
        """Retry until a 2xx response or until the attempts run out."""
        self.counts["sent"] += 1
        headers = self._headers(configuration, delivery)
        for wait_s in (0.0, *self._settings.webhook_retry_waits):
            await asyncio.sleep(wait_s)
            self.counts["attempts"] += 1
            if await self._attempt(configuration.webhook_url or "", headers, delivery.body):
                self.counts["delivered"] += 1
                return
            self.counts["failed_attempts"] += 1
        self.counts["failed"] += 1

    async def _attempt(self, url: str, headers: dict[str, str], body: bytes) -> bool:
        if self._client is None:
            # The timeout is applied below.
            self._client = httpx.AsyncClient(verify=httpx.create_ssl_context(), trust_env=False, timeout=None)  # noqa: S113
        try:
            async with self._senders, asyncio.timeout(self._settings.webhook_timeout_s):
                response = await self._client.post(url, headers=headers, content=body)
        except httpx.HTTPError, httpx.InvalidURL, UnicodeError, TimeoutError:
            return False
        return response.is_success

    def _headers(self, configuration: WebhookConfiguration, delivery: Delivery) -> dict[str, str]:
        custom = {name.lower(): str(value) for name, value in (configuration.webhook_headers or {}).items()}
        headers = custom | {
            "content-type": "application/json",
            "user-agent": USER_AGENT,
            "x-webhook-event-id": delivery.event_id,
            "x-webhook-event-type": delivery.event,
        }
        secret = configuration.webhook_signing_secret
        if self._faults.fires("webhook-unsigned"):
            self.counts["unsigned"] += 1
            secret = None
        elif self._faults.fires("webhook-badly-signed"):
            self.counts["badly_signed"] += 1
            secret = f"not {secret}"
        if secret is not None:
            headers["lc-signature"] = signature(secret, delivery.body)
        return headers


def signature(secret: str, body: bytes) -> str:
    """The value of `LC-Signature`: HMAC-SHA256 of the raw body, keyed with the secret's characters."""
    return "sha256=" + hmac.new(secret.encode(), body, hashlib.sha256).hexdigest()


def _build_delivery(configuration: WebhookConfiguration, job_id: str, event: Event) -> Delivery:
    """Build an event. In the default format, `string`, the body is a JSON string that contains JSON."""
    event_id = str(uuid.uuid4())
    payload = json.dumps(
        {
            "event_id": event_id,
            "event_type": event,
            "timestamp": time.time(),
            "data": {"id": job_id, "job_id": job_id},
        }
    )
    if configuration.webhook_output_format != "json":
        payload = json.dumps(payload)
    return Delivery(event_id, event, payload.encode())
