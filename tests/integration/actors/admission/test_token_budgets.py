"""Jobs are also reserved against the submitting token's budget, on every route."""

import re
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import httpx
import pytest

from actors.admission.admit import admit_waiting
from domain.errors import RequestRejected
from domain.job.states import JobState
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, BudgetKey, BudgetScope, Period, applicable_budgets, parse_budget_key
from gateway.dependencies import host_now
from llamaparse.simulator import RunningSimulator
from models.admin.tokens import TokenScope, create_token
from models.jobs import queue, records
from models.jobs.redo import create_redo
from models.money import budgets
from models.tables import Job, LedgerEntry
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, end, running_gateway, settings_of
from tests.support.money import create_job, defer, limit, reserve_credits
from tests.support.world import World, world_of

ZONE = ZoneInfo("UTC")
URL = "https://example.org/a.pdf"
UPLOADS = BudgetKey(BudgetScope.TOKEN, Period.DAY, "uploads")
LLAMACLOUD = {"tier": "fast", "version": "latest"}
Ask = Callable[..., httpx.Response]


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def gateway(kind: str, tmp_path: Path) -> Iterator[Gateway]:
    settings = settings_of(PARSEGATE_ON_BUDGET_EXHAUSTED="reject", LLAMA_CLOUD_API_KEY="llx-test")
    with state_of(kind, tmp_path), running_gateway(tmp_path / "store", settings=settings) as gateway:
        limit(GLOBAL_DAY, 1000)
        yield gateway


def client_for(gateway: Gateway, name: str, scope: TokenScope = TokenScope.SUBMIT) -> Ask:
    """Requests with a new token of that name."""
    token = create_token(name, scope, now=host_now())

    def ask(method: str, path: str, **kwargs: Any) -> httpx.Response:
        headers = {"Authorization": f"Bearer {token}"}
        return httpx.request(method, gateway.url + path, headers=headers, timeout=30, **kwargs)

    return ask


def test_every_submission_route_records_the_token(gateway: Gateway) -> None:
    ask, file = client_for(gateway, "uploads"), {"file": ("a.txt", b"A text.")}
    uploaded = ask("POST", "/api/v1/beta/files", files=file, data={"purpose": "parse"}).json()["id"]
    answers = [
        ask("POST", "/v1/documents", files=file),
        ask("POST", "/v1/documents", json={"source_url": URL}),
        ask("POST", "/v1/batches", json={"documents": [URL, URL]}),
        ask("POST", "/api/v2/parse", json=LLAMACLOUD | {"source_url": URL}),
        ask("POST", "/api/v2/parse", json=LLAMACLOUD | {"file_id": uploaded}),
        ask("POST", "/api/v2/parse/upload", files=file, data={"configuration": '{"tier":"fast","version":"latest"}'}),
    ]
    assert [answer.status_code for answer in answers] == [202, 202, 202, 200, 200, 200]
    assert [job.token for job in Job.select()] == ["uploads"] * 7


def test_resubmission_with_another_token_is_idempotent(gateway: Gateway) -> None:
    submission = {"source_url": URL, "document_id": str(uuid4())}
    first, second = (
        client_for(gateway, name)("POST", "/v1/documents", json=submission) for name in ("uploads", "other")
    )
    assert first.json() == second.json()
    assert [job.token for job in Job.select()] == ["uploads"]


@pytest.mark.parametrize("first", ["uploads", None])
def test_retry_is_charged_to_the_retrying_token(gateway: Gateway, first: str | None) -> None:
    job = create_job(host_now(), token=first)
    end(job, JobState.RECEIVED, JobState.CANCELLED)
    again = client_for(gateway, "other")("POST", f"/v1/documents/{job.job_id}/retry")
    assert (again.status_code, again.json()["redoes"]) == (202, str(job.job_id))
    assert records.get_job(UUID(again.json()["job_id"])).token == "other"


def test_redo_is_charged_to_the_original_token(gateway: Gateway) -> None:
    job = create_job(host_now(), token="uploads")
    again = create_redo(job, initiator="me", now=host_now(), due_at=host_now())
    assert again is not None
    assert records.get_job(again).token == "uploads"


