"""A job asks for no page twice, and loses none that it has."""

from datetime import UTC, datetime

import pytest

from domain.job.coverage import (
    document_numbers,
    ends_at_its_limit,
    first_absent_page,
    has_readable_result,
    join_pages,
    provenance_of,
    remaining_after,
    remaining_pages,
    retryable_pages,
)
from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.offers import Sharing
from domain.job.page_sets import PageSet
from domain.job.parts import last_part, offer_with_part, provider_part, undivided_part
from domain.job.states import JobState, Provenance
from tests.support.job_rows import job_row

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)
pages = PageSet.parse


def document(numbers):
    return ParsedDocument(pages=tuple(map(ParsedPage, pages(numbers))))


@pytest.mark.parametrize(
    ("is_estimate", "asked", "received", "remaining", "absent_from"),
    [
        (False, "1-4", "1-4", "5-10", None),
        (False, "1-4", "1-2", "5-10", None),
        (True, "1-4", "1-4", "5-10", None),
        (True, "1-4", "1-2", "", 3),
        (True, "1,5-6", "1", "", 5),
        (True, "4-6", "", "1-3", 4),
        (True, "1-4", "1-6", "", 7),
        (True, None, "1-4", "5-10", None),
    ],
)
def test_only_an_estimated_document_ends_where_an_answer_does(is_estimate, asked, received, remaining, absent_from):
    job = job_row("1-10", pages_guessed=is_estimate)
    answer = (asked and pages(asked), pages(received))
    assert remaining_after(job, *answer) == pages(remaining)
    assert first_absent_page(job, *answer) == absent_from


@pytest.mark.parametrize(
    ("is_estimate", "selection", "parsed", "may_be_truncated"),
    [
        (True, None, 10, True),
        (True, "1-11", 10, True),
        (True, "1-10", 10, False),
        (True, None, 9, False),
        (True, None, 11, False),
        (False, None, 10, False),
    ],
)
def test_only_an_estimate_that_ends_at_its_limit_may_be_truncated(is_estimate, selection, parsed, may_be_truncated):
    assert ends_at_its_limit(job_row(selection, pages_guessed=is_estimate), parsed) is may_be_truncated


def test_pages_remain_only_once_a_job_has_or_inherits_a_result():
    assert remaining_pages(job_row()) == pages("")
    assert remaining_pages(job_row(inherited_pages="1-3")) == pages("4-10")
    assert remaining_pages(job_row(parsed_path="result", done_pages="1-8")) == pages("9-10")


@pytest.mark.parametrize(
    ("columns", "retryable"),
    [
        ({}, "2,9-10"),
        ({"pages_guessed": True}, "2,9-10"),
        ({"provenance": Provenance.STAND_IN}, "2,9-10"),
        ({"pages_guessed": True, "provenance": Provenance.STAND_IN}, ""),
        ({"page_count": {"sheets": 1}}, ""),
    ],
)
def test_a_retry_buys_single_pages_only_where_their_numbers_are_the_providers(columns, retryable):
    job = job_row("1-10", parsed_path="result", done_pages="1-8", failed_pages=[2], **columns)
    assert retryable_pages(job) == pages(retryable)


@pytest.mark.parametrize(
    ("is_old_readable", "is_new_readable", "needed", "kept"),
    [
        (True, True, "1", "new"),
        (True, True, "2", "old"),
        (True, False, "1", "old"),
        (False, True, "1", "new"),
        (False, False, "1", "new"),
    ],
)
def test_a_page_is_replaced_only_if_needed_and_never_by_a_worse_one(is_old_readable, is_new_readable, needed, kept):
    old = ParsedPage(1, "old", success=is_old_readable)
    new = ParsedPage(1, "new", success=is_new_readable)
    [page], taken = join_pages([old], [new], pages(needed))
    assert (page.markdown, bool(taken)) == (kept, kept == "new")


def test_a_last_part_ends_its_job_and_leaves_the_other_pages_for_a_retry():
    part = last_part(job_row(), document("1-4"), Provenance.REAL, why="why")
    assert (part.is_final, part.remaining) == (True, pages("5-10"))


@pytest.mark.parametrize(
    ("columns", "received", "offered", "sharing", "is_final"),
    [
        ({}, "3-4", "3-4", Sharing.ANY_SELECTION, False),
        ({"pages_guessed": True}, "3", "3-8", Sharing.ANY_SELECTION, True),
        ({}, "1-2", "3-8", Sharing.UNDIVIDED, False),
        ({"page_count": {"sheets": 1}}, "3-4", "3-8", Sharing.UNDIVIDED, True),
        ({"pages": None}, "3-4", "3-8", Sharing.UNDIVIDED, True),
    ],
)
def test_an_answer_is_offered_by_page_only_if_its_numbers_are_certain(columns, received, offered, sharing, is_final):
    job = job_row("3-8", **columns)
    part = provider_part(job, document(received), Provenance.REAL, asked=pages("3-4"), why="why", parsed_at=NOW)
    assert (part.offer.pages, part.offer.sharing, part.is_final) == (pages(offered), sharing, is_final)


def test_a_result_that_cannot_be_divided_may_be_truncated_at_its_limit():
    job = job_row(pages_guessed=True)
    assert undivided_part(job, document("1-10"), Provenance.REAL, why="why", parsed_at=NOW).may_go_on
    assert not undivided_part(job, document("1-9"), Provenance.REAL, why="why", parsed_at=NOW).may_go_on


@pytest.mark.parametrize(
    ("received", "numbers"), [("1-2", {1: 5, 2: 6}), ("1-3", {1: 5, 2: 6, 3: 7}), ("1-4", {}), ("5-7", {})]
)
def test_pages_that_the_provider_numbered_from_one_get_their_numbers_back(received, numbers):
    assert document_numbers(pages("5-7"), document(received).pages) == numbers


@pytest.mark.parametrize(
    ("state", "columns", "is_readable"),
    [
        (JobState.COMPLETED, {}, True),
        (JobState.CANCELLED, {"parsed_pages": 1, "paid_pages": 1}, True),
        (JobState.CANCELLED, {"parsed_pages": 1}, False),
        (JobState.PARSING, {"parsed_pages": 1, "paid_pages": 1}, False),
        (JobState.DEFERRED, {"parsed_pages": 1, "split": True}, True),
    ],
)
def test_paid_pages_can_be_read_however_their_job_ends(state, columns, is_readable):
    assert has_readable_result(job_row(state=state, **columns)) is is_readable


@pytest.mark.parametrize(("is_truncated", "parsed_at"), [(False, NOW), (True, None)])
def test_a_result_that_cannot_be_divided_is_offered_only_if_it_is_whole(is_truncated, parsed_at):
    job = job_row()
    part = undivided_part(job, document("1-10"), Provenance.REAL, why="why", parsed_at=NOW)
    offer = offer_with_part(job, part, from_provider=pages("1-10"), is_truncated=is_truncated)
    assert offer.oldest_parse_at == parsed_at


def test_a_result_is_mixed_if_one_page_has_another_provenance():
    local = ParsedPage(2, provenance=Provenance.ROUTED)
    results = [[], [ParsedPage(1)], [ParsedPage(1), local]]
    assert [provenance_of(result, Provenance.REAL) for result in results] == ["real", "real", "mixed"]
