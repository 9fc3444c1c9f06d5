"""Asks the simulator for signed webhooks, and waits for their delivery."""

import hashlib
import hmac
from typing import Any

from tests.support.provider.simulator_control import Provider, Received, Receiver, until

SECRET = "0123456789abcdef" * 4


def signature_of(received: Received) -> str:
    return "sha256=" + hmac.new(SECRET.encode(), received.body, hashlib.sha256).hexdigest()


def hook(receiver: Receiver, path: str = "/hook", **options: Any) -> dict[str, Any]:
    return {"webhook_url": receiver.url + path, "webhook_signing_secret": SECRET, **options}


def settled(provider: Provider, events: int) -> dict[str, int]:
    """Wait until `events` events are delivered, failed or lost, and return the counters."""

    def done() -> dict[str, int] | None:
        counts: dict[str, int] = provider.stats()["webhooks"]
        ended = counts["delivered"] + counts["failed"] + counts["lost"] - counts["doubled"]
        return counts if counts["events"] == events and ended == events else None

    counts: dict[str, int] = until(done, f"{events} events settled")
    return counts
