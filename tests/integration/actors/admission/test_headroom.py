"""Estimated documents from submission to settlement: headroom, tight budgets, truncation and spreadsheets."""

from contextlib import ExitStack

import openpyxl
import pytest

from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from models.jobs import attempts
from models.tables import Drift, Job
from tests.support.database import KINDS, state_of
from tests.support.money import limit, limit_only_today, pdf, reserve_credits
from tests.support.samples.local_parsing import saved
from tests.support.samples.office import WORD_BREAK, docx, word_text
from tests.support.world import world_of

TEN_PAGES = docx(WORD_BREAK.join(word_text(f"Page {number}") for number in range(10)))


@pytest.fixture(params=KINDS)
def start(request, simulator, tmp_path):
    with ExitStack() as stack:
        stack.enter_context(state_of(request.param, tmp_path))
        yield lambda **settings: stack.enter_context(world_of(simulator, tmp_path, **settings))


@pytest.fixture
def world(start):
    return start()


def submit(world, content=TEN_PAGES, name="a.docx", *, tier="fast", options=None, tenant="default", **ranges):
    path = world.folder / name
    path.write_bytes(content)
    return world.submit_file(
        path, tier=tier, tenant=tenant, options=options or ({"page_ranges": ranges} if ranges else {})
    )


def finish(world, *arguments, **more):
    return world.run_until(submit(world, *arguments, **more))


def long_text(world, **more):
    """Estimated at 11 pages; the simulator, which keeps each line on one page, finds 20."""
    return submit(world, (("x" * 1501 + "\n") * 20).encode(), "a.txt", **more)


@pytest.mark.parametrize(("credits", "page_limit"), [(1000, 23), (15, 15), (11, 11)])
def test_a_tight_budget_reduces_only_the_headroom(world, credits, page_limit):
    limit(GLOBAL_DAY, credits)
    job = finish(world)
    (attempt,) = attempts.for_job(job.job_id)
    assert (job.pages, attempt.page_limit, attempt.estimate) == (page_limit, page_limit, page_limit * 1000)
    assert (job.parsed_pages, job.truncated, job.cost) == (10, False, 10_000)


def test_the_tightest_of_several_budgets_decides(world):
    limit(GLOBAL_DAY, 20)
    limit(parse_budget_key("tenant:acme/month"), 13)
    assert finish(world, tenant="acme").pages == 13


@pytest.mark.parametrize(("credits", "taken"), [(100, 90), (10, 0)])
def test_without_room_for_one_page_above_the_estimate_the_job_waits(world, credits, taken):
    limit(GLOBAL_DAY, credits)
    reserve_credits(taken)
    job = world.run_until(submit(world), JobState.DEFERRED)
    assert job.estimate == 11_000
    limit(GLOBAL_DAY, 200)
    Job.update(due_at=world.now()).where(Job.job_id == job.job_id).execute()
    job = world.run_until(job)
    assert (job.pages, job.parsed_pages) == (23, 10)


def test_only_an_estimate_above_the_whole_budget_is_rejected(world):
    limit(GLOBAL_DAY, 9)
    job = finish(world)
    assert (job.state, job.reason) == (JobState.REJECTED, "over_a_whole_window")
    assert "estimate" in job.message
    assert finish(world, max_pages=9).parsed_pages == 9


@pytest.mark.parametrize(
    ("ranges", "page_limit", "parsed"),
    [
        ({"max_pages": 4}, 4, 4),
        ({"max_pages": 10**9}, 50, 10),
        ({"target_pages": "2,9-10"}, 3, 3),
        ({"target_pages": "6-9999"}, 50, 5),
    ],
)
def test_the_callers_ranges_set_the_limit_as_far_as_the_budget_allows(world, ranges, page_limit, parsed):
    limit(GLOBAL_DAY, 50)
    job = finish(world, **ranges)
    assert (job.pages, job.parsed_pages, job.truncated) == (page_limit, parsed, False)


def test_pages_beyond_the_estimate_can_be_requested(world):
    assert world.run_until(long_text(world, target_pages="18-20")).parsed_pages == 3


