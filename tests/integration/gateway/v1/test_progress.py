"""A job's progress as server-sent events: nothing is missed, and the stream ends with the job."""

import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import pytest

from domain.errors import RequestRejected
from domain.job.documents import ParsedPage
from domain.job.states import JobState
from gateway.dependencies import host_now
from gateway.v1.documents.progress import MAX_STREAMS_PER_TOKEN
from models.admin.tokens import TokenScope, create_token, revoke_token
from models.db.database import transaction
from models.jobs import records
from tests.support import arrange
from tests.support.database import KINDS, make_submission, state_of
from tests.support.event_stream import events
from tests.support.gateway_harness import Gateway, complete, running_gateway


@pytest.fixture(params=KINDS)
def gateway(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Gateway]:
    with state_of(request.param, tmp_path), running_gateway(tmp_path / "store") as running:
        yield running


def submit_job(**fields: Any) -> str:
    now = host_now()
    return str(records.accept_submission(make_submission(**fields), initiator="test", now=now, due_at=now).job.job_id)


def follow(gateway: Gateway, job_id: str, **headers: str) -> Any:
    sent: Mapping[str, str] = {name.replace("_", "-"): value for name, value in headers.items()}
    return gateway.client(TokenScope.READ).stream("GET", f"/v1/documents/{job_id}/events", headers=sent, timeout=20)


def test_stream_sends_history_then_live_steps_then_end(gateway: Gateway) -> None:
    job_id = submit_job()
    with follow(gateway, job_id) as answer:
        assert answer.headers["content-type"] == "text/event-stream"
        stream = events(answer.iter_lines())
        first = next(stream)
        assert (first["event"], first["data"]["after"]) == ("step", "received")
        complete(gateway, job_id, (ParsedPage(1, "# One", "One"),))
        rest = list(stream)
    assert rest[-1]["event"] == "end"
    assert (rest[-1]["data"]["job_id"], rest[-1]["data"]["state"]) == (job_id, "completed")
    after = [one["data"]["after"] for one in rest[:-1]]
    whole = gateway.client(TokenScope.READ).get(f"/v1/documents/{job_id}").json()["history"]
    assert ["received", *after] == [step["after"] for step in whole]
    # A disconnected client resumes where it left off.
    with follow(gateway, job_id, Last_Event_ID=first["id"]) as answer:
        assert list(events(answer.iter_lines())) == rest
    with follow(gateway, job_id, Last_Event_ID=rest[-1]["id"]) as answer:
        assert answer.status_code == 204


@pytest.mark.parametrize("last", ["", "x", "-1", "9" * 19])
def test_invalid_last_event_id_is_400(gateway: Gateway, last: str) -> None:
    headers = {"Last-Event-ID": last}
    assert (
        gateway.client(TokenScope.READ).get(f"/v1/documents/{submit_job()}/events", headers=headers).status_code == 400
    )


def test_disconnected_streams_are_released(gateway: Gateway) -> None:
    """Closed streams stop counting against the limit within seconds."""
    job_id, followed, until = submit_job(), 0, time.monotonic() + 30
    http = gateway.client(TokenScope.READ)
    while followed < 2 * MAX_STREAMS_PER_TOKEN:
        assert time.monotonic() < until
        with http.stream("GET", f"/v1/documents/{job_id}/events") as answer:
            if answer.status_code == 503:
                time.sleep(0.1)
                continue
            next(events(answer.iter_lines()))
            followed += 1


def test_stream_limit_is_per_token(gateway: Gateway) -> None:
    job_id, http = submit_job(), gateway.client(TokenScope.READ)
    with ExitStack() as stack:
        path = f"/v1/documents/{job_id}/events"
        for _ in range(MAX_STREAMS_PER_TOKEN):
            assert stack.enter_context(http.stream("GET", path)).status_code == 200
        assert stack.enter_context(http.stream("GET", path)).status_code == 503
        assert stack.enter_context(follow(gateway, job_id)).status_code == 200


def test_stream_closes_when_token_is_revoked(gateway: Gateway) -> None:
    """A revoked token is refused in less than 5 s, also where it is in use."""
    token, job_id = create_token("gone soon", TokenScope.READ, now=host_now()), submit_job()
    headers = {"Authorization": f"Bearer {token}"}
    with gateway.http.stream("GET", f"/v1/documents/{job_id}/events", headers=headers, timeout=5) as answer:
        lines = answer.iter_lines()
        assert next(events(lines))["event"] == "step"
        revoke_token("gone soon", host_now())
        revoked = time.monotonic()
        for _ in lines:
            assert time.monotonic() - revoked < 5, "it goes on"


def test_stream_of_another_tenant_is_404(gateway: Gateway) -> None:
    foreign = submit_job(tenant="other")
    for job_id in (foreign, str(uuid4())):
        with follow(gateway, job_id) as answer:
            assert answer.status_code == 404
    with transaction():
        arrange.fail(records.get_job(UUID(foreign)), RequestRejected("no"), initiator="t", now=host_now())
    assert records.get_job(UUID(foreign)).state == JobState.FAILED
    with follow(gateway, submit_job(), Last_Event_ID="x") as answer:
        assert answer.status_code == 400