def test_quotes_and_rejections_apply_the_token_budget(gateway: Gateway) -> None:
    limit(UPLOADS, 2)
    uploads, other = client_for(gateway, "uploads"), client_for(gateway, "other")
    submission = {"pages": 1, "tier": "cost_effective"}
    assert [ask("POST", "/v1/quote", json=submission).json()["fits"] for ask in (uploads, other)] == [False, True]
    asked = {"tier": "cost_effective", "version": "latest", "source_url": URL}
    refused = uploads("POST", "/api/v2/parse", json=asked)
    assert (refused.status_code, "uploads" in refused.json()["detail"]) == (402, True)
    assert other("POST", "/api/v2/parse", json=asked).status_code == 200
    batches = [ask("POST", "/v1/batches", json={"documents": [URL]}).json() for ask in (uploads, other)]
    Job.update(estimate=3000).where(Job.batch_id.is_null(False)).execute()
    quotes = [
        ask("GET", f"/v1/batches/{batch['batch_id']}").json()["quote"]
        for ask, batch in zip((uploads, other), batches, strict=True)
    ]
    assert [quote["fits"] for quote in quotes] == [False, True]


def test_a_token_sees_its_own_budget_and_no_other_ones(gateway: Gateway) -> None:
    limit(UPLOADS, 2)
    for name, scope, sees in (
        ("uploads", TokenScope.READ, True),
        ("other", TokenScope.READ, False),
        ("me", TokenScope.ADMIN, True),
    ):
        shown = [one["budget"] for one in client_for(gateway, name, scope)("GET", "/v1/budget").json()["budgets"]]
        assert (str(UPLOADS) in shown) is sees


def test_budget_for_an_unknown_subject_is_set_with_a_note(gateway: Gateway) -> None:
    ask, user = client_for(gateway, "me", TokenScope.ADMIN), uuid4()
    create_job(host_now(), tenant="acme", user_id=user)
    known, notes = {"tenant:acme", "tenant:default", f"user:{user}", "token:me", "global"}, {}
    for name in (*known, "tenant:acne", f"user:{UUID(int=9)}", "token:mee"):
        answer = ask("PUT", "/v1/budget", json={"budget": name, "limit_usd": 1})
        assert answer.status_code == 200
        [notes[name]] = [one["note"] for one in answer.json()["budgets"] if one["budget"] == f"{name}/day"]
    assert {name for name, note in notes.items() if note is None} == known
    assert "tenant" in notes["tenant:acne"]
    answer = ask("PUT", "/v1/budget", json={"budget": "token:mee", "limit_usd": 0})
    [note] = [one["note"] for one in answer.json()["budgets"] if one["budget"] == "token:mee/day"]
    assert notes["token:mee"].lower() in note.lower()
    assert len(note) > len(notes["token:mee"]), "it also says that the limit is reached"


def test_new_token_budget_counts_existing_reservations_and_spend(kind: str, tmp_path: Path) -> None:
    with state_of(kind, tmp_path):
        limit(GLOBAL_DAY, 1000)
        reserve_credits(3, token="uploads")
        reserve_credits(5, token="uploads", settle=4)
        reserve_credits(7, token="other")
        reserve_credits(9)
        limit(UPLOADS, 100)
        found = budgets.get_balance(UPLOADS, host_now(), ZONE)
        assert (found.reserved, found.spent) == (3000, 4000)


