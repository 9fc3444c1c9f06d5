"""A job's queue position and expected start time."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import pytest

from domain.clock import parse_utc
from domain.job.states import JobState
from domain.money.amounts import Millicredits
from domain.ratelimit.policy import EndpointGroup, configured_limits
from models.admin.tokens import TokenScope
from models.db.database import server_now
from models.jobs import records
from models.ratelimit.limiter import Granted, RateLimiter, Scheduled
from models.tables import Job
from tests.support import arrange
from tests.support.database import KINDS, make_submission, state_of
from tests.support.gateway_harness import Gateway, running_gateway, settings_of

SETTINGS = settings_of(PARSEGATE_PARSE_LIMIT="50/10,60/60")
"""One document per second, because the strictest window applies."""


@pytest.fixture(params=KINDS)
def gateway(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Gateway]:
    with state_of(request.param, tmp_path), running_gateway(tmp_path, settings=SETTINGS) as running:
        yield running


def submit(*, waits: bool = True, **fields: Any) -> UUID:
    now = server_now()
    job = records.accept_submission(make_submission(**fields), initiator="test", now=now, due_at=now).job
    if waits:
        arrange.enqueue(
            job, pages=1, pages_guessed=False, estimate=Millicredits(3000), work_key=None, due_at=server_now()
        )
    return job.job_id


def position_and_wait(gateway: Gateway, job_id: UUID) -> tuple[int | None, float | None]:
    """Return the queue position and the seconds until the expected start."""
    body = gateway.client(TokenScope.ADMIN).get(f"/v1/documents/{job_id}").raise_for_status().json()
    at = body["expected_start_at"]
    return body["queue_position"], None if at is None else (parse_utc(at) - server_now()).total_seconds()


def test_waiting_job_reports_its_position_and_expected_start(gateway: Gateway) -> None:
    waiting = [submit() for _ in range(4)]
    urgent, uncounted = submit(priority=9), submit(waits=False)
    assert position_and_wait(gateway, uncounted) == (None, None)
    assert position_and_wait(gateway, urgent)[0] == 0
    place, seconds = position_and_wait(gateway, waiting[3])
    assert place == 4
    assert seconds == pytest.approx(4.0, abs=0.9)
    gateway.client(TokenScope.ADMIN).put("/v1/limits", json={"parse": "1/10"}).raise_for_status()
    assert position_and_wait(gateway, waiting[3])[1] == pytest.approx(40.0, abs=0.9)


def test_deferred_job_is_expected_to_start_when_its_budget_resets(gateway: Gateway) -> None:
    job_id, until = submit(), server_now() + timedelta(hours=5)
    Job.update(state=JobState.DEFERRED, due_at=until).where(Job.job_id == job_id).execute()
    assert position_and_wait(gateway, job_id)[1] == pytest.approx(5 * 3600, abs=5)


def test_expected_start_is_the_permit_time_and_is_cleared_once_started(gateway: Gateway) -> None:
    gateway.client(TokenScope.ADMIN).put("/v1/limits", json={"parse": "1/60"}).raise_for_status()
    limiter = RateLimiter(configured_limits(SETTINGS), server_now)
    assert isinstance(limiter.acquire(EndpointGroup.CREATE, uuid4()), Granted)
    job_id = submit()
    Job.update(state=JobState.RESERVED, queue_rank=None).where(Job.job_id == job_id).execute()
    promised = limiter.acquire(EndpointGroup.CREATE, uuid4(), job_id)
    assert isinstance(promised, Scheduled)
    place, seconds = position_and_wait(gateway, job_id)
    assert place == 0
    assert seconds == pytest.approx((promised.at - server_now()).total_seconds(), abs=0.9)
    Job.update(state=JobState.PARSING).where(Job.job_id == job_id).execute()
    assert position_and_wait(gateway, job_id) == (None, None)
