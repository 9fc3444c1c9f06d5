"""The options that the provider gets. Wrong ones fail a job whose pages are billed all the same."""

from types import SimpleNamespace

import pytest

from domain.job.page_sets import PageSet
from domain.job.provider_options import MIN_PAGE_FAILURE_RATIO, to_provider_options
from domain.job.provider_request import options_for_range, range_of
from tests.support.job_rows import job_row


def with_ratio(ratio):
    return {"processing_control": {"job_failure_conditions": {"allowed_page_failure_ratio": ratio}}}


@pytest.mark.parametrize(("given", "sent"), [(0, MIN_PAGE_FAILURE_RATIO), (0.5, 0.5)])
def test_only_a_failure_ratio_of_zero_is_changed(given, sent):
    assert to_provider_options(with_ratio(given)) == with_ratio(sent)


def test_a_feature_that_is_off_is_not_sent():
    options = {"processing_options": {"specialized_chart_parsing": False, "forms": "enrich"}}
    assert to_provider_options(options) == {"processing_options": {"forms": "enrich"}}


@pytest.mark.parametrize(
    ("pages", "failed_pages", "ratio"), [(10, None, None), (20, None, 0.1), (100, [50, 51], 0.3), (1000, None, 1.0)]
)
def test_as_many_pages_may_fail_in_a_range_as_in_the_whole_document(pages, failed_pages, ratio):
    options = options_for_range(job_row(pages=pages, failed_pages=failed_pages), PageSet.parse("1-10"))
    assert options == {"page_ranges": {"target_pages": "1-10"}, **(with_ratio(ratio) if ratio else {})}


@pytest.mark.parametrize(
    ("columns", "asked", "is_whole"),
    [
        ({}, "1-10", True),
        ({}, "1-9", False),
        ({"pages_guessed": True}, "1-9", True),
        ({"pages_guessed": True, "split": True}, "1-9", False),
        ({"pages_guessed": True, "done_pages": "1"}, "2-9", False),
    ],
)
def test_a_request_names_its_range_unless_it_is_for_the_whole_job(columns, asked, is_whole):
    named = range_of(job_row(**columns), SimpleNamespace(target_pages=asked))
    assert named == (None if is_whole else PageSet.parse(asked))
