"""The checks in `scripts/chaos` detect violations."""

import math
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from uuid import uuid4

import httpx
import pytest

from tests.chaos.__main__ import markdown
from tests.chaos.run import Admitted
from tests.chaos.submissions import Submission
from tests.chaos.truth import Job, Row, find_problems, payments, recovered_at
from tests.support.samples.documents import TestDocument

CLEAN = Row("a scenario", 40, 3, 0, 0, 0, 0, 1.25, 30.0)
SUBMISSION = Submission(TestDocument("a.txt", Path("a.txt"), (("north", "south"),), "text"), "fast", uuid4())
PAGES = {"right": ["north south"], "mixed up": ["east west"]}


def job(result: str = "right", **overrides: object) -> Job:
    return {
        "job_id": result,
        "filename": "a.txt",
        "tier": "fast",
        "state": "completed",
        "reason": None,
        "message": None,
        "credits": 1,
        "finished_at": "2026-01-05T09:00:00Z",
        "parsed_sha256": "sum",
        **overrides,
    }


def gateway(request: httpx.Request) -> httpx.Response:
    pages = PAGES[request.url.path.split("/")[3]]
    return httpx.Response(200, json={"pages": [{"text": text} for text in pages]}, headers={"ETag": '"sum"'})


def lost(*jobs: Job) -> list[str]:
    bills = {"credits_by_job": dict.fromkeys(PAGES, 1)}
    with httpx.Client(base_url="http://gateway", transport=httpx.MockTransport(gateway)) as http:
        return find_problems(http, [SUBMISSION], {str(SUBMISSION.document_id): jobs}, bills)


def test_a_document_with_its_own_text_is_not_lost() -> None:
    assert lost(job()) == []


@pytest.mark.parametrize(
    "jobs",
    [
        (),
        (job(), job()),
        (job("mixed up"),),
        (job(state="failed", reason="TIMEOUT"),),
        (job(state="parsing", finished_at=None),),
        (job(credits=2),),
    ],
    ids=["no job", "two jobs", "another text", "failed", "not ended", "not settled"],
)
def test_document_without_one_correct_settled_job_is_lost(jobs: tuple[Job, ...]) -> None:
    assert len(lost(*jobs)) == 1


def test_every_job_that_the_provider_made_for_a_document_is_a_payment() -> None:
    jobs = {str(SUBMISSION.document_id): [job(), job("mixed up")]}
    assert payments(SUBMISSION, jobs, {"by_parsegate_job": {"right": 1}}) == 1
    assert payments(SUBMISSION, jobs, {"by_parsegate_job": {"right": 1, "mixed up": 1}}) == 2
    assert payments(SUBMISSION, jobs, {"by_parsegate_job": {"right": 2}}) == 2


def test_any_violation_fails_the_scenario() -> None:
    assert CLEAN.is_clean
    for broken in ({"lost": 1}, {"paid_twice": 1}, {"over_budget": 0.5}, {"forged": 1}, {"recovery_s": math.inf}):
        assert not replace(CLEAN, **broken).is_clean


def test_a_scenario_is_one_row_of_the_table() -> None:
    _, _, row = markdown([CLEAN]).splitlines()
    assert row == "| a scenario | 40 | 3 | 0 | 0 | 0 | 0 | 1.2 s |"


def test_recovery_time_is_that_of_the_slowest_path() -> None:
    def at(second: int) -> datetime:
        return datetime(2026, 11, 24, 12, 0, second, tzinfo=UTC)

    def completed(name: str, created: int, finished: int) -> Job:
        times = {"created_at": at(created).isoformat(), "finished_at": at(finished).isoformat()}
        return {"job_id": name, "document_id": name, "state": "completed", **times}

    jobs = [completed("old", 0, 11), completed("http", 12, 15), completed("message", 50, 55)]
    assert recovered_at(jobs, [{"old", "http"}], {"old"}, at(10)) == at(15)
    assert recovered_at(jobs, [{"http"}, {"old", "message"}], {"old"}, at(10)) == at(50)
    assert recovered_at(jobs[:2], [{"http"}, {"old", "message"}], {"old"}, at(10)) is None


def test_admitted_jobs_count_toward_the_budget_whenever_billed() -> None:
    stats = {"credits_by_job": {"a": 6, "b": 6, "later": 100}}
    assert [Admitted({"a", "b", "failed"}, room).over_budget(stats) for room in (10, 12)] == [2, 0]