def test_a_truncated_result_is_never_passed_off_as_complete(world):
    limit_only_today(GLOBAL_DAY, 13, world.now(), world.services.settings.budget_timezone)
    first, duplicate = long_text(world), long_text(world)
    first = world.run_until(first)
    assert (first.parsed_pages, first.truncated, first.cost) == (13, True, 13_000)
    assert world.run_until(duplicate, JobState.DEFERRED, JobState.COMPLETED).state == JobState.DEFERRED
    world.cancel(duplicate)
    limit(GLOBAL_DAY, 1000)
    for again in (long_text(world), long_text(world, max_pages=100)):
        job = world.run_until(again)
        assert (job.parsed_pages, job.truncated) == (20, False)
    assert world.stats()["credits_billed"] == 20


def test_a_copy_of_a_complete_result_is_complete(world):
    world.run_until(long_text(world))
    limit(GLOBAL_DAY, 1)
    copy = world.run_until(long_text(world))
    assert (copy.provenance, copy.parsed_pages, copy.truncated) == ("cached", 20, False)


@pytest.mark.parametrize("credits", [1000, 26])
def test_cancelled_jobs_truncated_result_is_adopted_and_continued(world, credits):
    limit(GLOBAL_DAY, 13)
    first = world.run_until(long_text(world), JobState.PARSING)
    world.wait_for_provider_completion()
    world.cancel(first)
    limit(GLOBAL_DAY, credits)
    job = world.run_until(long_text(world))
    assert (job.provenance, job.parsed_pages, job.truncated, job.cost) == ("mixed", 20, False, 7000)


def test_a_retry_takes_the_headroom_that_is_left(world):
    limit(GLOBAL_DAY, 23)
    world.faults(job_timeout=1)
    job = world.run_until(submit(world), JobState.PARSING)
    world.settle_simulator()
    world.faults(job_timeout=0)
    limit(GLOBAL_DAY, 12)
    job = world.run_until(job)
    assert [attempt.page_limit for attempt in attempts.for_job(job.job_id)] == [23, 12]
    assert (job.parsed_pages, job.truncated) == (10, False)


def test_a_job_deferred_by_an_earlier_version_keeps_its_limit_and_finishes(world):
    limit(GLOBAL_DAY, 10)
    job = world.run_until(submit(world), JobState.DEFERRED)
    Job.update(page_count=None, pages=5, estimate=5000, due_at=world.now()).where(Job.job_id == job.job_id).execute()
    job = world.run_until(job)
    assert (job.parsed_pages, job.truncated, job.cost) == (5, True, 5000)


def spreadsheet():
    book = openpyxl.Workbook()
    for row in range(2500):
        book.active.append([row, "text"])
    return saved(book)


@pytest.mark.parametrize(
    ("prices", "ranges", "reserved"),
    [("fast=1", {}, 90), ("fast=1", {"max_pages": 1}, 60), ("sheet=20,thousand_cells=20", {}, 180)],
)
def test_a_spreadsheet_is_reserved_by_sheets_and_cells(start, prices, ranges, reserved):
    job = finish(start(PARSEGATE_PRICES=prices), spreadsheet(), "a.xlsx", tier="agentic", **ranges)
    assert (job.estimate, job.cost, job.truncated) == (reserved * 1000, 60_000, False)
    assert Drift.select().count() == 0


def test_a_csv_of_long_cells_is_not_cut_off(world):
    job = finish(world, (f"1,{'word ' * 40}\n" * 400).encode(), "a.csv")
    assert (job.state, job.truncated) == (JobState.COMPLETED, False)


def test_a_mixed_bill_is_not_a_drift(world):
    options = {"processing_options": {"forms": "enrich", "cost_optimizer": {"enable": True}}}
    job = finish(world, pdf(2), "a.pdf", tier="agentic", options=options)
    assert (job.estimate, job.cost, Drift.select().count()) == (40_000, 6000, 0)


def test_a_message_with_an_option_out_of_range_fails_unpaid(world):
    job = finish(world, options={"crop_box": {"top": 2}})
    assert (job.state, list(attempts.for_job(job.job_id))) == (JobState.FAILED, [])
