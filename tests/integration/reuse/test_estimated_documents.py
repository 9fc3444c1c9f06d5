"""Pages of a document whose length is only estimated are reused too."""

import pytest

from domain.job.documents import PageCount
from models.migrations.old_rows import convert_job
from models.tables import Job
from parsegate_local.pool import ParserPool
from tests.support.job_rows import as_old_job
from tests.support.money import pdf
from tests.support.page_ranges import budget_only_today, daily_budget, page_numbers, run, select, submit
from tests.support.provider.changed_pages import omitting


def convert(job_id, **old_columns):
    """Give a job the offer that the migration `old_rows` gives one of an earlier release."""
    columns = convert_job(as_old_job(Job.get_by_id(job_id), **old_columns))
    Job.update(**columns).where(Job.job_id == job_id).execute()


@pytest.fixture(autouse=True)
def _underestimate(monkeypatch):
    """Every document is estimated at one page, with a limit of three."""
    monkeypatch.setattr(ParserPool, "count", lambda *_: PageCount(1, True, "office", headroom=2))


def test_a_truncated_result_that_is_submitted_again_pays_for_the_rest(site):
    content = pdf(8)
    budget_only_today(site, 5)
    assert run(site, submit(site, content))["truncated"]
    daily_budget(site, None)
    job = run(site, submit(site, content))
    assert (job["truncated"], job["credits"], site.world.stats()["credits_billed"]) == (False, 3, 8)
    assert page_numbers(site, job["job_id"]) == [*range(1, 9)]


def test_a_selection_learns_where_the_document_ends(site, asked):
    content = pdf(2)
    run(site, submit(site, content))
    job = run(site, select(site, content, "2-9"))
    assert (job["state"], job["truncated"], asked) == ("completed", False, [3])
    assert page_numbers(site, job["job_id"]) == [2]


def test_a_continuation_copies_the_pages_that_another_job_has(site):
    content = pdf(8)
    run(site, select(site, content, "5-6"))
    job = run(site, submit(site, content))
    assert (job["truncated"], site.world.stats()["credits_billed"]) == (False, 8)
    assert page_numbers(site, job["job_id"]) == [*range(1, 9)]


def test_an_empty_answer_for_a_page_in_the_middle_is_not_the_documents_end(site, hooks):
    hooks.on_response = omitting(2)
    content = pdf(4)
    for _ in range(4):
        assert page_numbers(site, run(site, submit(site, content))["job_id"]) == [1, 3, 4]


@pytest.mark.slow
def test_an_earlier_releases_empty_answer_in_the_middle_is_not_the_documents_end(site, hooks):
    hooks.on_response = omitting(2)
    content = pdf(4)
    run(site, submit(site, content))
    convert(run(site, submit(site, content))["job_id"], remaining_pages="", absent_from=2)
    assert page_numbers(site, run(site, submit(site, content))["job_id"]) == [1, 3, 4]


@pytest.mark.slow
def test_the_end_of_an_earlier_releases_selection_is_not_the_documents_end(site):
    content = pdf(6)
    convert(run(site, select(site, content, "1-2"))["job_id"])
    run(site, select(site, content, "1-4"))
    job = run(site, submit(site, content))
    assert (page_numbers(site, job["job_id"]), site.world.stats()["credits_billed"]) == ([*range(1, 7)], 6)
