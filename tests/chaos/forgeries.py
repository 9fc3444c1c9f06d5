"""A steady stream of forged webhooks, none of which may be accepted."""

import json
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from random import Random
from typing import Final
from uuid import UUID

import httpx

from tests.support.gateway_harness import sign
from tests.support.system.installation import SECRET_KEY

EVERY_S: Final = 0.1


@dataclass
class Forgeries:
    """How many were answered so far."""

    refused: int = 0
    accepted: int = 0


@contextmanager
def forging(url: str, job_ids: Sequence[str], random: Random) -> Iterator[Forgeries]:
    """Send forged events to the gateway at `url` until the end, whether it is there or not.

    Args:
        job_ids: jobs that there are; it may grow meanwhile.
    """
    over, count = threading.Event(), Forgeries()

    def forge() -> None:
        with httpx.Client(base_url=url, timeout=5) as http:
            while not over.wait(EVERY_S):
                if job_ids:
                    _send(http, random.choice(job_ids), random, count)

    thread = threading.Thread(target=forge, name="forger")
    thread.start()
    try:
        yield count
    finally:
        over.set()
        thread.join()


def _send(http: httpx.Client, job_id: str, random: Random, count: Forgeries) -> None:
    another = str(UUID(int=random.getrandbits(128), version=4))
    event = {"event_id": another, "event_type": "parse.success", "data": {"id": f"pjb-{another}"}}
    body = json.dumps(event).encode()
    signatures = [None, sign(job_id, body, "ff" * 32), sign(another, body, SECRET_KEY)]
    for signature in signatures:
        headers = {"LC-Signature": signature} if signature is not None else {}
        try:
            answer = http.post(f"/webhooks/llamaparse/{job_id}", content=body, headers=headers)
        except httpx.TransportError:
            continue
        count.accepted += answer.is_success
        count.refused += answer.status_code == 401
