"""Load tests of the provider's rate limit with four worker processes, measured by the simulator.

Each worker has two threads, enough for two cores: more would accept submissions while others wait to be sent. Each test
has its own file so that they run in parallel, since they mostly wait.
"""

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
    """A number of documents, and a provider that accepts `count` of them in `seconds`."""

    count: int
    seconds: int
    documents: int

    @property
    def permitted_s(self) -> float:
        """The seconds that the documents take at the permitted rate."""
        return self.documents * self.seconds / self.count

    @property
    def simulator(self) -> tuple[str, ...]:
        """The command that starts such a provider."""
        return ("simulator", "--port", "0", "--parse-limit", f"{self.count}/{self.seconds}")


LOAD = Load(50, 10, 500)


@dataclass(frozen=True)
class Run:
    """The simulator's counts. `used` is the share of the rate limit used from first submission to last create call."""

    refused: int
    used: float
    peak: int


def submit_messages(folder: Path, count: int) -> list[bytes]:
    """Build submit messages for small, distinct documents."""
    messages = []
    for number in range(count):
        path = folder / f"letter-{number}.txt"
        path.write_text(f"Letter {number}\nabout policy {uuid4()}\n")
        messages.append(submit_message(TestDocument(path.name, path, (), "text"), "fast", uuid4()))
    return messages


def run(amqp_url: str, simulator_url: str, messages: list[bytes], load: Load) -> Run:
    """Submit everything at once, and wait until the provider has created every job."""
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


def measure_rate(start_program: Start, amqp_url: str, postgres_url: str, folder: Path, told: str) -> Run:
    """Send 500 documents to a provider that allows 50 per 10 seconds. `told` is the workers' configured limit."""
    messages = submit_messages(folder, LOAD.documents)
    with installation(
        *(start_program, amqp_url, postgres_url, folder),
        workers=[("worker", "--threads", "2")] * WORKERS,
        simulator=LOAD.simulator,
        PARSEGATE_PARSE_LIMIT=told,
    ) as system:
        done = run(amqp_url, system.simulator_url, messages, LOAD)
    print(done)
    return done
