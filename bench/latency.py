"""Latency from the provider finishing a job to the result being stored and published, or returned by the SDK.

With webhooks, it is measured with one document at a time, then at half of Parsegate's maximum throughput.
`bench.polled` has the rows without webhooks. Finish times come from the provider's clock.
"""

import json
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import mean, median
from typing import Final
from uuid import uuid4

import pika

from bench import polled
from bench.kit import Spread, Table, interleaved, is_full
from bench.path import PACE, Message, Subject, installed, parse_all
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from llamaparse.simulator.provider.job import Job
from tests.support.system.servers import Postgres, RabbitMQ

IDLE, LOADED, SDK = "Parsegate with webhooks, idle", "Parsegate with webhooks, at half load", "SDK, jobs of 0.3 s"
PARSE_S: Final = 0.3
PAUSE_S: Final = 0.1
LIMIT_S: Final = 60.0
TARGET_MEAN_MS: Final = 2000
TARGET_SLOWEST_MS: Final = 6000
TARGET_BEHIND_SDK_MS: Final = 300


def ended_at(simulator: RunningSimulator, is_it: Callable[[Job], bool]) -> float:
    """When the provider ended a job, on this process's monotonic clock."""
    [job] = filter(is_it, list(simulator.simulator.jobs))
    assert job.ended_at is not None, f"{job.id} has not ended"
    return job.ended_at


def is_of(document_id: str, job: Job) -> bool:
    """True if the provider's job is a document's."""
    return job.metadata.get("parsegate_document") == document_id


def noted(delays_ms: list[float], measure: Callable[[], Sequence[float]]) -> Mapping[str, float]:
    """A round's middle delay in milliseconds; all of them are kept, for the mean and the slowest."""
    found = [delay_s * 1000 for delay_s in measure()]
    delays_ms += found
    return {"p50_ms": median(found), "slowest_ms": max(found)}


def by_parsegate(
    subject: Subject, simulator: RunningSimulator, folder: Path, broker: RabbitMQ, count: int, rate: float | None
) -> list[float]:
    """Seconds from a job's end to its event, of each document.

    Args:
        rate: documents a second; None waits for each before the next one.
    """
    delays = list[float]()
    with pika.BlockingConnection(pika.URLParameters(broker.url)) as connection:
        channel = connection.channel()
        queue = str(channel.queue_declare("", exclusive=True).method.queue)
        channel.queue_bind(queue, subject.events, "document.parsed")

        def submit() -> None:
            document_id = uuid4()
            path = folder / f"{document_id}.txt"
            path.write_text(f"Letter {document_id}\n")
            body, properties = make(document_id, path)
            channel.basic_publish("", subject.queue, body, properties, mandatory=True)

        make: Callable[..., Message] = subject.order
        begun, ordered = time.monotonic(), 1
        submit()
        for method, _, event in channel.consume(queue, auto_ack=True, inactivity_timeout=0.02):
            now = time.monotonic()
            if method is not None:
                document_id = json.loads(event)["data"]["document_id"]
                delays.append(now - ended_at(simulator, partial(is_of, document_id)))
            if len(delays) == count:
                break
            assert now < begun + LIMIT_S + count, f"{len(delays)} of {count} documents"
            is_time = len(delays) == ordered if rate is None else now > begun + ordered / rate
            if ordered < count and is_time:
                ordered += 1
                submit()
        channel.cancel()
    return delays


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The comparison."""
    documents, count = folder / "documents", max(5, round(6 * seconds))
    documents.mkdir()
    with ExitStack() as stack:
        broker, postgres = RabbitMQ(folder / "rabbitmq"), Postgres(folder / "postgres")
        for server in (broker, postgres):
            stack.callback(server.stop)
            server.start()
        settings = SimulatorSettings(latency_s=PARSE_S, parse_limit="1000/1", upload_limit="1000/1")
        simulator = stack.enter_context(serve(settings, "127.0.0.1", 0))
        subject = installed(folder, broker, postgres, stack, LLAMA_CLOUD_BASE_URL=simulator.base_url)
        ours = partial(by_parsegate, subject, simulator, documents, broker)
        half_load = parse_all(subject, documents, broker, min(2 * count, PACE.count))["rate"] / 2
        say(f"half load is {half_load:.1f} documents a second")
        subjects: dict[str, Callable[[], Sequence[float]]] = {
            IDLE: partial(ours, count, None),
            LOADED: partial(ours, count, half_load),
            SDK: partial(polled.by_sdk, simulator, count),
        }
        every: dict[str, list[float]] = {label: [] for label in subjects}
        measured = {label: partial(noted, every[label], subject) for label, subject in subjects.items()}
        found = interleaved(rounds, measured, say)
    say("measuring without webhooks")
    return table(found, every, polled.measure(folder, is_full=is_full(seconds)), half_load)


def table(
    found: Mapping[str, Mapping[str, Sequence[float]]],
    every: Mapping[str, Sequence[float]],
    without_webhooks: Mapping[str, Sequence[float]],
    half_load: float,
) -> Table:
    """Build the table. All delays are in milliseconds.

    Args:
        every: the delays of all rounds.
        without_webhooks: the delays of the rows that run once.
        half_load: documents a second.
    """
    medians = {label: Spread.of(each["p50_ms"]).shown() for label, each in found.items()}
    medians |= {label: f"{median(delays):,.0f}" for label, delays in without_webhooks.items()}
    rows = [
        (label, medians[label], f"{mean(delays):,.0f}", f"{max(delays):,.0f}")
        for label, delays in {**every, **without_webhooks}.items()
    ]
    ours = [delays for label, delays in without_webhooks.items() if label.startswith(polled.PARSEGATE)]
    worst_mean, slowest = max(map(mean, ours)), max(map(max, ours))
    ours_of_five = without_webhooks[f"{polled.PARSEGATE}, {polled.FIVE_AT_A_TIME}"]
    behind_ms = mean(ours_of_five) - mean(without_webhooks[f"{polled.SDK}, {polled.FIVE_AT_A_TIME}"])
    summary = {label: {"mean_ms": mean(each), "slowest_ms": max(each)} for label, each in without_webhooks.items()}
    return Table(
        name="latency",
        columns=("client", "p50 ms", "mean ms", "slowest ms"),
        rows=rows,
        data={"delays": found, "half_load": half_load, "without_webhooks": summary},
        targets=[
            (f"without webhooks, within 2 s on average: {worst_mean:,.0f} ms", worst_mean <= TARGET_MEAN_MS),
            (f"and within 6 s at most: {slowest:,.0f} ms", slowest <= TARGET_SLOWEST_MS),
            (f"five jobs, within 0.3 s of the SDK: {behind_ms:+,.0f} ms", behind_ms <= TARGET_BEHIND_SDK_MS),
        ],
    )
