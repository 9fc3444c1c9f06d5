"""Budget enforcement and settlement on both databases, against the simulator."""

import json
import re
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import httpx
import pytest
from structlog.testing import capture_logs

from actors.admission import admit as admission_step
from actors.admission.admit import MAX_UNSENT, admit_waiting
from actors.scheduler.loop import reprice_budgets, sweep
from actors.steps.budget_check import check_budget, check_waiting
from actors.steps.send import start_parse
from actors.transitions import apply
from domain.job.events import Priced, Pricing
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, BudgetKey, BudgetScope, Period
from domain.settings import Mode, OnExhausted, read_settings
from llamaparse.simulator import RunningSimulator
from models.db.database import transaction
from models.db.startup import configure_budget
from models.jobs import queue, records
from models.jobs.cancel import cancel_job
from models.jobs.snapshot import get_snapshot
from models.money import budgets, dollar_limits, ledger, ledger_check
from models.tables import Attempt, BudgetWindow, Delivery, Drift, Job, LedgerEntry
from tests.support import arrange
from tests.support.database import KINDS, make_submission, state_of
from tests.support.plan import PRO_PLAN
from tests.support.samples.documents import new_pdf
from tests.support.world import KEY, World, world_of

ZONE = ZoneInfo("UTC")
NOON = datetime(2030, 4, 30, 12, 0, tzinfo=UTC)
"""The start time of each test, so that none crosses midnight by accident."""
CREDITS = 3000
"""One page of `cost_effective`, in millicredits."""


class WorldFactory:
    """Build a world with a daily budget. It is closed when the test ends."""

    def __init__(self, kind: str, folder: Path, simulator: RunningSimulator, stack: ExitStack) -> None:
        self.kind, self.folder, self.simulator, self.stack = kind, folder, simulator, stack

    def __call__(self, credits_a_day: float, **environment: str) -> World:
        self.stack.enter_context(state_of(self.kind, self.folder))
        usd = f"{credits_a_day * 0.00125:.6f}"
        environment["PARSEGATE_DAILY_BUDGET_USD"] = usd
        environment.setdefault("PARSEGATE_BUDGET_TIMEZONE", "UTC")
        world = self.stack.enter_context(world_of(self.simulator, self.folder, mode=Mode.REAL, **environment))
        world.ahead = NOON - datetime.now(UTC)
        return world


