"""`/metrics`, read as Prometheus reads it."""

from pathlib import Path
from uuid import UUID, uuid4

import httpx
import pytest

from domain.job.states import JobState
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from domain.money.settlement import DriftKind
from domain.ratelimit.policy import CallOutcome, EndpointGroup, configured_limits
from gateway.dependencies import host_now
from models.admin.gauges import read_gauges
from models.admin.tokens import TokenScope
from models.db.database import database, server_now
from models.money import drifts
from models.money.budgets import set_budget
from models.ratelimit.limiter import Granted, RateLimiter
from models.tables import Attempt
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, end, running_gateway, settings_of
from tests.support.metrics import numbers
from tests.support.money import add_attempt, create_job

JOBS = 100


@pytest.mark.parametrize("kind", KINDS)
def test_metrics_reflect_current_state(kind: str, tmp_path: Path) -> None:
    settings = settings_of()
    with state_of(kind, tmp_path), running_gateway(tmp_path / "store", settings=settings) as gateway:
        assert numbers(gateway)["parsegate_unexplained_drifts", "wrong_tier"] == 0
        zone, now = settings.budget_timezone, host_now()
        set_budget(GLOBAL_DAY, Millicredits(8_000_000), initiator="test", now=now, zone=zone)
        set_budget(parse_budget_key("tenant:secret/day"), Millicredits(1), initiator="test", now=now, zone=zone)
        set_budget(parse_budget_key("global/month"), None, initiator="test", now=now, zone=zone)
        posted = gateway.client(TokenScope.SUBMIT).post("/v1/documents", files={"file": ("a.txt", b"A note.")})
        job_id = UUID(posted.json()["job_id"])
        attempt = Attempt.create(
            attempt_id=uuid4(), job=job_id, number=1, state="open", provenance="real", estimate=0, created_at=now
        )
        drifts.record_drift(attempt, DriftKind.WRONG_TIER, Millicredits(45_000), now=now)
        limiter = RateLimiter(configured_limits(settings), server_now)
        permit = limiter.acquire(EndpointGroup.UPLOAD, uuid4())
        assert isinstance(permit, Granted)
        limiter.finish(permit.permit_id, CallOutcome.REFUSED, error="401", key_id="key")
        found = numbers(gateway)
        assert found["parsegate_unfinished_jobs", "received"] == 1
        assert found["parsegate_unfinished_jobs", "parsing"] == 0
        assert ("parsegate_unfinished_jobs", "completed") not in found
        assert found["parsegate_unexplained_drifts", "wrong_tier"] == 1
        assert found["parsegate_budget_limit_credits", "global/day"] == 8000
        assert found["parsegate_budget_limit_credits", "global/month"] == float("inf")
        assert found["parsegate_budget_spent_credits", "global/day"] == 0
        assert found["parsegate_endpoint_up", "create"] == 0
        assert "secret" not in httpx.get(f"{gateway.url}/metrics").text


@pytest.mark.parametrize("kind", KINDS)
def test_failed_jobs_are_counted_from_zero_and_survive_deletion_and_restarts(kind: str, tmp_path: Path) -> None:
    def failures(gateway: Gateway) -> dict[str, float]:
        return {key[1]: count for key, count in numbers(gateway).items() if key[0] == "parsegate_failed_jobs_total"}

    with state_of(kind, tmp_path):
        with running_gateway(tmp_path / "store") as gateway:
            assert failures(gateway) == {"failed": 0, "rejected": 0}
            states = [JobState.FAILED, JobState.FAILED, JobState.REJECTED, JobState.CANCELLED]
            jobs = [create_job(host_now()) for _ in states]
            for job, state in zip(jobs, states, strict=True):
                end(job, JobState.RECEIVED, state, reason="test", message="Ended by the test.")
            assert failures(gateway) == {"failed": 2, "rejected": 1}
            gateway.client(TokenScope.ADMIN).delete(f"/v1/documents/{jobs[0].job_id}").raise_for_status()
        with running_gateway(tmp_path / "store") as restarted:
            assert failures(restarted) == {"failed": 2, "rejected": 1}


def test_a_scrape_does_not_read_finished_jobs(tmp_path: Path) -> None:
    def sqlite_steps() -> int:
        steps = list[None]()
        database.connection().set_progress_handler(lambda: steps.append(None), 1)
        read_gauges(host_now(), settings_of().budget_timezone)
        database.connection().set_progress_handler(None, 1)
        return len(steps)

    with state_of("sqlite", tmp_path):
        before = sqlite_steps()
        for _ in range(JOBS):
            job = create_job(host_now())
            add_attempt(job, 0, host_now())
            end(job, JobState.RECEIVED, JobState.CANCELLED, reason="test", message="Ended by the test.")
        Attempt.update(due_at=None).execute()
        assert sqlite_steps() < before + JOBS
