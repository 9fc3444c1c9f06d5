"""In an outage, hybrid mode stands in for the provider, and not for a budget."""

from datetime import timedelta

import pytest

from actors.admission import admit
from actors.scheduler.loop import sweep
from domain.job.states import JobState, Provenance
from domain.money.amounts import Millicredits
from domain.money.budgets import parse_budget_key
from domain.ratelimit import breaker
from domain.settings import Mode
from models.jobs import queue, records
from models.money import budgets, ledger_check
from tests.support.database import KINDS, state_of
from tests.support.samples.documents import new_pdf
from tests.support.worker import working
from tests.support.world import world_of

PAGE = 3000
"""One page of `cost_effective`, in millicredits."""
OPEN_FOR = timedelta(seconds=60)


@pytest.fixture
def policy():
    return "defer"


@pytest.fixture(params=KINDS)
def worker(request, simulator, tmp_path, monkeypatch, policy):
    for name in ("FIRST_OPEN", "MAX_OPEN"):
        monkeypatch.setattr(breaker, name, OPEN_FOR)
    with (
        state_of(request.param, tmp_path),
        world_of(simulator, tmp_path, mode=Mode.HYBRID, PARSEGATE_ON_BUDGET_EXHAUSTED=policy) as world,
        working(world) as made,
    ):
        yield made
        assert ledger_check.find_ledger_inconsistencies() == []


def submit(worker, name, tenant="acme", pages=1):
    pdf = new_pdf()
    for page in range(pages):
        pdf.add_page()
        pdf.set_font("Helvetica", size=12)
        pdf.cell(0, 10, f"This is page {page} of {name}.")
    path = worker.world.folder / f"{name}.pdf"
    path.write_bytes(bytes(pdf.output()))
    job = worker.world.submit_file(path, tenant=tenant)
    worker.drain()
    return job


def set_limit(worker, pages):
    now = worker.world.now()
    zone = worker.services.settings.budget_timezone
    key = parse_budget_key("tenant:acme/day")
    budgets.set_budget(key, Millicredits(pages * PAGE), initiator="test", now=now, zone=zone)
    queue.wake_deferred(now)


def spend(worker, pages):
    """Give acme a budget of this many pages, and use it up."""
    set_limit(worker, pages)
    assert worker.run_until(submit(worker, "paid", pages=pages)).provenance == Provenance.REAL


def begin_outage(worker):
    worker.world.faults(upload_500=1.0)
    others = [submit(worker, f"other {number}", tenant="globex") for number in range(3)]
    assert {worker.run_until(job).provenance for job in others} == {Provenance.STAND_IN}


def let_time_pass(worker):
    """Go on for long enough that the provider is probed again."""
    for _ in range(8):
        worker.world.ahead += OPEN_FOR / 3
        worker.services.endpoints.invalidate()
        queue.wake_deferred(worker.world.now())
        sweep(worker.services)
        worker.drain()


def provenances(jobs):
    return {records.get_job(job.job_id).provenance for job in jobs}


def test_jobs_that_wait_for_budget_go_on_waiting_in_an_outage(worker):
    spend(worker, 2)
    before = submit(worker, "before")
    begin_outage(worker)
    during = submit(worker, "during")

    let_time_pass(worker)

    assert {records.get_job(job.job_id).state for job in (before, during)} == {JobState.DEFERRED}
    worker.world.faults(upload_500=0.0)
    worker.world.ahead += OPEN_FOR
    set_limit(worker, 4)
    assert {worker.run_until(job).provenance for job in (before, during)} == {Provenance.REAL}
    assert worker.world.stats()["credits_billed"] == 12


def test_a_backlog_does_not_drain_through_the_budget_that_fallbacks_release(worker):
    spend(worker, 1)
    backlog = [submit(worker, f"backlog {number}") for number in range(4)]
    begin_outage(worker)

    set_limit(worker, 2)
    let_time_pass(worker)

    assert provenances(backlog) == {None}
    worker.world.faults(upload_500=0.0)
    let_time_pass(worker)
    assert worker.run_until(backlog[0]).provenance == Provenance.REAL
    assert provenances(backlog[1:]) == {None}
    assert worker.world.stats()["credits_billed"] == 6


def test_deferred_jobs_fall_back_once_the_budget_covers_them(worker):
    spend(worker, 1)
    backlog = [submit(worker, f"backlog {number}") for number in range(3)]
    begin_outage(worker)

    set_limit(worker, 4)

    assert {worker.run_until(job).provenance for job in backlog} == {Provenance.STAND_IN}
    assert worker.world.stats()["credits_billed"] == 3


def test_a_new_job_that_fits_falls_back_beside_one_that_waits(worker, monkeypatch):
    spend(worker, 2)
    large = submit(worker, "large", pages=2)
    set_limit(worker, 3)
    begin_outage(worker)
    monkeypatch.setattr(admit, "MAX_UNSENT", 0)

    assert worker.run_until(submit(worker, "small"), rounds=5).provenance == Provenance.STAND_IN
    assert records.get_job(large.job_id).state == JobState.DEFERRED


@pytest.mark.parametrize(("policy", "pages"), [("reject", 1), ("local", 1), ("defer", 2)])
def test_a_job_that_would_not_wait_for_budget_falls_back(worker, pages):
    spend(worker, 1)
    begin_outage(worker)

    assert worker.run_until(submit(worker, "new", pages=pages)).provenance == Provenance.STAND_IN


def test_local_mode_takes_the_jobs_that_wait_for_budget(worker):
    spend(worker, 1)
    backlog = [submit(worker, f"backlog {number}") for number in range(2)]

    worker.world.mode = Mode.LOCAL
    queue.wake_next(worker.world.now())

    assert {worker.run_until(job).provenance for job in backlog} == {Provenance.STAND_IN}
