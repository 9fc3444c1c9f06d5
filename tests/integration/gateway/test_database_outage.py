"""The gateway reports a database outage or slowdown, loses nothing and recovers."""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from uuid import uuid4

import falcon.testing
import pytest

from domain.job.states import JobState
from domain.wire.messages import Message
from gateway.dependencies import host_now
from gateway.publishing.embedded_publisher import EmbeddedPublisher
from gateway.v1.documents.progress import MAX_DURATION_S, TOKEN_CHECK_S
from gateway.webhooks.rejections import RejectionLog
from models.admin.rejected_webhooks import MAX_KEPT, count_rejections, latest_rejections
from models.admin.tokens import TokenScope
from models.db.database import open_database, transaction
from models.jobs.records import get_job
from models.tables import Job
from tests.support.clocks import Clocks
from tests.support.database import state_of
from tests.support.event_stream import events
from tests.support.gateway_harness import Gateway, end, running_gateway, worker_threads
from tests.support.metrics import numbers
from tests.support.money import create_job

UNREACHABLE_URL = "postgresql://nobody:nothing@127.0.0.1:1/none"


@contextmanager
def with_a_job(folder: Path) -> Iterator[tuple[Gateway, Clocks, Job]]:
    """A gateway with fake clocks, and a pending job."""
    clocks = Clocks()
    with (
        state_of("sqlite", folder),
        running_gateway(folder / "store", clock=clocks, monotonic=clocks.monotonic) as gateway,
    ):
        yield gateway, clocks, create_job(host_now())


def test_metrics_report_database_down(tmp_path: Path) -> None:
    open_database(UNREACHABLE_URL)
    with running_gateway(tmp_path) as gateway:
        numbers(gateway)
        found = numbers(gateway)
    assert found["parsegate_database_up",] == 0
    assert found["parsegate_request_seconds_count", "GET", "/metrics", "200"] == 1, "this process still tells of itself"


def test_event_stream_resumes_after_outage(tmp_path: Path) -> None:
    with with_a_job(tmp_path) as (gateway, clocks, job):
        http = gateway.client(TokenScope.READ)
        with http.stream("GET", f"/v1/documents/{job.job_id}/events", timeout=20) as answer:
            lines = answer.iter_lines()
            stream = events(lines)
            assert next(stream)["data"]["after"] == "received"
            clocks.is_away = True
            clocks.seconds += TOKEN_CHECK_S
            assert next(line for line in lines if line.startswith(":")) == ": keep-alive"
            clocks.is_away = False
            end(job, JobState.RECEIVED, JobState.CANCELLED)
            assert [event["event"] for event in stream] == ["step", "end"]


def test_event_stream_closes_after_max_duration(tmp_path: Path) -> None:
    with with_a_job(tmp_path) as (gateway, clocks, job):
        with gateway.client(TokenScope.READ).stream("GET", f"/v1/documents/{job.job_id}/events", timeout=20) as answer:
            stream = events(answer.iter_lines())
            assert next(stream)["event"] == "step"
            clocks.seconds += MAX_DURATION_S
            assert list(stream) == []
        assert get_job(job.job_id).state == JobState.RECEIVED


def test_webhook_is_503_when_it_cannot_be_stored_in_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The provider times out within seconds, so a prompt 503 is better than a late success."""
    monkeypatch.setattr("gateway.publishing.publisher.SEND_TIMEOUT_S", 0.2)
    enqueued: list[Message] = []

    def embedded(pool: ThreadPoolExecutor) -> EmbeddedPublisher:
        return EmbeddedPublisher(enqueued.append, pool, host_now)

    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", publisher=embedded) as gateway:
        job_id = str(create_job(host_now()).job_id)
        with transaction():
            late = gateway.post_event(job_id)
        assert (late.status_code, late.headers["retry-after"], enqueued) == (503, "5", [])
        assert gateway.post_event(job_id).status_code == 204
        assert [message.kwargs["job_id"] for message in enqueued] == [job_id]


def test_rejected_webhooks_are_counted_after_outage(tmp_path: Path) -> None:
    """In a flood the last ones are kept, and the others counted."""
    request = falcon.testing.create_asgi_req()
    request.scope["headers"] = []

    async def note(reasons: dict[str, int]) -> None:
        rejections = RejectionLog(pool, host_now)
        for reason, count in reasons.items():
            for _ in range(count):
                rejections.record(request, reason, job_id=str(uuid4()))
        open_database(UNREACHABLE_URL)
        await rejections.flush()
        open_database(url)
        await rejections.flush()
        assert latest_rejections(1) == []
        rejections.record(request, "last")
        await rejections.flush()

    with state_of("sqlite", tmp_path) as url, worker_threads() as pool:
        asyncio.run(note({"first": 2, "flood": MAX_KEPT}))
        assert count_rejections() == {"first": 2, "flood": MAX_KEPT, "last": 1}
        assert [row.reason for row in latest_rejections(10)] == ["last"]