@pytest.fixture
def world(kind: str, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with state_of(kind, tmp_path), world_of(simulator, tmp_path) as world:
        yield world


def waiting(world: World, token: str | None, pages: int = 1, **kwargs: object) -> UUID:
    """A counted document that waits to be admitted."""
    job = records.get_job(create_job(world.now(), token=token, **kwargs).job_id)
    estimate = Millicredits(3000 * pages)
    assert arrange.enqueue(job, pages=pages, pages_guessed=False, estimate=estimate, work_key=None, due_at=world.now())
    job_id: UUID = job.job_id
    return job_id


def test_job_over_its_token_budget_waits_without_delaying_others(world: World) -> None:
    budgets.set_budget(UPLOADS, Millicredits(7000), initiator="t", now=world.now(), zone=ZONE)
    mine = [waiting(world, "uploads") for _ in range(4)]
    expensive = waiting(world, "uploads", pages=9)
    others = [waiting(world, name) for name in ("other", None)]
    admit_waiting(world.services)
    states = [records.get_job(job_id).state for job_id in (*mine, expensive, *others)]
    assert states == ["reserved", "reserved", "deferred", "received", "received", "reserved", "reserved"]
    late = records.get_job(mine[2])
    assert late.waits_for == "token:uploads/day"
    assert "uploads" in late.message
    assert re.findall(r"[\d.]+ (?:of|credits?)\b", late.message) == ["3 credits"], "the token's limit is private"
    held = [row.budget for row in LedgerEntry.select()]
    assert (held.count("global/day"), held.count("token:uploads/day")) == (4, 2)


USER = UUID(int=5)


@pytest.mark.parametrize("name", ["tenant:acme", f"user:{USER}", "token:uploads"])
def test_exhausted_budget_delays_only_its_own_jobs(world: World, name: str) -> None:
    """To the last credit, and then with one left."""
    key = parse_budget_key(f"{name}/day")
    budgets.set_budget(key, Millicredits(6000), initiator="t", now=world.now(), zone=ZONE)

    def of(*whose: str) -> UUID:
        tenant, user_id = "acme" if "tenant" in whose else "other", USER if "user" in whose else uuid4()
        return waiting(world, "uploads" if "token" in whose else "other", tenant=tenant, user_id=user_id)

    mine = [of(key.scope) for _ in range(4)]
    others = [of(*{"tenant", "user", "token"} - {key.scope}) for _ in range(3)]
    admit_waiting(world.services)
    assert [records.get_job(job_id).state for job_id in mine] == ["reserved", "reserved", "deferred", "received"]
    assert {records.get_job(job_id).state for job_id in others} == {"reserved"}
    budgets.set_budget(key, Millicredits(7000), initiator="t", now=world.now(), zone=ZONE)
    late = of(*{"tenant", "user", "token"} - {key.scope})
    admit_waiting(world.services)
    assert [records.get_job(job_id).state for job_id in (*mine[2:], late)] == ["deferred", "received", "reserved"]


def test_raised_limit_wakes_all_deferred_jobs(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """Jobs are woken in batches so that other transactions can reach the rows."""
    monkeypatch.setattr(queue, "BATCH_SIZE", 2)
    later = world.now() + timedelta(days=1)
    for queue_rank in range(5):
        defer(create_job(world.now()), later, queue_rank=queue_rank + 1)
    assert queue.wake_deferred(world.now()) == 5
    assert not Job.select().where(Job.due_at >= later).exists()


def test_job_above_the_whole_token_budget_does_not_delay_others(world: World) -> None:
    budgets.set_budget(UPLOADS, Millicredits(7000), initiator="t", now=world.now(), zone=ZONE)
    found = [
        waiting(world, token, pages)
        for token, pages in (("uploads", 9), ("uploads", 9), ("other", 9), (None, 9), ("uploads", 1))
    ]
    admit_waiting(world.services)
    states = [records.get_job(job_id).state for job_id in found]
    assert states == ["rejected", "received", "reserved", "reserved", "reserved"]
    message = records.get_job(found[0]).message or ""
    assert "uploads" in message
    assert re.findall(r"\d+(?:\.\d+)?", message) == ["27", "0.03375", "9"], "the token's limit is private"


def test_budgets_are_locked_in_name_order() -> None:
    keys = [str(key) for key in applicable_budgets("acme", UUID(int=1), "uploads")]
    assert (keys, len(keys)) == (sorted(keys), 10)
    assert applicable_budgets("acme", UUID(int=1), None) == [
        key for key in applicable_budgets("acme", UUID(int=1), "x") if key.scope is not BudgetScope.TOKEN
    ]


@pytest.mark.parametrize("name", ["uploads", "admin, 2026-11-24 10:00:00", "a/b", "a/day", "x:y"])
def test_a_tokens_name_is_read_back_from_its_budget(name: str) -> None:
    key = BudgetKey(BudgetScope.TOKEN, Period.MONTH, name)
    assert parse_budget_key(str(key)) == key


def test_token_budget_without_a_name_is_rejected() -> None:
    with pytest.raises(RequestRejected, match="token:NAME"):
        parse_budget_key("token:")
