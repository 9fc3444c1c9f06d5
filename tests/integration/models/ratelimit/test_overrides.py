"""Setting, showing and resetting rate limit overrides at runtime, over HTTP and from the command line."""

import json
import re
import time
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta, tzinfo
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import pytest

import models.db.database
import models.ratelimit.limiter
import models.ratelimit.permits
from domain.errors import RequestRejected
from domain.job.states import AttemptState, JobState
from domain.ratelimit.policy import CallOutcome, EndpointGroup, configured_limits
from models.admin.tokens import TokenScope
from models.db.database import server_now
from models.jobs import records
from models.ratelimit.limiter import Granted, RateLimiter, Scheduled
from models.ratelimit.overrides import parse_override, prepare_overrides
from models.service_tables import Permit, RateLimitState
from models.tables import Job
from tests.support import arrange
from tests.support.database import KINDS, make_submission, state_of
from tests.support.gateway_harness import Gateway, running_gateway, settings_of
from tests.support.money import add_attempt
from tests.support.system.processes import Program

SETTINGS = {"PARSEGATE_PARSE_LIMIT": "50/10,200/60", "PARSEGATE_HOURLY_LIMIT": "1000/3600"}


@pytest.fixture(params=KINDS)
def gateway(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Gateway]:
    with state_of(request.param, tmp_path), running_gateway(tmp_path, settings=settings_of(**SETTINGS)) as running:
        yield running


def another_process() -> RateLimiter:
    return RateLimiter(configured_limits(settings_of(**SETTINGS)), server_now)


def numbers(text):
    """The numbers in a text, without its times of day."""
    return [int(number) for number in re.findall(r"\d+", re.sub(r"\d\d:\d\d:\d\d", "", text))]


def entry(said: dict[str, Any], name: str) -> dict[str, Any]:
    (found,) = [limit for limit in said["limits"] if limit["name"] == name]
    return dict(found)


def test_configured_limits_are_shown_and_explained(gateway: Gateway) -> None:
    body = gateway.client(TokenScope.READ).get("/v1/limits").raise_for_status().json()
    assert {name: body[name] for name in ("parse", "upload", "read", "hourly", "in_flight")} == {
        "parse": "50/10,200/60",
        "upload": "50/1",
        "read": "80/1",
        "hourly": "1000/3600",
        "in_flight": None,
    }
    assert numbers(entry(body, "parse")["explanation"]) == [50, 10, 200, 60]
    assert numbers(entry(body, "hourly")["explanation"]) == [0, 1000, 3600]


def test_waiting_jobs_are_listed_with_their_reason(gateway: Gateway) -> None:
    """Jobs are listed in queue order, and a tenant's token sees only that tenant's jobs."""
    limiter = RateLimiter(configured_limits(settings_of(PARSEGATE_PARSE_LIMIT="1/60")), server_now)
    assert isinstance(limiter.acquire(EndpointGroup.CREATE, uuid4()), Granted)
    job_ids = {tenant: a_job(tenant) for tenant in ("default", "other", "third")}
    for tenant in ("other", "default"):
        Job.update(state=JobState.RESERVED).where(Job.job_id == job_ids[tenant]).execute()
        assert isinstance(limiter.acquire(EndpointGroup.CREATE, uuid4(), job_ids[tenant]), Scheduled)
    Job.update(queue_rank=1, message="waits for its turn").where(Job.job_id == job_ids["third"]).execute()
    Job.update(leader_job_id=job_ids["third"], message="waits for job").where(
        Job.job_id == (duplicate := a_job("twins"))
    ).execute()
    Job.update(message="the source did not answer").where(Job.job_id == (again := a_job("again"))).execute()
    a_job("fresh")
    body = gateway.client(TokenScope.ADMIN).get("/v1/limits").raise_for_status().json()["waiting"]
    assert [(job["job_id"], job["limit"], job["why"]) for job in body] == [
        (str(job_ids["other"]), "parse", "1 per 60 s"),
        (str(job_ids["default"]), "parse", "1 per 60 s"),
        (str(job_ids["third"]), "admission", "waits for its turn"),
        (str(duplicate), "twin", "waits for job"),
        (str(again), "retry", "the source did not answer"),
    ]
    assert body[0]["at"] < body[1]["at"]
    assert len(gateway.client(TokenScope.ADMIN).get("/v1/limits?waiting=2").json()["waiting"]) == 2
    (own,) = gateway.client(TokenScope.READ).get("/v1/limits").json()["waiting"]
    assert own["job_id"] == str(job_ids["default"])
    for malformed in ("-1", "1001", "many"):
        refused = gateway.client(TokenScope.READ).get(f"/v1/limits?waiting={malformed}")
        assert (refused.status_code, refused.headers["content-type"]) == (400, "application/problem+json")