@pytest.fixture(params=KINDS)
def make(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[WorldFactory]:
    with ExitStack() as stack:
        yield WorldFactory(request.param, tmp_path, simulator, stack)
        assert ledger_check.find_ledger_inconsistencies() == []


def write_pdf(world: World, name: str, pages: int = 1) -> Path:
    """A PDF unlike all others."""
    pdf = new_pdf()
    for page in range(pages):
        pdf.add_page()
        pdf.set_font("Helvetica", size=12)
        pdf.cell(0, 10, f"{name} page {page}")
    path = world.folder / f"{name}.pdf"
    path.write_bytes(bytes(pdf.output()))
    return path


def submit(world: World, name: str, pages: int = 1, **kwargs: Any) -> Job:
    job = world.submit_file(write_pdf(world, name, pages), **kwargs)
    world.drain()
    return records.get_job(job.job_id)


def billed(world: World) -> int:
    return round(float(world.stats()["credits_billed"]) * 1000)


def events(job: Job) -> list[dict[str, Any]]:
    return [json.loads(row.body) for row in Delivery.select().where(Delivery.job == job.job_id)]


def test_job_over_remaining_budget_is_deferred_until_tomorrow(make: WorldFactory) -> None:
    world = make(7)
    done = [world.run_until(submit(world, name)) for name in ("a", "b")]
    late = submit(world, "c")
    assert [job.state for job in done] == ["completed", "completed"]
    assert (late.state, late.waits_for) == (JobState.DEFERRED, "global/day")
    tomorrow = (world.now() + timedelta(days=1)).replace(hour=0, minute=0, second=0, microsecond=0)
    assert (late.due_at, late.tries) == (tomorrow, 0)
    assert "1 of 7 credits" in (late.message or "")
    assert f"{tomorrow:%Y-%m-%d %H:%M} UTC" in (late.message or "")
    assert [event["type"] for event in events(late)] == ["document.deferred"]
    assert not Attempt.select().where(Attempt.job == late.job_id).exists()
    assert billed(world) == 2 * CREDITS
    world.ahead += tomorrow - world.now() + timedelta(seconds=1)
    assert world.run_until(late).state == JobState.COMPLETED
    assert billed(world) == 3 * CREDITS


def test_raising_the_budget_releases_deferred_jobs_immediately(make: WorldFactory) -> None:
    world = make(3)
    first, second = submit(world, "a"), submit(world, "b")
    assert second.state == JobState.DEFERRED
    world.run_until(first)
    budgets.set_budget(GLOBAL_DAY, Millicredits(6000), initiator="t", now=world.now(), zone=ZONE)
    assert queue.wake_deferred(world.now()) == 1
    sweep(world.services)
    assert world.run_until(second).state == JobState.COMPLETED


def test_unused_part_of_a_reservation_goes_to_deferred_jobs(make: WorldFactory) -> None:
    """A text file's page count is estimated, so two pages are reserved and one is billed."""
    world = make(9)
    texts = []
    for name in ("a", "b"):
        path = world.folder / f"{name}.txt"
        path.write_text(f"A short letter, {name}.")
        texts.append(world.submit_file(path))
    world.drain()
    second = records.get_job(texts[1].job_id)
    assert (second.state, second.estimate) == (JobState.DEFERRED, 2 * CREDITS)
    started = world.now()
    assert world.run_until(texts[0]).cost == CREDITS
    assert world.run_until(second).state == JobState.COMPLETED
    assert world.now() - started < timedelta(hours=1)


def test_a_temporary_increase_ends(make: WorldFactory) -> None:
    world = make(3)
    submit(world, "a")
    until = world.now() + timedelta(minutes=30)
    budgets.grant_extra(GLOBAL_DAY, Millicredits(3000), until, initiator="t", now=world.now(), zone=ZONE)
    assert submit(world, "b").state != JobState.DEFERRED
    world.ahead += timedelta(minutes=31)
    assert submit(world, "c").state == JobState.DEFERRED


def test_job_costing_more_than_a_whole_window_is_rejected_immediately(make: WorldFactory) -> None:
    world = make(10)
    job = submit(world, "a", pages=4)
    assert (job.state, job.reason) == (JobState.REJECTED, "over_a_whole_window")
    assert "12 credits" in (job.message or "")
    assert "10 credits" in (job.message or "")
    assert [event["type"] for event in events(job)] == ["document.failed"]
    assert world.stats()["jobs_created"] == 0


@pytest.mark.parametrize(
    ("policy", "state", "provenance"),
    [("reject", "rejected", None), ("mock", "completed", Provenance.STAND_IN)],
)
def test_other_policies(make: WorldFactory, policy: str, state: str, provenance: str | None) -> None:
    world = make(3, PARSEGATE_ON_BUDGET_EXHAUSTED=policy)
    world.run_until(submit(world, "a"))
    with capture_logs() as lines:
        job = world.run_until(submit(world, "b"))
    assert (job.state, job.provenance) == (state, provenance)
    assert [(line["log_level"], line["budget"]) for line in lines if "window" in line] == [("warning", "global/day")]
    assert billed(world) == CREDITS


def test_rejecting_one_job_does_not_reject_the_next(make: WorldFactory) -> None:
    """Both jobs are queued when the pass begins. Only the second fits."""
    world = make(10, PARSEGATE_ON_BUDGET_EXHAUSTED="reject")
    submit(world, "a", pages=2)
    large, small = (world.submit_file(write_pdf(world, name, pages)) for name, pages in (("b", 2), ("c", 1)))
    pricing = Pricing(pages=2, pages_guessed=False, page_count=None, estimate=2 * CREDITS, work_key=None)
    assert apply(world.services, large.job_id, Priced(pricing=pricing))
    check_budget(world.services, get_snapshot(small.job_id))
    world.drain()
    assert records.get_job(large.job_id).state == JobState.REJECTED
    assert world.run_until(small).state == JobState.COMPLETED


def test_a_zero_budget_sends_nothing(make: WorldFactory) -> None:
    world = make(0)
    assert submit(world, "a").state == JobState.REJECTED
    assert world.stats()["uploads"] == 0


def test_budgets_stack_and_one_tenant_does_not_hold_up_another(make: WorldFactory) -> None:
    world = make(100)
    acme = BudgetKey(BudgetScope.TENANT, Period.DAY, "acme")
    budgets.set_budget(acme, Millicredits(3000), initiator="t", now=world.now(), zone=ZONE)
    first, second = submit(world, "a", tenant="acme"), submit(world, "b", tenant="acme")
    other = submit(world, "c", tenant="globex")
    assert (second.state, second.waits_for) == (JobState.DEFERRED, "tenant:acme/day")
    assert JobState.COMPLETED == world.run_until(first).state == world.run_until(other).state
    assert {row.budget for row in LedgerEntry.select()} == {"global/day", "tenant:acme/day"}


@pytest.mark.parametrize("policy", ["defer", "reject"])
def test_small_job_proceeds_while_a_larger_one_waits(make: WorldFactory, policy: str) -> None:
    """Otherwise one document needing most of the budget would block all others for the day."""
    world = make(10)
    world.run_until(submit(world, "a", pages=2))
    large = submit(world, "b", pages=2)
    assert (large.state, large.waits_for) == (JobState.DEFERRED, "global/day")
    settings = world.services.settings.model_copy(update={"on_budget_exhausted": OnExhausted(policy)})
    world.services = replace(world.services, settings=settings)
    small, other = submit(world, "c"), submit(world, "d", tenant="globex")
    assert world.run_until(small).state == JobState.COMPLETED
    assert records.get_job(other.job_id).state == (JobState.DEFERRED if policy == "defer" else JobState.REJECTED)


def test_deferred_job_goes_first_the_next_day(make: WorldFactory) -> None:
    world = make(10)
    world.run_until(submit(world, "a", pages=2))
    large = submit(world, "b", pages=3)
    smaller = [submit(world, name) for name in "cd"]
    assert [records.get_job(one.job_id).state for one in (large, *smaller)] == ["deferred", "parsing", "deferred"]
    world.ahead += timedelta(days=1)
    late = submit(world, "e")
    assert [records.get_job(one.job_id).state for one in (large, late)] == ["parsing", "deferred"]


def test_job_above_a_lowered_limit_does_not_hide_exhaustion(make: WorldFactory) -> None:
    """A later job that does not fit is still deferred, and its submitter notified."""
    world = make(16)
    world.run_until(submit(world, "a", pages=2))
    beyond = submit(world, "b", pages=4)
    budgets.set_budget(GLOBAL_DAY, Millicredits(10_000), initiator="t", now=world.now(), zone=ZONE)
    late = submit(world, "c", pages=2)
    assert [job.state for job in (beyond, late)] == [JobState.DEFERRED, JobState.DEFERRED]
    assert [event["type"] for event in events(late)] == ["document.deferred"]


@pytest.mark.slow
def test_queue_query_handles_hundreds_of_nearly_exhausted_budgets(make: WorldFactory) -> None:
    world = make(1000)
    blocked = queue.Blocked(
        {BudgetKey(BudgetScope.TENANT, Period.DAY, f"t{n}"): Millicredits(1000) for n in range(600)}
    )
    (job,) = enqueued(world, 1, tenant="t599")
    assert not queue.queue_heads(blocked)
    (other,) = enqueued(world, 1, tenant="globex")
    assert [one.job_id for one in queue.queue_heads(blocked)] == [other.job_id]
    assert job.job_id != other.job_id


def test_cancelling_a_reserved_job_wakes_deferred_jobs(make: WorldFactory) -> None:
    """The cancelled job is never sent, so no settlement would wake the others."""
    world = make(6)
    (holding,) = enqueued(world, 1)
    admit_waiting(world.services)
    world.queue.clear()
    large = submit(world, "b", pages=2)
    assert large.state == JobState.DEFERRED
    cancel_job(holding.job_id, initiator="t", now=world.now(), instance="t", exchange=False)
    world.run_until(large, JobState.RESERVED, JobState.PARSING, rounds=5)


@pytest.mark.slow
def test_deferred_jobs_add_no_work_to_other_admissions(make: WorldFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """Deferred jobs are not retried or updated until their budgets change, then go in order."""
    world = make(1000)
    tenants = [f"t{number}" for number in range(4)]
    for tenant in tenants:
        key = BudgetKey(BudgetScope.TENANT, Period.DAY, tenant)
        budgets.set_budget(key, Millicredits(CREDITS), initiator="t", now=world.now(), zone=ZONE)
        world.run_until(submit(world, f"{tenant} spent", tenant=tenant))
    waiting = [submit(world, f"{tenant} {name}", tenant=tenant) for tenant in tenants for name in "ab"]
    assert {job.state for job in waiting} == {JobState.DEFERRED}
    before, tried = {job.job_id: records.get_job(job.job_id).updated_at for job in waiting}, list[str]()

    def remember(attempt: UUID, amount: Millicredits, keys: Any, **kwargs: Any) -> Any:
        tried.extend(key.subject for key in keys if (key.scope, key.period) == (BudgetScope.TENANT, Period.DAY))
        return reserve(attempt, amount, keys, **kwargs)

    def count_full_passes(context, newcomer=None):
        if newcomer is None:
            rounds.append(context)
        return admit_waiting(context, newcomer)

    rounds, reserve = list[Any](), ledger.reserve
    monkeypatch.setattr(ledger, "reserve", remember)
    monkeypatch.setattr(admission_step, "admit_waiting", count_full_passes)
    text = world.folder / "letter.txt"
    text.write_text("Billed for less than it was held at.")
    for newcomer in (submit(world, "another", tenant="globex"), world.submit_file(text, tenant="globex")):
        assert world.run_until(newcomer).state == JobState.COMPLETED
    assert set(tried) == {"globex"}
    assert not rounds, "nothing that they wait for became free"
    assert {job.job_id: records.get_job(job.job_id).updated_at for job in waiting} == before
    for number, tenant in enumerate(tenants):
        key = BudgetKey(BudgetScope.TENANT, Period.DAY, tenant)
        budgets.set_budget(key, Millicredits(2 * CREDITS), initiator="t", now=world.now(), zone=ZONE)
        admit_waiting(world.services)
        states = [records.get_job(job.job_id).state for job in waiting[2 * number : 2 * number + 2]]
        assert states == [JobState.RESERVED, JobState.DEFERRED]


@pytest.mark.timeout(60)
def test_deferred_real_job_does_not_delay_mock_jobs(make: WorldFactory) -> None:
    """In `mock` mode a submission can still request the real provider and exhaust its budget."""
    world = make(3)
    world.run_until(submit(world, "spent"))
    world.mode = Mode.LOCAL
    expensive, free = (
        world.submit_file(write_pdf(world, name), **kwargs) for name, kwargs in (("a", {"mode": "real"}), ("b", {}))
    )
    assert world.run_until(free).provenance == Provenance.STAND_IN
    assert records.get_job(expensive.job_id).state == JobState.DEFERRED


@pytest.mark.slow
@pytest.mark.parametrize("most", [500, 0])
def test_next_job_is_found_behind_a_backlog(make: WorldFactory, monkeypatch: pytest.MonkeyPatch, most: int) -> None:
    """Once a tenant's budget is exhausted, its whole backlog is skipped in one step."""
    world = make(1000)
    monkeypatch.setattr(queue, "MAX_HEADS", most)
    monkeypatch.setattr(queue, "BATCH_SIZE", 3)
    acme = BudgetKey(BudgetScope.TENANT, Period.DAY, "acme")
    budgets.set_budget(acme, Millicredits(CREDITS), initiator="t", now=world.now(), zone=ZONE)
    backlog = enqueued(world, 8, tenant="acme")
    (other,) = enqueued(world, 1, tenant="globex")
    admit_waiting(world.services)
    states = [records.get_job(job.job_id) for job in (*backlog, other)]
    assert [job.state for job in states] == ["reserved", "deferred", *["received"] * 6, "reserved"]
    assert [job.waits_for for job in states] == [None, *["tenant:acme/day"] * 7, None]
    (late,) = enqueued(world, 1, tenant="globex")
    admit_waiting(world.services)
    assert records.get_job(late.job_id).state == JobState.RESERVED


def test_reservation_moves_to_the_day_the_job_is_sent(make: WorldFactory) -> None:
    world = make(3)
    world.ahead = datetime(2030, 5, 1, 23, 50, tzinfo=UTC) - datetime.now(UTC)
    job = world.submit_file(write_pdf(world, "a"))
    while world.queue and world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    world.ahead += timedelta(minutes=20)
    assert world.run_until(records.get_job(job.job_id)).state == JobState.COMPLETED
    kinds = [(row.window_name, row.kind) for row in LedgerEntry.select().order_by(LedgerEntry.entry_id)]
    assert kinds == [
        *(("2030-05-01", "reserve"), ("2030-05-01", "release")),
        *(("2030-05-02", "reserve"), ("2030-05-02", "settle")),
    ]


def test_reservation_moves_to_the_next_day_although_its_month_is_still_current(make: WorldFactory) -> None:
    world = make(3)
    month = BudgetKey(BudgetScope.GLOBAL, Period.MONTH)
    budgets.set_budget(month, Millicredits(90_000), initiator="test", now=world.now(), zone=ZONE)
    world.ahead = datetime(2030, 5, 1, 23, 50, tzinfo=UTC) - datetime.now(UTC)
    job = world.submit_file(write_pdf(world, "a"))
    while world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    world.ahead += timedelta(minutes=20)
    assert world.run_until(records.get_job(job.job_id)).state == JobState.COMPLETED
    spent = {window.window_name: window.spent for window in BudgetWindow.select() if window.spent}
    assert spent == {"2030-05-02": 3000, "2030-05": 3000}


@pytest.mark.parametrize(("room", "state"), [(8, JobState.PARSING), (7, JobState.DEFERRED)])
def test_reservation_carried_past_midnight_is_repriced(make: WorldFactory, room: float, state: JobState) -> None:
    """Two documents were admitted at 3 credits each, and are sent when a page costs 4."""
    day = NOON.date() + timedelta(days=1)
    world = make(room, PARSEGATE_PRICES=f"cost_effective=3; {day}: cost_effective=4")
    world.faults(job_stuck=1)
    found, to_be_sent = [world.submit_file(write_pdf(world, name)) for name in ("a", "b")], []
    while world.queue:
        message = world.queue.popleft()
        if message.actor_name == "start_parse":
            to_be_sent.append(message)
        else:
            world.handle(message)
    world.ahead += timedelta(hours=13)
    world.queue.extend(to_be_sent)
    ended = [world.run_until(job, JobState.PARSING, JobState.DEFERRED) for job in found]
    assert [job.state for job in ended] == [JobState.PARSING, state]
    sent = Attempt.get(Attempt.job == found[0].job_id)
    assert (sent.estimate, sent.page_price) == (4000, 4000)
    assert budgets.get_balance(GLOBAL_DAY, world.now(), ZONE).reserved == 4000 * (1 + (state == JobState.PARSING))


def test_carried_reservation_that_does_not_fit_is_deferred_and_keeps_its_file(make: WorldFactory) -> None:
    world = make(3)
    world.ahead = datetime(2030, 5, 1, 23, 50, tzinfo=UTC) - datetime.now(UTC)
    early = world.submit_file(write_pdf(world, "a"))
    while world.queue and world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    world.queue.clear()
    world.ahead += timedelta(minutes=20)
    world.run_until(submit(world, "b"))
    start_parse(world.services, get_snapshot(early.job_id))
    waiting = records.get_job(early.job_id)
    assert (waiting.state, waiting.waits_for) == (JobState.DEFERRED, "global/day")
    assert billed(world) == CREDITS
    world.ahead += timedelta(days=1)
    assert world.run_until(waiting).state == JobState.COMPLETED
    assert world.stats()["uploads"] == 2


def enqueued(world: World, count: int, **kwargs: Any) -> list[Job]:
    """Create jobs that are queued for admission."""
    made = []
    for _ in range(count):
        job = world.submit_file(write_pdf(world, "same"), **kwargs)
        amount = Millicredits(3000)
        assert arrange.enqueue(job, pages=1, pages_guessed=False, estimate=amount, work_key=None, due_at=world.now())
        made.append(job)
    world.queue.clear()
    return made


@pytest.mark.slow
def test_tenants_take_turns_and_priority_goes_first(make: WorldFactory) -> None:
    """Forty documents of one tenant stand before five of another, and an urgent one comes last."""
    world = make(10_000)
    enqueued(world, 40, tenant="acme")
    enqueued(world, 5, tenant="globex")
    (urgent,) = enqueued(world, 1, tenant="acme", priority=9)
    admit_waiting(world.services)
    admitted = [row.job for row in Attempt.select(Attempt, Job).join(Job).order_by(Attempt.created_at)]
    assert (len(admitted), admitted[0].job_id) == (46, urgent.job_id)
    assert [job.tenant for job in admitted[1:12]].count("globex") == 5
    enqueued(world, 3, tenant="acme")
    enqueued(world, 3, tenant="late")
    admit_waiting(world.services)
    newest = [row.job.tenant for row in Attempt.select(Attempt, Job).join(Job).order_by(Attempt.created_at)][46:]
    assert sorted(newest[:2]) == ["acme", "late"]


@pytest.mark.slow
def test_no_more_are_admitted_than_can_soon_be_sent(make: WorldFactory) -> None:
    world = make(10_000)
    waiting = enqueued(world, MAX_UNSENT + 3)
    check_budget(world.services, get_snapshot(waiting[-1].job_id))
    last = records.get_job(waiting[-1].job_id)
    assert (last.state, re.findall(r"\d+", last.message)) == (JobState.RECEIVED, ["2"])
    assert LedgerEntry.select().count() == MAX_UNSENT
    world.run_until(waiting[0])
    assert records.get_job(waiting[-1].job_id).state != JobState.RECEIVED


def test_nothing_is_sent_without_a_reservation(make: WorldFactory) -> None:
    """An attempt from a version without the ledger is admitted again before it is sent."""
    world = make(100)
    job = world.submit_file(write_pdf(world, "a"))
    world.queue.clear()
    now = world.now()
    arrange.step(job.job_id, JobState.RECEIVED, JobState.RESERVED, initiator="t", why="t", now=now, due_at=now, pages=1)
    old = arrange.open_attempt(job, provenance=Provenance.REAL, estimate=Millicredits(CREDITS), now=now)
    assert old is not None
    assert world.run_until(records.get_job(job.job_id)).state == JobState.COMPLETED
    states = [(row.number, row.state, row.billed) for row in Attempt.select().order_by(Attempt.number)]
    assert states == [(1, "never_made", 0), (2, "completed", CREDITS)]


def test_mock_mode_reserves_nothing(make: WorldFactory) -> None:
    world = make(3)
    world.mode = Mode.LOCAL
    for name in ("a", "b"):
        assert world.run_until(submit(world, name)).provenance == Provenance.STAND_IN
    assert not LedgerEntry.select().exists()


def test_switch_to_mock_releases_the_reservation(make: WorldFactory) -> None:
    world = make(3)
    job = world.submit_file(write_pdf(world, "a"))
    while world.queue and world.queue[0].actor_name != "upload_file":
        world.handle(world.queue.popleft())
    world.mode = Mode.LOCAL
    assert world.run_until(records.get_job(job.job_id)).provenance == Provenance.STAND_IN
    assert [row.kind for row in LedgerEntry.select()] == ["reserve", "release"]


# Settlement


def test_reservation_is_kept_until_the_cost_is_reported(make: WorldFactory, tmp_path: Path) -> None:
    world = make(3)
    world.faults(usage_never=1)
    job = world.run_until(submit(world, "a"))
    assert (job.state, job.cost) == (JobState.COMPLETED, 0)
    assert submit(world, "b").state == JobState.DEFERRED
    budget = budgets.get_balance(GLOBAL_DAY, world.now(), ZONE)
    assert (budget.reserved, budget.spent) == (CREDITS, 0)


def test_unreported_cost_is_eventually_assumed(make: WorldFactory) -> None:
    world = make(100, PARSEGATE_USAGE_WAIT_SECONDS="60")
    world.faults(usage_never=1)
    job = world.run_until(submit(world, "a"))
    run_on(world, lambda: bool(records.get_job(job.job_id).cost))
    attempt = Attempt.get()
    assert (attempt.billed, attempt.assumed, attempt.state) == (CREDITS, True, AttemptState.COMPLETED)
    assert [(row.kind, row.billed) for row in Drift.select()] == [("never_told", None)]


def test_a_failed_job_is_settled_at_what_was_billed(make: WorldFactory) -> None:
    world = make(100)
    world.faults(job_fails=1, failure_billed=1)
    job = world.run_until(submit(world, "a"))
    assert (job.state, job.cost, billed(world)) == (JobState.FAILED, CREDITS, CREDITS)
    world.faults(job_fails=1, failure_billed=0)
    assert world.run_until(submit(world, "b")).cost == 0
    run_on(world, lambda: not budgets.get_balance(GLOBAL_DAY, world.now(), ZONE).reserved)
    budget = budgets.get_balance(GLOBAL_DAY, world.now(), ZONE)
    assert (budget.reserved, budget.spent) == (0, CREDITS)
    assert not Drift.select().exists()


def test_failed_job_keeps_its_reservation_until_the_cost_is_reported(make: WorldFactory) -> None:
    world = make(3, PARSEGATE_USAGE_WAIT_SECONDS="60")
    world.faults(job_fails=1, failure_billed=1, usage_never=1)
    job = world.run_until(submit(world, "a"))
    assert (job.state, job.cost) == (JobState.FAILED, 0)
    budget = budgets.get_balance(GLOBAL_DAY, world.now(), ZONE)
    assert (budget.reserved, budget.spent) == (CREDITS, 0)
    assert world.run_until(submit(world, "b"), JobState.DEFERRED).state == JobState.DEFERRED
    run_on(world, lambda: bool(records.get_job(job.job_id).cost))
    assert [row.kind for row in Drift.select()] == ["never_told"]


def test_job_cancelled_at_provider_keeps_its_reservation_until_polled(make: WorldFactory) -> None:
    world = make(3)
    world.faults(job_stuck=1)
    job = world.run_until(submit(world, "a"), JobState.PARSING)
    cancel = f"{world.simulator.base_url}/api/v2/parse/{Attempt.get().provider_job_id}/cancel"
    assert httpx.post(cancel, headers={"Authorization": f"Bearer {KEY}"}).status_code == 200
    assert budgets.get_balance(GLOBAL_DAY, world.now(), ZONE).reserved == CREDITS
    ended = world.run_until(job)
    assert (ended.state, ended.reason, ended.cost) == (JobState.FAILED, "cancelled_at_provider", 0)
    run_on(world, lambda: not budgets.get_balance(GLOBAL_DAY, world.now(), ZONE).reserved)
    assert (Attempt.get().state, Attempt.get().billed) == (AttemptState.CANCELLED, 0)
    assert budgets.get_balance(GLOBAL_DAY, world.now(), ZONE).remaining == CREDITS


def test_unexplained_zero_cost_is_settled_at_the_estimate(make: WorldFactory) -> None:
    world = make(100)
    world.faults(usage_zero=1)
    job = world.run_until(submit(world, "a"))
    assert job.cost == CREDITS
    assert [row.kind for row in Drift.select()] == ["unexplained_zero"]
    world.ahead += timedelta(hours=2)
    sweep(world.services)
    world.drain()
    assert Drift.get().tries == 1


def test_zero_cost_is_accepted_when_the_result_may_be_cached(make: WorldFactory) -> None:
    world = make(100, PARSEGATE_REUSE_SECONDS="0")
    path = write_pdf(world, "a")
    world.run_until(world.submit_file(path))
    world.faults(usage_zero=1)
    httpx.post(f"{world.simulator.base_url}/_sim/reset")
    world.faults(usage_zero=1)
    assert world.run_until(world.submit_file(path)).cost == 0
    assert not Drift.select().exists()
    uncached = world.run_until(world.submit_file(path, options={"disable_cache": True}))
    assert uncached.cost == CREDITS
    assert [row.kind for row in Drift.select()] == ["unexplained_zero"]


def test_bill_over_the_reservation_is_settled_and_recorded_as_drift(make: WorldFactory) -> None:
    world = make(100)
    world.faults(usage_wrong=1)
    with capture_logs() as lines:
        job = world.run_until(submit(world, "a"))
    assert job.cost == 2 * CREDITS == billed(world)
    (logged,) = [line for line in lines if line["log_level"] == "error"]
    (event,) = Delivery.select().where(Delivery.event_type == "billing.drift")
    assert (logged["log_level"], logged["drift"], logged["billed_credits"]) == ("error", "over_reservation", 6)
    data = json.loads(event.body)["data"]
    assert data.pop("simulated") is False
    assert data == {name: logged[name] for name in data}
    assert (logged["job_id"], logged["priced_credits"]) == (str(job.job_id), 3)
    assert json.loads(event.body)["data"]["correlation_id"] == str(job.correlation_id)
    assert [(row.kind, row.priced, row.billed) for row in Drift.select()] == [
        ("over_reservation", CREDITS, 2 * CREDITS)
    ]
    assert budgets.get_balance(GLOBAL_DAY, world.now(), ZONE).spent == 2 * CREDITS


def test_provider_cache_hit_is_free_and_marked_cached(make: WorldFactory) -> None:
    world = make(100, PARSEGATE_REUSE_SECONDS="0")
    path = write_pdf(world, "a")
    first = world.run_until(world.submit_file(path))
    second = world.run_until(world.submit_file(path))
    assert [(job.provenance, job.cost) for job in (first, second)] == [("real", CREDITS), ("cached", 0)]
    assert world.stats()["jobs_created"] == 2
    assert not Drift.select().exists()


def test_a_zero_that_is_explained_later_is_corrected(make: WorldFactory) -> None:
    """The correction reaches every budget, including one created after settlement."""
    world = make(100)
    world.faults(usage_zero=1)
    job = world.run_until(submit(world, "a"))
    month = BudgetKey(BudgetScope.GLOBAL, Period.MONTH)
    budgets.set_budget(month, Millicredits(90_000), initiator="test", now=world.now(), zone=ZONE)
    for key in (GLOBAL_DAY, month):
        assert budgets.get_balance(key, world.now(), ZONE).spent == CREDITS
    stats = httpx.get(f"{world.simulator.base_url}/_sim/stats").json()
    attempt = Attempt.get()
    assert stats["credits_by_job"][str(job.job_id)] == CREDITS / 1000
    assert arrange.correct(attempt, Millicredits(5000), now=world.now(), why="told")
    assert not arrange.correct(attempt, Millicredits(5000), now=world.now(), why="told again")
    for key in (GLOBAL_DAY, month):
        assert budgets.get_balance(key, world.now(), ZONE).spent == 5000
    assert records.get_job(job.job_id).cost == 5000
    assert [row.amount for row in LedgerEntry.select().where(LedgerEntry.kind == "adjust")] == [3000, 2000, 2000]


def test_zero_cost_revised_by_the_provider_is_corrected_and_explained(make: WorldFactory) -> None:
    world = make(100)
    world.faults(usage_zero_once=1)
    job = world.run_until(submit(world, "a"))
    assert [(row.kind, row.explained_at) for row in Drift.select()] == [("unexplained_zero", None)]
    Attempt.update(billed=5000).execute()
    Job.update(cost=5000).execute()
    with transaction():
        ledger.adjust(Attempt.get().attempt_id, 2000, now=world.now(), why="the hold was higher")
    Drift.update(due_at=world.now()).execute()
    sweep(world.services)
    world.drain()
    assert (records.get_job(job.job_id).cost, Attempt.get().assumed) == (CREDITS, False)
    assert budgets.get_balance(GLOBAL_DAY, world.now(), ZONE).spent == CREDITS
    drift = Drift.get()
    assert ("3 credits" in drift.explanation, drift.explained_by) == (True, None)


def test_provider_outage_does_not_count_as_a_drift_recheck(make: WorldFactory) -> None:
    world = make(100)
    world.faults(usage_zero=1)
    world.run_until(submit(world, "a"))
    world.faults(html_error=1)
    for _ in range(6):
        Drift.update(due_at=world.now()).execute()
        sweep(world.services)
        world.drain()
    assert Drift.get().tries == 0


def test_deferred_job_is_reserved_at_the_price_on_admission_day(make: WorldFactory) -> None:
    """The price rises overnight, and the reservation must match the eventual bill."""
    day = NOON.date() + timedelta(days=1)
    world = make(6, PARSEGATE_PRICES=f"cost_effective=3; {day}: cost_effective=4")
    world.run_until(submit(world, "a"))
    world.run_until(submit(world, "b"))
    waiting = world.run_until(submit(world, "c"), JobState.DEFERRED)
    world.ahead += timedelta(days=1)
    sweep(world.services)
    world.run_until(waiting, JobState.PARSING)
    assert Attempt.get(Attempt.job == waiting.job_id).estimate == 4000
    assert budgets.get_balance(GLOBAL_DAY, world.now(), ZONE).reserved == 4000
    world.run_until(waiting)


def test_dollar_limit_is_converted_at_the_current_credit_price(make: WorldFactory) -> None:
    """The credit price doubles tomorrow. The new limit applies from that day's first document."""
    day = NOON.date() + timedelta(days=1)
    world = make(6, PARSEGATE_USD_PER_CREDIT=f"0.00125; {day}: 0.0025")
    month = BudgetKey(BudgetScope.GLOBAL, Period.MONTH)
    usd = Decimal("0.25")
    budgets.set_budget(month, Millicredits(200_000), initiator="test", now=world.now(), zone=ZONE, usd=usd)
    world.run_until(submit(world, "a"))
    world.run_until(submit(world, "b"))
    world.ahead += timedelta(days=1)
    world.run_until(submit(world, "c"))
    waiting = world.run_until(submit(world, "d"), JobState.DEFERRED)
    assert "0 of 3 credits" in (waiting.message or "")
    reprice_budgets(world.services)
    found = [budgets.get_balance(key, world.now(), ZONE) for key in (GLOBAL_DAY, month)]
    assert [(balance.amount, balance.usd) for balance in found] == [(CREDITS, Decimal("0.0075")), (100_000, usd)]
    assert BudgetWindow.get(BudgetWindow.window_name == f"{NOON:%Y-%m-%d}").amount == 2 * CREDITS
    assert [balance.changed_by for balance in found] == ["setting", "test"]


def test_a_limit_that_was_changed_while_running_outlives_a_restart_and_a_new_price(make: WorldFactory) -> None:
    day = NOON.date() + timedelta(days=1)
    world = make(6, PARSEGATE_USD_PER_CREDIT=f"0.00125; {day}: 0.0025")
    settings = world.services.settings
    budgets.set_budget(GLOBAL_DAY, Millicredits(CREDITS), initiator="me", now=world.now(), zone=ZONE)
    world.ahead += timedelta(days=1)
    configure_budget(settings, world.now())
    reprice_budgets(world.services)
    assert budgets.get_balance(GLOBAL_DAY, world.now(), ZONE).amount == CREDITS
    configure_budget(settings.model_copy(update={"daily_budget_usd": Decimal("0.01")}), world.now())
    assert budgets.get_balance(GLOBAL_DAY, world.now(), ZONE).amount == 4000


def test_process_without_a_budget_setting_leaves_the_budget_unchanged(make: WorldFactory) -> None:
    """A scheduler without an API key needs no budget setting. The workers' setting stays in effect."""
    world = make(6)
    configured, day = world.services.settings, (world.now(), ZONE)
    unconfigured = read_settings(PRO_PLAN, None)
    assert not unconfigured.budget_is_set
    configure_budget(unconfigured, world.now())
    assert budgets.get_balance(GLOBAL_DAY, *day).amount == 6000
    budgets.set_budget(GLOBAL_DAY, Millicredits(CREDITS), initiator="me", now=world.now(), zone=ZONE)
    for settings in (unconfigured, configured):
        configure_budget(settings, world.now())
        assert budgets.get_balance(GLOBAL_DAY, *day).amount == CREDITS


def test_price_drop_wakes_deferred_jobs(make: WorldFactory) -> None:
    day = NOON.date() + timedelta(days=1)
    world = make(3, PARSEGATE_USD_PER_CREDIT=f"0.00125; {day}: 0.000625")
    month, now = BudgetKey(BudgetScope.GLOBAL, Period.MONTH), world.now()
    budgets.set_budget(month, Millicredits(CREDITS), initiator="t", now=now, zone=ZONE, usd=Decimal("0.00375"))
    world.ahead += timedelta(hours=11, minutes=59)
    world.run_until(submit(world, "a"))
    waiting = world.run_until(submit(world, "b"), JobState.DEFERRED)
    assert waiting.waits_for == "global/day"
    Job.update(due_at=world.now() + timedelta(days=9)).where(Job.job_id == waiting.job_id).execute()
    world.ahead += timedelta(minutes=2)
    reprice_budgets(world.services)
    assert records.get_job(waiting.job_id).due_at == pytest.approx(world.now(), abs=timedelta(seconds=5))
    sweep(world.services)
    world.run_until(waiting)


def run_on(world: World, done: Any, rounds: int = 200) -> None:
    for _ in range(rounds):
        world.drain()
        if done():
            return
        world.ahead += timedelta(seconds=2)
        sweep(world.services)
    raise AssertionError("it never came to that")


def test_job_that_can_never_fit_does_not_delay_others(make: WorldFactory) -> None:
    """Under the policy `mock` a document that must be real may cost more than a day's budget: it alone is refused."""
    world = make(3, PARSEGATE_ON_BUDGET_EXHAUSTED="mock")
    expensive = world.submit_file(write_pdf(world, "dear"), tier="agentic", mode="real")
    assert world.run_until(expensive).reason == "over_a_whole_window"
    assert world.run_until(world.submit_file(write_pdf(world, "cheap"))).provenance == Provenance.REAL


@pytest.mark.parametrize("lowered_after", ["before it is counted", "while it waits"])
def test_job_that_can_never_fit_falls_back_to_the_local_parser(make: WorldFactory, lowered_after: str) -> None:
    """The `mock` policy never rejects for cost, even above a whole day's budget."""
    is_late = lowered_after == "while it waits"
    world = make(100 if is_late else 3, PARSEGATE_ON_BUDGET_EXHAUSTED="mock")
    expensive = world.submit_file(write_pdf(world, "dear"), tier="agentic")
    if is_late:
        while records.get_job(expensive.job_id).document.raw_sha256 is None:
            world.handle(world.queue.popleft())
        arrange.enqueue(
            records.get_job(expensive.job_id),
            pages=1,
            pages_guessed=False,
            estimate=Millicredits(10_000),
            work_key=None,
            due_at=world.now(),
        )
        budgets.set_budget(GLOBAL_DAY, Millicredits(3000), initiator="test", now=world.now(), zone=ZONE)
    done = world.run_until(expensive)
    assert (done.state, done.provenance) == (JobState.COMPLETED, Provenance.STAND_IN)
    assert world.stats()["jobs_created"] == 0


def test_lowered_limit_keeps_deferred_jobs_and_admits_smaller_ones(make: WorldFactory) -> None:
    world = make(10)
    world.run_until(world.submit_file(write_pdf(world, "first")))
    expensive = world.run_until(world.submit_file(write_pdf(world, "dear"), tier="agentic"), JobState.DEFERRED)
    budgets.set_budget(GLOBAL_DAY, Millicredits(6000), initiator="test", now=world.now(), zone=ZONE)
    assert world.run_until(world.submit_file(write_pdf(world, "cheap"))).state == JobState.COMPLETED
    assert records.get_job(expensive.job_id).state == JobState.DEFERRED
    budgets.set_budget(GLOBAL_DAY, Millicredits(20_000), initiator="test", now=world.now(), zone=ZONE)
    assert queue.wake_deferred(world.now()) == 1
    sweep(world.services)
    assert world.run_until(expensive).state == JobState.COMPLETED


@pytest.mark.timeout(60)
def test_all_new_jobs_above_a_lowered_limit_are_rejected_at_once(make: WorldFactory) -> None:
    """The job that is already deferred stays first in line. The others have not been checked yet."""
    world = make(3)
    world.run_until(submit(world, "spent"))
    waiting = world.run_until(submit(world, "waiting"), JobState.DEFERRED)
    found = [
        records.accept_submission(make_submission(), initiator="test", now=world.now(), due_at=world.now()).job
        for _ in range(5)
    ]
    for job in found:
        arrange.enqueue(
            job, pages=1, pages_guessed=False, estimate=Millicredits(CREDITS), work_key=None, due_at=world.now()
        )
    budgets.set_budget(GLOBAL_DAY, Millicredits(CREDITS - 1), initiator="test", now=world.now(), zone=ZONE)
    Job.update(due_at=world.now()).where(Job.queue_rank.is_null(False)).execute()
    check_waiting(world.services)
    assert {records.get_job(job.job_id).reason for job in found} == {"over_a_whole_window"}
    assert records.get_job(waiting.job_id).state == JobState.DEFERRED


def test_cheaper_credits_do_not_enlarge_an_open_window(make: WorldFactory) -> None:
    """The dollar limit is already spent, so a lower credit price frees nothing."""
    world = make(100)
    month, usd = BudgetKey(BudgetScope.GLOBAL, Period.MONTH), Decimal("0.00375")
    budgets.set_budget(month, Millicredits(CREDITS), initiator="test", now=world.now(), zone=ZONE, usd=usd)
    world.run_until(submit(world, "a"))
    price = Decimal("0.000625")
    assert dollar_limits.reprice(price, now=world.now(), zone=ZONE)
    found = budgets.get_balance(month, world.now(), ZONE)
    assert (found.limit, found.remaining, found.usd) == (CREDITS, 0, usd)
    assert not dollar_limits.reprice(price, now=world.now(), zone=ZONE)
    with transaction():
        ledger.open_window(str(month), "2030-05", price)
    assert BudgetWindow.get(BudgetWindow.window_name == "2030-05").amount == 2 * CREDITS


def test_admission_pass_ends_when_a_price_rises_above_the_whole_window(make: WorldFactory) -> None:
    """The deferred job now costs more than its budget ever allows. It stays deferred."""
    day = NOON.date() + timedelta(days=1)
    world = make(5, PARSEGATE_PRICES=f"cost_effective=3; {day}: cost_effective=6")
    world.run_until(submit(world, "a"))
    waiting = world.run_until(submit(world, "b"), JobState.DEFERRED)
    world.ahead += timedelta(days=1)
    admit_waiting(world.services)
    found = records.get_job(waiting.job_id)
    assert (found.state, found.estimate) == (JobState.DEFERRED, 6000)
    assert world.run_until(world.submit_file(write_pdf(world, "c"), tier="fast")).state == JobState.COMPLETED
