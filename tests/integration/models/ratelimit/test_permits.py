"""Reading the calls in a rate limit window from the database."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from uuid import uuid4

import pytest

from domain.job.states import JobState
from domain.ratelimit.policy import CallOutcome, EndpointGroup, Limits
from domain.settings import Rate
from models.db.database import transaction
from models.ratelimit.call_log import list_calls
from models.ratelimit.learned_limits import read_history
from models.ratelimit.limiter import DUPLICATE_DELAY, IN_PROGRESS, Granted, RateLimiter, Scheduled
from models.ratelimit.permits import StoredCalls
from models.service_tables import Permit
from models.tables import Attempt
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import end
from tests.support.money import add_attempt, create_job

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)


def after(seconds: float) -> datetime:
    return NOW + timedelta(seconds=seconds)


def ended(start: float, end: float, outcome: str = "ok") -> None:
    Permit.create(
        group=EndpointGroup.CREATE,
        holder=uuid4(),
        at=after(start),
        used_at=after(start),
        done_at=after(end),
        outcome=outcome,
    )


@pytest.mark.parametrize("kind", KINDS)
def test_scheduled_and_ended_calls_are_found_by_rank(kind: str, tmp_path: Path) -> None:
    with state_of(kind, tmp_path), transaction():
        for second in range(5):
            Permit.create(group=EndpointGroup.CREATE, holder=uuid4(), at=after(second))
            ended(second - 20, second - 19)
        calls = StoredCalls(EndpointGroup.CREATE, NOW)
        assert calls.ahead == 5
        assert [calls.scheduled_at(rank) for rank in range(1, 6)] == [after(second) for second in (4, 3, 2, 1, 0)]
        assert [calls.ended_at(rank) for rank in range(1, 7)] == [
            *(after(second) for second in range(-15, -20, -1)),
            None,
        ]


@pytest.mark.parametrize("kind", KINDS)
def test_busiest_window_counts_only_recent_successful_calls(kind: str, tmp_path: Path) -> None:
    def busiest():
        return read_history(EndpointGroup.CREATE, 100, NOW).busiest(10)

    with state_of(kind, tmp_path), transaction():
        assert busiest() == 0
        for number in range(20):
            ended(-40 - number / 10, -39)
        assert busiest() == 0, "long ago"
        for start in (-11.0, -9.5, -9.0, -5.0):
            ended(start, start + 0.2)
        ended(-4.0, -0.1, "busy")
        assert busiest() == 3, "those of the last ten seconds"
        ended(-1.5, -1.4)
        ended(-1.2, -0.9)
        assert busiest() == 5, "all that lie inside of ten seconds"


@pytest.mark.parametrize("kind", KINDS)
def test_hung_calls_block_others_only_briefly(kind: str, tmp_path: Path) -> None:
    """After a 429 only a few calls may run at once. Hung calls stop counting toward that limit."""
    now = NOW
    limits = Limits({group: (Rate(50, 10),) for group in EndpointGroup})
    with state_of(kind, tmp_path):
        limiter = RateLimiter(limits, lambda: now)
        refused = limiter.acquire(EndpointGroup.UPLOAD, uuid4())
        assert isinstance(refused, Granted)
        now += timedelta(seconds=1)
        limiter.finish(refused.permit_id, CallOutcome.BUSY)
        now += timedelta(minutes=10)
        assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, uuid4()), Granted)
        holder = uuid4()
        waits = limiter.acquire(EndpointGroup.UPLOAD, holder)
        assert isinstance(waits, Scheduled)
        assert "1 per 10 s" in waits.why, "the rate learned from the 429"
        now += timedelta(seconds=25)
        assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, holder), Granted)


@pytest.mark.parametrize("kind", KINDS)
def test_job_calls_are_archived_after_leaving_every_window(kind: str, tmp_path: Path) -> None:
    """The timeline needs them, and archiving keeps the permit table small."""
    now, job_id = NOW, uuid4()
    with state_of(kind, tmp_path):
        limiter = RateLimiter(Limits({group: (Rate(50, 10),) for group in EndpointGroup}), lambda: now)
        for holder in (job_id, None):
            taken = limiter.acquire(EndpointGroup.READ, uuid4(), holder)
            assert isinstance(taken, Granted)
            now += timedelta(seconds=1)
            limiter.finish(taken.permit_id)
        for minutes, slots in ((50, 3), (20, 2)):
            now += timedelta(minutes=minutes)
            limiter.maintain()
            assert isinstance(limiter.acquire(EndpointGroup.READ, uuid4()), Granted)
            assert Permit.select().count() == slots
            [call] = list_calls(job_id)
            assert (call.group, call.used_at, call.done_at, call.outcome) == (EndpointGroup.READ, NOW, after(1), "ok")


@pytest.mark.parametrize("kind", KINDS)
def test_overlapping_cost_poll_of_a_finished_job_is_rescheduled(kind: str, tmp_path: Path) -> None:
    with state_of(kind, tmp_path):
        job, holder = create_job(NOW), uuid4()
        end(job, JobState.RECEIVED, JobState.CANCELLED)
        attempt = add_attempt(job, 3000, NOW)
        Attempt.update(due_at=NOW).execute()
        limiter = RateLimiter(Limits({group: (Rate(50, 10),) for group in EndpointGroup}), lambda: NOW)
        first = limiter.acquire(EndpointGroup.READ, holder, job.job_id)
        assert isinstance(first, Granted)
        assert limiter.acquire(EndpointGroup.READ, holder, job.job_id) == Scheduled(NOW + DUPLICATE_DELAY, IN_PROGRESS)
        assert Attempt.get_by_id(attempt.attempt_id).due_at == NOW + DUPLICATE_DELAY