def a_job(tenant: str) -> UUID:
    now = server_now()
    return records.accept_submission(make_submission(tenant=tenant), initiator="test", now=now, due_at=now).job.job_id


def test_override_applies_to_every_process_immediately_and_can_be_reset(gateway: Gateway) -> None:
    http, elsewhere = gateway.client(TokenScope.ADMIN), another_process()
    body = http.put("/v1/limits", json={"parse": "1/60", "in_flight": 7}).raise_for_status().json()
    assert (body["parse"], body["in_flight"]) == ("1/60", 7)
    assert entry(body, "parse")["configured"] == "50/10,200/60"
    assert entry(body, "parse")["set_by"].startswith("admin")
    assert isinstance(elsewhere.acquire(EndpointGroup.CREATE, uuid4()), Granted)
    waiting = elsewhere.acquire(EndpointGroup.CREATE, uuid4())
    assert isinstance(waiting, Scheduled)
    shown = entry(http.get("/v1/limits").json(), "parse")
    assert (shown["waiting"], shown["under_way"], shown["used"]) == (1, 1, [{"window": "1/60", "calls": 1}])
    assert f"{waiting.at:%H:%M:%S}" in shown["explanation"]
    undone = http.put("/v1/limits", json={"parse": "default", "in_flight": "default"}).json()
    assert (undone["parse"], undone["in_flight"]) == ("50/10,200/60", None)
    (permit,) = Permit.select().where(Permit.used_at.is_null())
    assert permit.at < waiting.at, "a raised limit lets those who wait go sooner"


def test_in_flight_limit_reports_when_it_is_reached(gateway: Gateway) -> None:
    http, now = gateway.client(TokenScope.ADMIN), server_now()
    attempt = add_attempt(records.get_job(a_job("t")), 3000, now)
    arrange.set_attempt(
        attempt, state=AttemptState.SENT, submitted_at=now, provider_job_id="pjb-1", base_url="http://p"
    )
    for maximum in (2, 1):
        explanation = entry(http.put("/v1/limits", json={"in_flight": maximum}).json(), "in_flight")["explanation"]
        assert (numbers(explanation), "reached" in explanation) == ([1, maximum], maximum == 1)


def test_learned_limit_is_shown_and_cleared_by_an_override(gateway: Gateway) -> None:
    elsewhere, http = another_process(), gateway.client(TokenScope.ADMIN)
    for _ in range(3):
        answer = elsewhere.acquire(EndpointGroup.CREATE, uuid4())
        assert isinstance(answer, Granted)
        elsewhere.finish(answer.permit_id)
    for retry_after_s in (0.0, 20.0):
        refused = elsewhere.acquire(EndpointGroup.CREATE, uuid4())
        assert isinstance(refused, Granted)
        elsewhere.finish(refused.permit_id, CallOutcome.BUSY, retry_after_s=retry_after_s)
    shown = entry(http.get("/v1/limits").json(), "parse")
    assert (shown["learned"]["ceiling"], shown["learned"]["seconds"]) == (3, 10)
    assert numbers(shown["explanation"]) == [3, 10, 429, 50, 10, 200, 60]
    assert f"{RateLimitState.get_by_id(EndpointGroup.CREATE).paused_until:%H:%M:%S}" in shown["explanation"]
    held = elsewhere.acquire(EndpointGroup.CREATE, uuid4())
    assert isinstance(held, Scheduled)
    assert (held.at - server_now()).total_seconds() == pytest.approx(20, abs=5)
    assert entry(http.put("/v1/limits", json={"parse": "50/10"}).json(), "parse")["learned"] is None
    assert isinstance(elsewhere.acquire(EndpointGroup.CREATE, uuid4()), Granted)


