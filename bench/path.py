"""End-to-end throughput in documents per second, from the submit message to the result event.

The provider is the simulator, which responds immediately and rejects nothing. Each installation shares the machine's
cores with it, RabbitMQ and PostgreSQL, and only one is loaded at a time.
"""

import json
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, Final
from uuid import UUID, uuid4
from zipfile import ZipFile

import pika
import psycopg
from pika.exceptions import ChannelClosedByBroker

from bench.kit import ROOT, Spread, Table, busy_s, cpu_s, interleaved, is_full, is_installed, ratio
from bench.peers.steps import EVENTS, SCHEMA
from domain.ratelimit.policy import PUBLISHED, EndpointGroup
from domain.settings import SIMULATOR_KEY
from tests.support.samples.documents import TestDocument
from tests.support.samples.fifty_documents import submit_message
from tests.support.system.installation import start_processes
from tests.support.system.processes import Program
from tests.support.system.servers import Postgres, RabbitMQ
from tests.support.waiting import until

PARSEGATE, CELERY, DRAMATIQ = "Parsegate", "Celery 5, PostgreSQL", "plain Dramatiq, PostgreSQL"
DOCUMENTS: Final = 100
"""In each round, for every system."""
QUICK: Final = 4
"""How many in a quick run."""
LIMIT_S: Final = 300.0
START_S: Final = 30.0
PACE: Final = PUBLISHED[EndpointGroup.CREATE]
"""The default limit, which Parsegate keeps here too. A round submits no more documents than it allows at once."""
PROVIDER_LIMITS: Final = ("--parse-limit", "100000/1", "--upload-limit", "100000/1")
Message = tuple[bytes, pika.BasicProperties]


@dataclass(frozen=True)
class Subject:
    """An installation that runs.

    Args:
        queue: where its orders go.
        events: the exchange on which it tells of results.
        order: the message that orders a document.
        sessions: of its processes.
        settings: what they were told.
    """

    queue: str
    events: str
    order: Callable[[UUID, Path], Message]
    sessions: Sequence[int]
    settings: Mapping[str, str] = field(default_factory=dict)


def starter(folder: Path, stack: ExitStack, started: list[Program] | None = None) -> Callable[..., Program]:
    """Starts Parsegate's programs, as many as wanted, which end with the stack.

    Args:
        started: gets each of them.
    """

    def start(*command: str, **options: Any) -> Program:
        program = stack.enter_context(Program(*command, folder=folder, **options))
        if started is not None:
            started.append(program)
        return program

    return start


def installed(
    folder: Path, broker: RabbitMQ, postgres: Postgres, stack: ExitStack, *, workers: int = 2, **settings: str
) -> Subject:
    """Gateway, workers and a clock, which keep the provider's published pace.

    Args:
        workers: how many processes; by default one for each core of two.
        settings: over those; `LLAMA_CLOUD_BASE_URL` says where the provider is.
    """
    programs: list[Program] = []
    # With another key, a trial probes the simulator before each create call. Live work makes no such request.
    environment: dict[str, Any] = {"LLAMA_CLOUD_API_KEY": SIMULATOR_KEY, **settings}
    started = start_processes(
        starter(folder, stack, programs),
        broker.url,
        postgres.url,
        folder,
        workers=[("worker", "--processes", str(workers))] if workers else [],
        simulator=None,
        **environment,
    )
    sessions = [program.process.pid for program in programs if program.process.poll() is None]

    def order(document_id: UUID, path: Path) -> Message:
        document = TestDocument(path.name, path, (), "text")
        return submit_message(document, "fast", document_id), pika.BasicProperties(delivery_mode=2)

    return Subject("submit", "parsegate.events", order, sessions, started.settings)


