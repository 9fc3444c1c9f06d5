"""Which of another job's pages a job may take instead of paying for them."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from uuid import UUID

import pytest

from domain.job.coverage import Coverage
from domain.job.offers import Parse, Sharing, offer_of_pages
from domain.job.page_sets import PageSet
from domain.job.plan import KnownPages, plan
from domain.job.sharing import Freshness, can_share, failures_to_share, known_pages
from tests.support.job_rows import job_row

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)
SECOND = timedelta(seconds=1)
TWO_DAYS = timedelta(hours=48)
A, B = UUID(int=1), UUID(int=2)
pages = PageSet.parse
OFFER = offer_of_pages(pages("1-10"), NOW)


def stored_for(job, offer):
    other = job_row(**offer.columns({}))
    return ",".join(str(known.stored) for known in known_pages(job, other, None, Freshness(NOW)))


@pytest.mark.parametrize(
    ("freshness", "faults", "usable"),
    [
        (Freshness(NOW + SECOND, reuse_seconds=1), {}, "1-10"),
        (Freshness(NOW + 2 * SECOND, reuse_seconds=1), {}, ""),
        (Freshness(NOW + TWO_DAYS), {"failed": pages("1"), "lacks_files": True}, "1-10"),
        (Freshness(NOW + TWO_DAYS + SECOND), {"failed": pages("1")}, "2-10"),
        (Freshness(NOW + TWO_DAYS + SECOND), {"lacks_files": True}, ""),
        (Freshness(NOW, retirements=[Parse(pages("1"), NOW), Parse(pages("2"), NOW - SECOND)]), {}, "2-10"),
    ],
)
def test_pages_are_usable_until_they_expire_or_are_retired(freshness, faults, usable):
    assert freshness.usable_pages(replace(OFFER, **faults)) == pages(usable)


@pytest.mark.parametrize(
    ("job", "changes", "stored"),
    [
        ({"selection": "2"}, {}, "1-10"),
        ({"selection": "2", "page_count": {"sheets": 1}}, {}, ""),
        ({}, {"is_lost": True}, ""),
        ({}, {"failed": pages("1")}, "2-10"),
        ({}, {"sharing": Sharing.SAME_SELECTION}, "1-10"),
        ({"selection": "2"}, {"sharing": Sharing.SAME_SELECTION}, ""),
        ({}, {"sharing": Sharing.UNDIVIDED}, "1-10"),
        ({"parsed_pages": 1}, {"sharing": Sharing.UNDIVIDED}, ""),
        ({"selection": "4-8"}, {"absent_from": 5}, "1-10"),
        ({"selection": "5-8"}, {"absent_from": 5}, "1-4"),
        ({"selection": "4-8", "done_pages": "4", "parsed_pages": 1}, {"absent_from": 5}, "1-10"),
    ],
)
def test_a_job_is_offered_only_pages_that_it_can_use(job, changes, stored):
    assert stored_for(job_row(**job), replace(OFFER, **changes)) == stored


def test_a_failed_page_is_copied_unless_the_job_asks_for_it_again():
    failed = pages("2-3")
    assert failures_to_share(job_row(), job_row(), failed) == failed
    assert failures_to_share(job_row(failed_pages=[2]), job_row(), failed) == pages("3")
    assert failures_to_share(job_row("2-3"), job_row(), failed) == pages("")


@pytest.mark.parametrize(
    ("own", "other", "is_shared"),
    [
        ({}, {}, True),
        ({"selection": "1"}, {}, False),
        ({}, {"local_pages": 1}, False),
        ({"local_pages": 1}, {"local_pages": 1}, True),
    ],
)
def test_a_spreadsheet_is_shared_only_as_a_whole(own, other, is_shared):
    sheets = {"page_count": {"sheets": 1}}
    assert can_share(job_row(**own, **sheets), job_row(**other)) is is_shared
    assert can_share(job_row(**own), job_row(**other, **sheets)) is is_shared


def test_a_result_lacks_files_if_any_of_its_parts_does():
    faulty = replace(offer_of_pages(pages("11"), NOW), lacks_files=True)
    assert OFFER.joined(faulty).lacks_files
    assert faulty.joined(OFFER).lacks_files
    assert not OFFER.joined(OFFER).lacks_files


def test_the_newest_parse_of_a_page_is_copied():
    older = KnownPages(job_id=A, stored=pages("1-3"), parsed_at=NOW - SECOND)
    newer = KnownPages(job_id=B, stored=pages("2"), parsed_at=NOW)
    assert plan(Coverage(pages("1-3")), [older, newer]).copy == {A: pages("1,3"), B: pages("2")}
