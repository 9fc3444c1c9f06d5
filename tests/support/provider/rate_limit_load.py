"""The provider's limit under load: four worker processes, counted by the simulator itself.

They have two threads each, which is what two cores keep busy: more would take orders in while others are to be sent.

Each test of it is a file of its own, so that they run beside each other: mostly they wait.
"""

from __future__ import annotations

import time
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

import pika

from tests.support.samples.documents import TestDocument
from tests.support.samples.fifty_documents import stats_of, submit_message
from tests.support.system.installation import Start, installation

WORKERS = 4
LIMIT_S = 240.0


@dataclass(frozen=True)
class Load:
    """So many documents, at a provider that lets through `count` of them in `seconds`."""

    count: int
    seconds: int
    documents: int

    @property
    def permitted_s(self) -> float:
        """How long so many documents take at the permitted rate."""
        return self.documents * self.seconds / self.count

    @property
    def simulator(self) -> tuple[str, ...]:
        """The command that starts such a provider."""
        return ("simulator", "--port", "0", "--parse-limit", f"{self.count}/{self.seconds}")


LOAD = Load(50, 10, 500)


@dataclass(frozen=True)
class Run:
    """What came of it, by the simulator's own count.

    Args:
        used: the part of the permitted rate that was used, from the first order to the last paid call.
    """

    refused: int
    used: float
    peak: int


def order_messages(folder: Path, count: int) -> list[bytes]:
    """Orders of small documents, no two alike."""
    messages = []
    for number in range(count):
        path = folder / f"letter-{number}.txt"
        path.write_text(f"Letter {number}\nabout policy {uuid4()}\n")
        messages.append(submit_message(TestDocument(path.name, path, (), "text"), "fast", uuid4()))
    return messages


def run(amqp_url: str, simulator_url: str, messages: list[bytes], load: Load) -> Run:
    """Order everything at once, and wait until the last document was paid for."""
    began_at = time.monotonic()
    connection = pika.BlockingConnection(pika.URLParameters(amqp_url))
    channel = connection.channel()
    channel.confirm_delivery()
    for message in messages:
        channel.basic_publish("", "submit", message, mandatory=True)
    connection.close()
    while (made := int(stats_of(simulator_url)["jobs_created"])) < load.documents:
        assert time.monotonic() < began_at + LIMIT_S, f"{made} of {load.documents} made"
        time.sleep(0.25)
    took_s = time.monotonic() - began_at
    stats = stats_of(simulator_url)
    assert all(count == 1 for count in stats["by_parsegate_job"].values())
    return Run(int(stats["answers_429"]), load.permitted_s / took_s, int(stats["max_creates_in_window"]))


def pace_of(start_program: Start, amqp_url: str, postgres_url: str, folder: Path, told: str) -> Run:
    """Five hundred documents at a provider that lets through 50 in 10 seconds.

    Args:
        told: what the workers are told of that limit.
    """
    messages = order_messages(folder, LOAD.documents)
    with installation(
        *(start_program, amqp_url, postgres_url, folder),
        workers=[("worker", "--threads", "2")] * WORKERS,
        simulator=LOAD.simulator,
        PARSEGATE_PARSE_LIMIT=told,
    ) as system:
        done = run(amqp_url, system.simulator_url, messages, LOAD)
    print(done)
    return done
