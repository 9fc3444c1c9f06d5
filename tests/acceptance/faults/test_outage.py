"""A 30-second provider outage under load in hybrid mode: no job is lost and all finish in time."""

import threading
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx
import pika
import psycopg
import pytest

from tests.support.samples.documents import TestDocument
from tests.support.samples.fifty_documents import billed, stats_of, submit_message
from tests.support.system.installation import Installation, Start, installation
from tests.support.system.servers import free_port
from tests.support.system.tcp_proxy import proxy_to
from tests.support.waiting import until

pytestmark = [pytest.mark.alone, pytest.mark.tier("soak")]
SUBMISSIONS_PER_S = 5
"""Submissions per second."""
BEFORE_S, OUTAGE_S, AFTER_S = 12, 30, 20
LIMIT_S = 180.0
MAX_PROBES = 6
"""One at a time, after 2, 4, 8 and then each 10 seconds (`domain.ratelimit.breaker`)."""


@dataclass(frozen=True)
class Timeline:
    """Event times from the database, in seconds after the connection was cut.

    `opened` and `closed` are circuit breaker transitions, `mocked` local parser completions, `sent` provider job
    creations, and `claimed` the start of each billable call, successful or not.
    """

    opened: Sequence[float]
    closed: Sequence[float]
    mocked: Sequence[float]
    sent: Sequence[float]
    claimed: Sequence[float]


@contextmanager
def submitting(amqp_url: str, folder: Path) -> Iterator[list[str]]:
    """Publish submissions at a steady rate and yield their document ids."""
    ids, stop = list[str](), threading.Event()

    def submit() -> None:
        connection = pika.BlockingConnection(pika.URLParameters(amqp_url))
        channel = connection.channel()
        channel.confirm_delivery()
        while not stop.wait(1 / SUBMISSIONS_PER_S):
            path, document_id = folder / f"letter-{len(ids)}.txt", uuid4()
            path.write_text(f"Letter {len(ids)}\nabout policy {uuid4()}\n")
            message = submit_message(TestDocument(path.name, path, (), "text"), "fast", document_id)
            channel.basic_publish("", "submit", message, mandatory=True)
            ids.append(str(document_id))
        connection.close()

    thread = threading.Thread(target=submit)
    thread.start()
    try:
        yield ids
    finally:
        stop.set()
        thread.join(30)


def timeline_of(database_url: str, cut_at: datetime) -> Timeline:
    with psycopg.connect(database_url) as connection:

        def moments(query: str, *values: str) -> list[float]:
            rows = connection.execute(query.encode(), values).fetchall()
            return sorted((moment - cut_at).total_seconds() for (moment,) in rows)

        events = "SELECT created_at FROM delivery WHERE event_type = %s"
        return Timeline(
            moments(events, "service.degraded"),
            moments(events, "service.recovered"),
            moments("SELECT finished_at FROM job WHERE provenance = 'mock'"),
            moments("SELECT at FROM history WHERE attempt_id IS NOT NULL AND after = 'sent'"),
            moments("SELECT at FROM history WHERE attempt_id IS NOT NULL AND after = 'submitting'"),
        )


def fallbacks(database_url: str, cut_at: datetime, opened_s: float, restored_s: float) -> list[float]:
    """Latency of each fallback result, measured from its submission or from when the breaker opened."""
    with psycopg.connect(database_url) as connection:
        rows = connection.execute(
            "SELECT created_at, finished_at FROM job WHERE provenance = 'mock' AND finished_at < %s",
            (cut_at + timedelta(seconds=restored_s),),
        ).fetchall()
    opened_at = cut_at + timedelta(seconds=opened_s)
    return sorted((finished - max(created, opened_at)).total_seconds() for created, finished in rows)


def states(database_url: str, where: str = "TRUE") -> Counter[tuple[str, str | None]]:
    with psycopg.connect(database_url) as connection:
        rows = connection.execute(f"SELECT state, provenance FROM job WHERE {where}".encode()).fetchall()
    return Counter((str(state), provenance) for state, provenance in rows)


def all_completed(database_url: str, count: int) -> bool:
    found = states(database_url)
    return sum(found.values()) == count and {state for state, _ in found} == {"completed"}


