"""``/v1/budget``: limits, access control, and waking deferred jobs after an increase."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from uuid import UUID

import pytest

from domain.clock import format_utc, parse_utc
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from gateway.dependencies import host_now
from models.admin.tokens import TokenScope, create_token
from models.tables import Job
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, RecordingPublisher, running_gateway
from tests.support.money import create_job, defer, limit, reserve_credits, tomorrow

JSON = {"Content-Type": "application/json"}


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def publisher() -> RecordingPublisher:
    return RecordingPublisher()


@pytest.fixture
def gateway(kind: str, tmp_path: Path, publisher: RecordingPublisher) -> Iterator[Gateway]:
    with state_of(kind, tmp_path), running_gateway(tmp_path / "store", publisher=lambda _: publisher) as gateway:
        yield gateway


def test_budget_shows_spent_and_reserved_amounts(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 8000)
    reserve_credits(100, settle=80)
    reserve_credits(40)
    body = gateway.client(TokenScope.READ).get("/v1/budget").json()
    assert (body["daily_limit_usd"], body["spent_usd"], body["reserved_usd"], body["free_usd"]) == (10, 0.1, 0.05, 9.85)
    assert parse_utc(body["window"]["ends_at"]) == tomorrow()
    assert parse_utc(body["window"]["starts_at"]) == tomorrow() - timedelta(days=1)
    assert body["note"] is None
    [daily] = body["budgets"]
    assert (daily["budget"], daily["limit_credits"]) == ("global/day", 8000)
    assert "daily" in daily["name"]
    assert (daily["spent_credits"], daily["reserved_credits"], daily["free_credits"]) == (80, 40, 7880)
    assert daily["forecast"] == body["forecast"]
    forecast = body["forecast"]
    assert 0.15 <= forecast["low_usd"] <= forecast["expected_usd"] <= forecast["high_usd"]
    assert forecast["past_days"] == 0


def test_without_a_daily_budget_it_says_so(gateway: Gateway) -> None:
    body = gateway.client(TokenScope.READ).get("/v1/budget").json()
    assert (body["daily_limit_usd"], body["budgets"], body["forecast"]) == (None, [], None)
    assert parse_utc(body["window"]["ends_at"]) == tomorrow()


def test_a_limit_is_set_and_shown(gateway: Gateway) -> None:
    http = gateway.client(TokenScope.ADMIN)
    for value, shown in ((12.5, 12.5), (0, 0), ("unlimited", "unlimited"), (1_000_000, 1_000_000)):
        answer = http.put("/v1/budget", json={"daily_limit_usd": value})
        assert answer.status_code == 200, answer.text
        assert answer.json()["daily_limit_usd"] == shown
        assert http.get("/v1/budget").json()["daily_limit_usd"] == shown
    answer = http.put("/v1/budget", json={"budget": "tenant:acme/month", "limit_credits": 1500.5})
    acme = answer.json()["budgets"][1]
    assert (acme["budget"], acme["limit_credits"], acme["limit_usd"]) == ("tenant:acme/month", 1500.5, 1.875625)
    assert acme["changed_by"].startswith("admin-")


def test_limit_below_current_spend_is_accepted_with_note(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 8000)
    reserve_credits(4000, settle=4000)
    reserve_credits(800)
    body = gateway.client(TokenScope.ADMIN).put("/v1/budget", json={"daily_limit_usd": 2}).json()
    assert (body["daily_limit_usd"], body["spent_usd"], body["reserved_usd"], body["free_usd"]) == (2, 5, 1, 0)
    resumes = f"{tomorrow():%Y-%m-%d %H:%M}"
    assert all(value in body["note"] for value in ("$6.00", "$2.00", resumes))
    assert body["forecast"]["reaches_limit_at"] is not None
    body = gateway.client(TokenScope.ADMIN).put("/v1/budget", json={"daily_limit_usd": 0}).json()
    assert "$0.00" in body["note"]
    assert resumes not in body["note"], "a new window does not help with a limit of zero"


def test_a_temporary_increase_counts_until_it_ends(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 800)
    http = gateway.client(TokenScope.ADMIN)
    until = host_now() + timedelta(hours=1)
    body = http.put("/v1/budget", json={"extra_usd": 5, "until": format_utc(until)}).json()
    assert (body["daily_limit_usd"], body["free_usd"]) == (1, 6)
    assert (body["budgets"][0]["extra_usd"], body["budgets"][0]["extra_until"]) == (5, format_utc(until))
    taken_back = http.put("/v1/budget", json={"extra_usd": 0}).json()
    assert (taken_back["free_usd"], taken_back["budgets"][0]["extra_usd"]) == (1, 0)
    assert taken_back["budgets"][0]["extra_until"] is None
    past = http.put("/v1/budget", json={"extra_usd": 5, "until": "2020-01-01T00:00:00Z"})
    assert (past.status_code, "2020-01-01" in past.json()["detail"]) == (422, True)
    unset = http.put("/v1/budget", json={"budget": "tenant:x", "extra_usd": 5, "until": format_utc(until)})
    assert unset.status_code == 404


def test_only_a_limit_increase_wakes_deferred_jobs(gateway: Gateway, publisher: RecordingPublisher) -> None:
    limit(GLOBAL_DAY, 800)
    now, far = host_now(), host_now() + timedelta(hours=9)
    first, second, other = (create_job(now, document_id=UUID(int=number)) for number in range(3))
    defer(second, far, queue_rank=2)
    defer(first, far, queue_rank=1)
    Job.update(due_at=far).where(Job.job_id == other.job_id).execute()
    http = gateway.client(TokenScope.ADMIN)

    def due(job: Job) -> bool:
        due_at = Job.get_by_id(job.job_id).due_at
        assert due_at is not None
        return due_at <= host_now()

    for lower in (0.5, 0.5, 0.25):
        http.put("/v1/budget", json={"daily_limit_usd": lower})
    http.put("/v1/budget", json={"budget": "tenant:default", "limit_usd": 50})
    assert (publisher.enqueued, due(first)) == ([], False)
    http.put("/v1/budget", json={"daily_limit_usd": 20})
    assert [(message.actor_name, dict(message.kwargs)) for message in publisher.enqueued] == [
        ("check_budget", {"job_id": str(first.job_id)})
    ]
    assert (due(first), due(second), due(other)) == (True, True, False)
    defer(first, far)
    until = format_utc(host_now() + timedelta(hours=1))
    http.put("/v1/budget", json={"extra_usd": 5, "until": until})
    assert due(first)
    defer(first, far)
    http.put("/v1/budget", json={"daily_limit_usd": "unlimited"})
    assert due(first)
    assert len(publisher.enqueued) == 3


def test_token_sees_its_tenants_budgets_and_in_the_default_tenant_the_global_ones(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 800)
    for name in ("tenant:acme/day", "tenant:other/day", f"user:{UUID(int=1)}/day"):
        limit(parse_budget_key(name), 10)

    def seen(scope: TokenScope, tenant: str) -> list[str]:
        return [found["budget"] for found in gateway.client(scope, tenant).get("/v1/budget").json()["budgets"]]

    assert seen(TokenScope.READ, "acme") == ["tenant:acme/day"]
    assert seen(TokenScope.SUBMIT, "other") == ["tenant:other/day"]
    assert seen(TokenScope.READ, "default") == ["global/day"]
    assert len(seen(TokenScope.ADMIN, "acme")) == 4
    for scope in (TokenScope.READ, TokenScope.SUBMIT):
        assert gateway.client(scope).put("/v1/budget", json={"daily_limit_usd": 5}).status_code == 403


@pytest.mark.parametrize("kind", ["sqlite"], indirect=True)
@pytest.mark.parametrize(
    ("body", "status"),
    [
        *[
            (f'{{"daily_limit_usd": {number}}}', 422)
            for number in (
                "null",
                "-1",
                "-0.01",
                "NaN",
                "Infinity",
                "-Infinity",
                "1e999",
                "1000000.01",
                "true",
                '"1,000"',
            )
        ],
        ('{"daily_limit_usd": 1' + "0" * 5000 + "}", 422),
        ('{"daily_limit_usd": [5]}', 422),
        ('{"limit_usd": 5, "budget": "acme"}', 422),
        ('{"extra_usd": 5, "until": "soon"}', 422),
        ("{}", 422),
        ("[]", 422),
        ("null", 422),
        ("{", 400),
        ("", 400),
        ("[" * 100_000, 413),
        ("[" * 60_000, 400),
    ],
)
def test_invalid_budget_is_rejected_and_changes_nothing(gateway: Gateway, body: str, status: int) -> None:
    limit(GLOBAL_DAY, 800)
    answer = gateway.client(TokenScope.ADMIN).put("/v1/budget", content=body, headers=JSON)
    assert answer.status_code == status, answer.text
    assert answer.json()["detail"]
    assert gateway.client(TokenScope.READ).get("/v1/budget").json()["daily_limit_usd"] == 1
    assert gateway.client(TokenScope.ADMIN).put("/v1/budget", content="{}").status_code == 415


def test_each_user_lists_only_the_users_who_spent_most(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, None)
    http = gateway.client(TokenScope.ADMIN)
    http.put("/v1/budget", json={"budget": "each-user/day", "limit_credits": 12})
    users = {UUID(int=credits): credits for credits in range(1, 13)}
    for user, credits in users.items():
        reserve_credits(credits, user_id=str(user))

    _, default, *listed = http.get("/v1/budget").json()["budgets"]

    assert (default["budget"], default["users"]) == ("each-user/day", {"active": 12, "exhausted": 1})
    assert [(one["inherited"], one["free_credits"]) for one in listed] == [(True, left) for left in range(10)]
    assert len(http.get("/v1/budget?all_users=true").json()["budgets"]) == 2 + len(users)
    of_tenant = gateway.client(TokenScope.READ).get("/v1/budget?all_users=true").json()["budgets"]
    assert [(one["budget"], one["users"]) for one in of_tenant] == [("global/day", None), ("each-user/day", None)]
    http.headers["Authorization"] = f"Bearer {create_token('ada', TokenScope.READ, now=host_now(), user_id='ada')}"
    [own] = http.get("/v1/budget").json()["budgets"]
    assert (own["budget"], own["free_credits"]) == ("user:ada/day", 12)


@pytest.mark.parametrize("user", ["ada", UUID(int=7)])
def test_whatever_gives_a_user_more_than_each_user_did_wakes_deferred_jobs(gateway: Gateway, user: object) -> None:
    http, job = gateway.client(TokenScope.ADMIN), create_job(host_now(), user_id=str(user))

    def wakes(budget: str, limit_usd: object) -> bool:
        defer(job, tomorrow())
        assert http.put("/v1/budget", json={"budget": budget, "limit_usd": limit_usd}).status_code == 200
        return Job.get_by_id(job.job_id).due_at <= host_now()

    assert [wakes("each-user", 2), wakes("each-user", 1), wakes("each-user", 3)] == [False, False, True]
    assert wakes(f"user:{user}", 4)
    wakes(f"user:{user}", 1)
    assert wakes(f"user:{user}", "default")
    assert wakes("each-user", "unlimited")


@pytest.mark.parametrize("budget", ["global", "each-user", "tenant:default", "each-user:ada"])
def test_only_a_budget_that_inherits_can_return_to_the_default(gateway: Gateway, budget: str) -> None:
    body = {"budget": budget, "limit_usd": "default"}
    assert gateway.client(TokenScope.ADMIN).put("/v1/budget", json=body).status_code == 422


def test_a_quote_counts_each_user_also_before_the_first_job_of_that_user(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, None)
    limit(parse_budget_key("each-user"), 5)
    http, body = gateway.client(), {"documents": [{"pages": 4}, {"pages": 4}], "tier": "fast"}
    for user, fits in (({"user_id": "ada"}, [True, False]), ({}, [True, True])):
        assert [file["fits"] for file in http.post("/v1/quote", json=body | user).json()["files"]] == fits