def create_database(postgres: Postgres, name: str) -> str:
    """Create an empty database and return its URL."""
    with psycopg.connect(postgres.url, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
    return postgres.url.rpartition("/")[0] + f"/{name}"


def start_peer(
    name: str, folder: Path, broker: RabbitMQ, postgres: Postgres, provider_url: str, stack: ExitStack
) -> Subject:
    """One of the others, with a database of its own."""
    database_url = create_database(postgres, name)
    with psycopg.connect(database_url) as connection:
        connection.execute(SCHEMA)
    (folder / name).mkdir()
    environment = {
        "PYTHONPATH": str(ROOT),
        "PEER_AMQP_URL": broker.url,
        "PEER_DATABASE_URL": database_url,
        "PEER_PROVIDER_URL": provider_url,
        "PEER_STORE": str(folder / name),
    }
    commands = {
        "celery": ["--app=bench.peers.celery_app", "worker", "--concurrency=4", "--without-gossip", "--without-mingle"],
        "dramatiq": ["bench.peers.plain", "--processes=2", "--threads=8"],
    }
    executable, *arguments = [sys.executable, "-m", name, *commands[name]]
    program = stack.enter_context(Program(*arguments, folder=folder, environment=environment, executable=executable))
    queue = {"celery": "peer-celery", "dramatiq": "peer-plain"}[name]
    until(lambda: has_consumer(broker, queue), START_S)
    order = _celery_order if name == "celery" else partial(_dramatiq_order, queue)
    return Subject(queue, EVENTS, order, [program.process.pid])


def has_consumer(broker: RabbitMQ, queue: str) -> bool:
    """Whether somebody takes messages from a queue."""
    with pika.BlockingConnection(pika.URLParameters(broker.url)) as connection:
        try:
            return bool(connection.channel().queue_declare(queue, passive=True).method.consumer_count)
        except ChannelClosedByBroker:
            return False  # it is not there yet


def _celery_order(document_id: UUID, path: Path) -> Message:
    options = {
        "lang": "py",
        "task": "bench.peers.celery_app.submit",
        "id": str(document_id),
        "root_id": str(document_id),
    }
    body = json.dumps([[str(document_id), path.as_uri()], {}, {}]).encode()
    return body, pika.BasicProperties("application/json", "utf-8", options, 2)


def _dramatiq_order(queue: str, document_id: UUID, path: Path) -> Message:
    options = {"queue_name": queue, "actor_name": "submit", "args": [str(document_id), path.as_uri()]}
    rest = {"kwargs": {}, "options": {}, "message_id": str(document_id), "message_timestamp": int(time.time() * 1000)}
    return json.dumps(options | rest).encode(), pika.BasicProperties(delivery_mode=2)


def new_submissions(subject: Subject, folder: Path, count: int) -> Sequence[Message]:
    """Write so many documents that nobody has seen; answers the messages that order them."""
    orders = []
    for _ in range(count):
        document_id = uuid4()
        path = folder / f"{document_id}.txt"
        path.write_text(f"Letter {document_id}\nabout a policy\n")
        orders.append(subject.order(document_id, path))
    return orders


def parse_all(subject: Subject, folder: Path, broker: RabbitMQ, count: int) -> Mapping[str, float]:
    """Order so many documents at once, and wait until each was told of.

    Raises:
        SystemExit: one was not, in time.
    """
    orders = new_submissions(subject, folder, count)
    with pika.BlockingConnection(pika.URLParameters(broker.url)) as connection:
        channel = connection.channel()
        queue = str(channel.queue_declare("", exclusive=True).method.queue)
        channel.exchange_declare(subject.events, "topic", durable=True)
        channel.queue_bind(queue, subject.events, "document.parsed")
        channel.confirm_delivery()
        before, begun = (sum(map(cpu_s, subject.sessions)), busy_s()), time.perf_counter()
        for body, properties in orders:
            channel.basic_publish("", subject.queue, body, properties, mandatory=True)
        told = channel.consume(queue, auto_ack=True, inactivity_timeout=LIMIT_S)
        for number, (method, _, _) in enumerate(islice(told, count)):
            if method is None:
                sys.exit(f"{subject.queue}: {number} of {count} documents in {LIMIT_S:g} s")
        took_s = time.perf_counter() - begun
        channel.cancel()
    used_s = sum(map(cpu_s, subject.sessions)) - before[0], busy_s() - before[1]
    return {"rate": count / took_s, "cpu_ms": used_s[0] * 1000 / count, "all_ms": used_s[1] * 1000 / count}


def rest(subject: Subject) -> None:
    """Let Parsegate make as many calls at once as its pace allows, as after some seconds without any."""
    with psycopg.connect(subject.settings["PARSEGATE_DATABASE_URL"]) as database:
        database.execute("DELETE FROM slot")


def parse_at_once(subject: Subject, folder: Path, broker: RabbitMQ, count: int) -> Mapping[str, float]:
    """The same for Parsegate, which waits for no slot."""
    rest(subject)
    return parse_all(subject, folder, broker, min(count, PACE.count))


def linked_files_in(store: Path) -> int:
    """How many downloaded files one of the archives in a store has."""
    with ZipFile(next(store.rglob("*.zip"))) as archive:
        return sum(name.startswith("files/") for name in archive.namelist())


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The comparison."""
    documents = folder / "documents"
    documents.mkdir()
    with ExitStack() as stack:
        broker, postgres = RabbitMQ(folder / "rabbitmq"), Postgres(folder / "postgres")
        for server in (broker, postgres):
            stack.callback(server.stop)
            server.start()
        provider = starter(folder, stack)("simulator", "--port", "0", "--latency", "0", *PROVIDER_LIMITS)
        provider_url = provider.ready_url()
        subjects = {PARSEGATE: installed(folder, broker, postgres, stack, LLAMA_CLOUD_BASE_URL=provider_url)}
        for label, name in ((CELERY, "celery"), (DRAMATIQ, "dramatiq")):
            if is_full(seconds) or is_installed(name):
                subjects[label] = start_peer(name, folder, broker, postgres, provider_url, stack)
        count = DOCUMENTS if is_full(seconds) else QUICK
        measured = {label: partial(parse_all, subject, documents, broker, count) for label, subject in subjects.items()}
        measured[PARSEGATE] = partial(parse_at_once, subjects[PARSEGATE], documents, broker, count)
        for measure in measured.values():  # A connection prepares a statement only after several uses.
            measure()
        ours, theirs = linked_files_in(folder / "data"), linked_files_in(folder / "dramatiq")
        if ours != theirs:
            sys.exit(f"Parsegate stores {ours} linked files and the peers {theirs}. Update bench/peers/steps.py.")
        return table(interleaved(rounds, measured, say))


def table(found: Mapping[str, Mapping[str, Sequence[float]]]) -> Table:
    """What it says."""
    rate = {label: Spread.of(each["rate"]) for label, each in found.items()}
    rows = [
        (
            *(label, spread.shown(1), f"{ratio(found, label, CELERY):.2f}" if CELERY in found else ""),
            *(Spread.of(found[label][name]).shown(1) for name in ("cpu_ms", "all_ms")),
        )
        for label, spread in rate.items()
    ]
    return Table(
        name="path",
        columns=("system", "documents/s", "vs. Celery", "application CPU ms/document", "total CPU ms/document"),
        rows=rows,
        data=found,
    )
