"""A worker stops within ten seconds of SIGTERM and hands back its unfinished work."""

import io
import sysconfig
import time
from pathlib import Path
from typing import Any, Final
from uuid import uuid4

import psycopg
import pytest

from domain.wire.messages import QUEUES
from tests.support.samples.documents import make_documents
from tests.support.samples.fifty_documents import submit_message
from tests.support.samples.local_parsing import scan
from tests.support.system.installation import Installation, Start, installation
from tests.support.system.processes import Program
from tests.support.system.raw_server import Conversation, RawServer, answering, reply
from tests.support.waiting import until

STOP_S: Final = 10.0
DRAMATIQ: Final = str(Path(sysconfig.get_path("scripts")) / "dramatiq")
COMMANDS: Final[list[tuple[str | None, tuple[str, ...]]]] = [
    (None, ("worker",)),
    (DRAMATIQ, ("actors", "--processes", "1")),
]


def silent(conversation: Conversation) -> None:
    """A server that takes the request and says nothing."""
    conversation.read()
    conversation.hang()


def waiting(system: Installation) -> int:
    """The number of queued messages not delivered to any consumer."""
    channel: Any = system.amqp.channel()
    counts = [channel.queue_declare(queue, passive=True).method.message_count for queue in QUEUES]
    channel.close()
    return sum(counts)


@pytest.mark.quiet(1)
def test_worker_stops_within_ten_seconds_and_requeues_its_message(
    start_program: Start, amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    """The worker is stuck in a download. Covers both `parsegate worker` and the `dramatiq` command."""
    document = next(made for made in make_documents(8, tmp_path, seed=5) if made.failure is None)
    answer = answering(reply(200, document.path.read_bytes(), "application/octet-stream"))
    with (
        RawServer(silent, silent, answer) as source,
        installation(
            start_program, amqp_url, postgres_url, tmp_path, workers=(), PARSEGATE_PRIVATE_HOSTS="127.0.0.1"
        ) as system,
    ):
        document_id = uuid4()
        system.publish(submit_message(document, "fast", document_id, source=f"{source.url}/{document.filename}"))
        for asked, (executable, words) in enumerate(COMMANDS, 1):
            with Program(*words, folder=tmp_path, environment=system.settings, executable=executable) as worker:
                worker.wait_for("worker ready")
                deadline = time.monotonic() + 60
                while len(source.requests) < asked:
                    assert time.monotonic() < deadline, worker.output
                    time.sleep(0.05)
                begun = time.monotonic()
                worker.process.terminate()
                assert worker.wait(60) == 0, worker.output
                took_s = time.monotonic() - begun
            print(f"\n{executable or 'parsegate'} ended after {took_s:.1f} s")
            assert took_s < STOP_S, worker.output
            assert "Traceback" not in worker.output
            assert waiting(system) == 1
        start_program("worker", environment=system.settings).wait_for("worker ready")
        job = system.http.get(f"/v1/documents/{system.job_of(document_id)}").json()
        assert job["state"] == "completed"
        assert system.http.get("/v1/usage").json()["credits"] > 0


def test_worker_that_stops_hands_a_long_scan_to_the_next_one(
    start_program: Start, fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    content = io.BytesIO()
    scan().save(content, "TIFF", compression="tiff_lzw", save_all=True, append_images=[scan()] * 300)
    with (
        installation(start_program, fresh_amqp_url, postgres_url, tmp_path, workers=()) as system,
        psycopg.connect(postgres_url, autocommit=True) as database,
    ):

        def lease() -> object:
            return database.execute("SELECT changed_at FROM setting WHERE name LIKE 'local_parse:%'").fetchone()

        files = {"file": ("scan.tiff", content.getvalue())}
        job_id = system.http.post("/v1/documents", files=files, data={"mode": "mock"}).json()["job_id"]
        for executable, words in COMMANDS:
            with Program(*words, folder=tmp_path, environment=system.settings, executable=executable) as worker:
                worker.wait_for("worker ready")
                until(lease, what="the scan is not being parsed")
                assert worker.stop(60) == 0, worker.output
            assert "work in progress" not in worker.output
            assert lease() is None
            assert database.execute("SELECT state, tries FROM job").fetchall() == [("ingesting", 0)]
            assert "was stopped" in system.http.get(f"/v1/documents/{job_id}").json()["message"]
