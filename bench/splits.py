"""Experiments for `docs/scale.md`: one tenant floods, and queues, or accounts at the provider, are several.

Parsegate has neither. Each is as small as shows what it would give, with a real RabbitMQ and the simulator's limit.
"""

from __future__ import annotations

import sys
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from hashlib import sha256
from pathlib import Path
from statistics import median
from typing import Any, Final
from uuid import uuid4

import httpx
import pika

from bench.kit import Spread, Table, interleaved
from llamaparse.simulator import SimulatorSettings, serve
from tests.servers import RabbitMQ

FLOOD: Final = "flood"
OTHERS: Final = tuple(f"tenant-{number}" for number in range(24))
"""Each has one document, behind the flood's."""
PARTS: Final = 4
PREFETCH: Final = 4
MESSAGES, CALLS = 200, 24
"""How many the flood has."""
WORK_S: Final = 0.002
"""What a message takes."""
LIMIT: Final = 20
"""Paid calls a second of an account."""
Done = list[tuple[str, float]]
"""For each document its tenant, and the seconds until it was done."""


def part_of(tenant: str, parts: int) -> int:
    """Rendezvous hashing: one more part takes tenants from the others, and nobody else moves."""
    return max(range(parts), key=lambda part: sha256(f"{part} {tenant}".encode()).digest())


def through_queues(amqp_url: str, count: int) -> Mapping[str, float]:
    """One worker takes the messages of so many quorum queues, with a few of each in hand."""
    tenants, done = [*[FLOOD] * MESSAGES, *OTHERS], Done()
    queues = [f"bench-{part}-of-{count}" for part in range(count)]
    with pika.BlockingConnection(pika.URLParameters(amqp_url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for queue in queues:
            channel.queue_declare(queue, durable=True, arguments={"x-queue-type": "quorum"})
        for tenant in tenants:
            channel.basic_publish("", queues[part_of(tenant, count)], tenant.encode(), mandatory=True)
        begun = time.perf_counter()

        def work(_: Any, method: Any, __: Any, body: bytes) -> None:
            time.sleep(WORK_S)
            channel.basic_ack(method.delivery_tag)
            done.append((body.decode(), time.perf_counter() - begun))

        channel.basic_qos(prefetch_count=PREFETCH)
        for queue in queues:
            channel.basic_consume(queue, work)
        while len(done) < len(tenants):
            connection.process_data_events(1)
    return figures(tenants, done)


def through_accounts(accounts: Sequence[httpx.Client], *, by_tenant: bool) -> Mapping[str, float]:
    """Each account sends at its own pace: its tenants' documents, or whichever is next.

    Raises:
        httpx.HTTPStatusError: a call was refused, as with 429.
    """
    tenants, count = [*[FLOOD] * CALLS, *OTHERS], len(accounts)
    lines = [deque(tenants)] * count
    if by_tenant:
        lines = [deque(tenant for tenant in tenants if part_of(tenant, count) == part) for part in range(count)]
    begun = time.perf_counter()
    with ThreadPoolExecutor(count) as pool:
        sent = pool.map(partial(_send_all, begun), accounts, lines)
        return figures(tenants, [one for done in sent for one in done])


def _send_all(begun: float, account: httpx.Client, line: deque[str]) -> Done:
    done = Done()
    while True:
        try:
            tenant = line.popleft()
        except IndexError:
            return done
        # Since the last answer: when the provider counted that call is not known more exactly.
        may_at = time.perf_counter() + 1 / LIMIT
        # A file belongs to its account, so that the choice is made before the upload.
        letter = {"file": ("letter.txt", f"Letter {uuid4()}".encode())}
        file = account.post("/api/v1/beta/files", files=letter, data={"purpose": "parse"}).raise_for_status()
        time.sleep(max(0.0, may_at - time.perf_counter()))
        said = {"file_id": file.json()["id"], "tier": "fast", "version": "latest"}
        account.post("/api/v2/parse", json=said).raise_for_status()
        done.append((tenant, time.perf_counter() - begun))


def figures(ordered: Sequence[str], done: Done) -> Mapping[str, float]:
    """Documents a second, and how long the other tenants waited, in milliseconds.

    Raises:
        SystemExit: not each was done once.
    """
    if sorted(tenant for tenant, _ in done) != sorted(ordered):
        sys.exit(f"not each of {len(ordered)} documents was done once: {len(done)} were")
    waits = [1000 * seconds for tenant, seconds in done if tenant != FLOOD]
    return {"rate": len(done) / max(seconds for _, seconds in done), "p50_ms": median(waits), "most_ms": max(waits)}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The comparison."""
    with ExitStack() as stack:
        broker = RabbitMQ(folder / "rabbitmq")
        stack.callback(broker.stop)
        broker.start()
        accounts = [_account(stack) for _ in range(PARTS)]
        subjects: dict[str, Callable[[], Mapping[str, float]]] = {
            "one queue": partial(through_queues, broker.url, 1),
            f"{PARTS} queues, by tenant": partial(through_queues, broker.url, PARTS),
            "one account": partial(through_accounts, accounts[:1], by_tenant=False),
            f"{PARTS} accounts, by tenant": partial(through_accounts, accounts, by_tenant=True),
            f"{PARTS} accounts, whichever is free": partial(through_accounts, accounts, by_tenant=False),
        }
        found = interleaved(rounds, subjects, say)
    return Table(
        name="splits",
        columns=("experiment", "documents/s", "the others wait, p50 ms", "the last of them, ms"),
        rows=[(label, *(Spread.of(values).shown() for values in each.values())) for label, each in found.items()],
        data=found,
        bars=[(label, Spread.of(each["p50_ms"])) for label, each in found.items()],
        unit="milliseconds that other tenants wait behind a flood",
    )


def _account(stack: ExitStack) -> httpx.Client:
    settings = SimulatorSettings(latency_s=0, parse_limit=f"{LIMIT}/1", upload_limit="1000/1")
    simulator = stack.enter_context(serve(settings, "127.0.0.1", 0))
    return stack.enter_context(httpx.Client(base_url=simulator.base_url, headers={"Authorization": "Bearer llx-test"}))