@pytest.mark.timeout(600)
def test_thirty_seconds_without_the_provider(
    start_program: Start, fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    port = free_port()
    simulator = ("simulator", "--port", str(port), "--parse-limit", "500/1", "--upload-limit", "500/1")
    worker = ("worker", "--processes", "2")
    with (
        proxy_to(port) as line,
        installation(
            start_program,
            fresh_amqp_url,
            postgres_url,
            tmp_path,
            workers=[worker],
            simulator=simulator,
            LLAMA_CLOUD_BASE_URL=line.url,
            PARSEGATE_MODE="hybrid",
            PARSEGATE_DOUBT_SECONDS="10",
            PARSEGATE_PARSE_LIMIT="500/10",
            PARSEGATE_UPLOAD_LIMIT="500/10",
        ) as system,
    ):
        with submitting(fresh_amqp_url, tmp_path) as ids:
            time.sleep(BEFORE_S)
            cut_at = datetime.now(UTC)
            line.cut()
            time.sleep(OUTAGE_S)
            line.resume()
            restored_s = (datetime.now(UTC) - cut_at).total_seconds()
            time.sleep(AFTER_S)
        until(lambda: all_completed(postgres_url, len(ids)), LIMIT_S)
        timeline, found = timeline_of(postgres_url, cut_at), states(postgres_url)
        first_mock = min(moment for moment in timeline.mocked if moment > timeline.opened[0]) - timeline.opened[0]
        back = min(moment for moment in timeline.sent if moment > restored_s) - restored_s
        took = fallbacks(postgres_url, cut_at, timeline.opened[0], restored_s)
        print(
            f"\n{len(ids)} documents: {dict(found)}\n"
            f"the breaker opened {timeline.opened[0]:.2f} s after the line was cut\n"
            f"the local parser stood in {first_mock:.2f} s later; a document took it {took[len(took) // 2]:.2f} s, "
            f"and {took[-1]:.2f} s at the most\n"
            f"the provider was used again {back:.2f} s after it was back"
        )
        assert first_mock < 2
        assert took[-1] < 2
        assert back < 30
        assert found["completed", "mock"] > 0
        assert found["completed", "real"] > 0
        tried = [moment for moment in timeline.claimed if timeline.opened[0] + 1 < moment < restored_s]
        assert len(tried) <= MAX_PROBES, f"paid calls were tried while it was away: {tried}"
        stats = stats_of(system.simulator_url)
        assert set(stats["by_parsegate_job"].values()) == {1}
        assert billed(stats) == spent(system.http)
        redo(system, postgres_url, len(ids), found["completed", "mock"])


def spent(http: httpx.Client) -> int:
    """Millicredits."""
    credits: float = http.get("/v1/usage").json()["credits"]
    return round(credits * 1000)


def redo(system: Installation, database_url: str, documents: int, mocked: int) -> None:
    """Re-parse the fallback results with the provider and check the cost against the quote."""
    before = billed(stats_of(system.simulator_url))
    quoted = system.http.post("/v1/redo", json={"provenance": "mock", "dry_run": True}).json()
    assert quoted["documents"] == mocked
    submitted = system.http.post("/v1/redo", json={"provenance": "mock"}).json()["jobs"]
    assert len(submitted) == mocked
    until(lambda: all_completed(database_url, documents + mocked), LIMIT_S)
    assert states(database_url, "redoes IS NOT NULL") == {("completed", "real"): mocked}
    stats = stats_of(system.simulator_url)
    assert billed(stats) - before <= round(quoted["credits"] * 1000)
    assert billed(stats) == spent(system.http)
    answer = system.http.get(f"/v1/documents/{submitted[0]['redoes']}/result")
    assert answer.headers["Parsegate-Provenance"] == "real"


@pytest.mark.timeout(300)
def test_mode_change_takes_effect_within_a_second(
    start_program: Start, fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    worker = ("worker", "--processes", "2")
    with (
        installation(start_program, fresh_amqp_url, postgres_url, tmp_path, workers=[worker]) as system,
        submitting(fresh_amqp_url, tmp_path),
    ):
        until(lambda: states(postgres_url)["completed", "real"] > 0, LIMIT_S)
        switched_at = datetime.now(UTC)
        assert system.http.put("/v1/mode", json={"mode": "mock"}).json()["mode"] == "mock"
        # Earlier submissions may still reach the provider, so check only the later ones.
        later = f"created_at > '{switched_at + timedelta(seconds=1)}'"
        until(
            lambda: sum(states(postgres_url, f"{later} AND finished_at IS NOT NULL").values()) >= 3 * SUBMISSIONS_PER_S,
            LIMIT_S,
        )
        took_s = (last_sent(postgres_url) - switched_at).total_seconds()
        print(f"\nthe last document was sent {took_s:.2f} s after the switch")
        assert took_s < 1
        assert set(states(postgres_url, f"{later} AND finished_at IS NOT NULL")) == {("completed", "mock")}


def last_sent(database_url: str) -> datetime:
    """When the last paid call was claimed."""
    with psycopg.connect(database_url) as connection:
        row: Any = connection.execute("SELECT max(submitted_at) FROM attempt").fetchone()
    moment: datetime = row[0]
    return moment