@pytest.mark.parametrize(
    ("body", "status", "words"),
    [
        ({"parse": "0/10"}, 422, "'default'"),
        ({"parse": "none"}, 422, "50/10"),
        ({"parse": -5}, 422, "50/10"),
        ({"parse": None}, 422, "50/10"),
        ({"parse": "50/10,"}, 422, "50/10"),
        ({"upload": "1e9/1"}, 422, "50/10"),
        ({"in_flight": 0}, 422, "1000000"),
        ({"in_flight": 1.5}, 422, "1000000"),
        ({"in_flight": True}, 422, "1000000"),
        ({"in_flight": "NaN"}, 422, "1000000"),
        ({"hourly": ["1/1"]}, 422, "50/10"),
        ({"in_flight": {}}, 422, "1000000"),
        ({"speed": "50/10"}, 422, "'speed'"),
        ({"upload": "9/9", "speed": "50/10"}, 422, "'speed'"),
        ({}, 422, '{"parse"'),
        ([], 422, '{"parse"'),
    ],
)
def test_malformed_override_is_rejected_and_changes_nothing(
    tmp_path: Path, body: object, status: int, words: str
) -> None:
    with state_of("sqlite", tmp_path), running_gateway(tmp_path) as gateway:
        answer = gateway.client(TokenScope.ADMIN).put("/v1/limits", json=body)
        assert (answer.status_code, words in answer.json()["detail"]) == (status, True), answer.text
        assert all(row.override is None for row in RateLimitState.select())
        for kind, refused in (("text/plain", 415), ("application/json", 400)):
            sent = gateway.http.put("/v1/limits", content=b"{", headers={"Content-Type": kind})
            assert sent.status_code == refused
        assert gateway.client(TokenScope.READ).put("/v1/limits", json={"parse": "1/1"}).status_code == 403


def test_only_optional_limits_accept_none() -> None:
    assert parse_override("hourly", "none") == parse_override("in_flight", None) == "none"
    assert parse_override("in_flight", 7.0) == "7"
    assert parse_override("parse", "default") is None
    assert parse_override("read", "5/1, 20/60") == "5/1,20/60"
    with pytest.raises(RequestRejected):
        prepare_overrides({"upload": "none"}, "me")


@pytest.mark.tier("full")  # starts several processes
def test_the_command_line_shows_and_sets(start_program: Callable[..., Program], tmp_path: Path) -> None:
    start_program("up", "--port", "0").wait_for("ready on")

    def run(*arguments: str) -> tuple[int, str]:
        program = start_program("limits", *arguments)
        return program.process.wait(timeout=60), program.output

    status, shown = run("set", "parse", "10/2", "--json")
    assert (status, json.loads(shown)["parse"]) == (0, "10/2")
    status, shown = run("show")
    assert status == 0
    assert "set by" in shown.lower()
    assert "parse: 10 per 2 s" in shown
    assert json.loads(run("set", "parse", "default", "--json")[1])["parse"] == "500/10"
    status, output = run("set", "parse", "quick")
    assert status == 1
    assert len(output.splitlines()) == 1
    assert all(value in output for value in ("parse limit", "50/10", "'default'"))
    assert run("set", "speed", "1/1")[0] == 2


@pytest.mark.tier("full")  # starts several processes
def test_command_line_lists_each_waiting_job(start_program: Callable[..., Program], tmp_path: Path) -> None:
    start_program("up", "--simulator", "--port", "0").wait_for("ready on")

    def run(*arguments: str) -> str:
        program = start_program(*arguments)
        assert program.process.wait(timeout=60) == 0, program.output
        return program.output

    run("limits", "set", "parse", "1/600")
    assert not re.search(r"[-0-9a-f]{36}", run("limits", "show"))
    names = [f"{name}.txt" for name in ("first", "second", "third")]
    for name in names:
        (tmp_path / name).write_text(f"A note, the {name}.\n")
    ids = {job["job_id"] for job in json.loads(run("submit", *names, "--json"))}
    row = re.compile(r"^ *([-0-9a-f]{36}) +parse +\d{4}-\d\d-\d\d .*1 per 600 s", re.MULTILINE)
    until = time.monotonic() + 30
    while len(found := row.findall(shown := run("limits", "show"))) < 2:
        assert time.monotonic() < until, shown
    assert set(found) < ids
    assert len(row.findall(run("limits", "show", "--waiting", "1"))) == 1


def test_limiter_uses_the_database_clock(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """A host whose clock is an hour fast neither gets a permit early nor expires other permits."""

    class Fast(datetime):
        @classmethod
        def now(cls, tz: tzinfo | None = None) -> Fast:
            return cls.fromtimestamp(time.time() + 3600, tz)

    with state_of("postgresql", tmp_path):
        limiter = RateLimiter(configured_limits(settings_of(PARSEGATE_PARSE_LIMIT="1/60")), server_now)
        assert isinstance(limiter.acquire(EndpointGroup.CREATE, uuid4()), Granted)
        truth = server_now()
        for module in (models.db.database, models.ratelimit.limiter, models.ratelimit.permits):
            monkeypatch.setattr(module, "datetime", Fast, raising=False)
        promised = RateLimiter(configured_limits(settings_of(PARSEGATE_PARSE_LIMIT="1/60")), server_now).acquire(
            EndpointGroup.CREATE, uuid4()
        )
        assert isinstance(promised, Scheduled)
        assert timedelta(seconds=50) < promised.at - truth < timedelta(seconds=200)
