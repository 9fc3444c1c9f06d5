"""What the migration `old_rows` makes of the rows of releases up to 0.2.0."""

import ast
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from uuid import uuid4

import pytest

from domain.job.offers import decode_offer
from domain.job.page_sets import PageSet
from domain.job.states import AttemptState, JobState, Provenance
from models import migrations
from models.migrations.old_rows import OldAttempt, convert_attempt, convert_job
from tests.support.job_rows import as_old_job, job_row

NOW = datetime(2026, 1, 1, tzinfo=UTC)
SECOND = timedelta(seconds=1)
TWO_DAYS = timedelta(days=2)
OTHER_JOB = uuid4()


def converted_offer(job):
    return decode_offer(convert_job(job)["offer"])


def released_job(selection=None, **columns):
    """A completed job as the releases that stored no offer wrote it."""
    completed = {
        "state": JobState.COMPLETED,
        "provenance": Provenance.REAL,
        "parsed_path": "result",
        "parsed_pages": 4,
        "archive_bytes": 1,
        "warnings": [],
        "created_at": NOW - SECOND,
        "finished_at": NOW,
        "updated_at": NOW + TWO_DAYS,
    }
    return as_old_job(job_row(selection, **completed), **columns)


@pytest.mark.parametrize(
    ("columns", "offered"),
    [
        ({}, "1-4"),
        ({"truncated": True}, ""),
        ({"state": JobState.CANCELLED}, ""),
        ({"provenance": Provenance.STAND_IN}, ""),
        ({"local_pages": 1}, ""),
        ({"fallback_pages": "2"}, ""),
        ({"selection": "5-8"}, ""),
        ({"selection": "5-8", "remaining_pages": ""}, "5-8"),
        ({"remaining_pages": "", "own_pages": "3-4"}, "3-4"),
        ({"remaining_pages": "", "own_pages": "3-4", "copied_pages": 2}, "1-4"),
        ({"remaining_pages": "", "own_pages": "3-4", "copied_pages": 2, "redoes": OTHER_JOB}, "3-4"),
    ],
)
def test_a_job_of_an_earlier_release_offers_the_pages_that_are_provably_the_providers(columns, offered):
    assert converted_offer(released_job(**columns)).pages == PageSet.parse(offered)


def test_the_pages_of_an_earlier_release_are_never_taken_for_newer_than_they_are():
    copy = released_job(reused_from=OTHER_JOB)
    assert convert_job(released_job())["parsed_at"] == NOW
    assert convert_job(copy)["parsed_at"] == copy.created_at - TWO_DAYS


@pytest.mark.parametrize(("parsed_pages", "absent_from"), [(4, 5), (6, None)])
def test_an_earlier_release_may_have_taken_a_blank_range_for_the_documents_end(parsed_pages, absent_from):
    job = released_job(remaining_pages="", own_pages="1-4", absent_from=5, parsed_pages=parsed_pages)
    assert converted_offer(job).absent_from == absent_from


def test_an_attempt_asked_for_the_selection_up_to_its_limit():
    attempt = OldAttempt(job=released_job("5-8"), page_limit=2)
    assert convert_attempt(attempt) == {"target_pages": "5-6"}


@pytest.mark.parametrize(("settled_at", "parsed_pages"), [(None, 4), (NOW, None)])
def test_only_an_unsettled_attempt_gets_its_jobs_page_count(settled_at, parsed_pages):
    attempt = OldAttempt(job=released_job(), state=AttemptState.COMPLETED, settled_at=settled_at)
    assert convert_attempt(attempt).get("parsed_pages") == parsed_pages


def test_a_converted_job_has_exactly_the_columns_that_the_next_migrations_expect():
    job = released_job(remaining_pages="", own_pages="3-4", copied_pages=2, failed_pages=[4])
    assert convert_job(job) == {
        "done_pages": "1-9999999",
        "inherited_pages": None,
        "parsed_at": NOW - SECOND - TWO_DAYS,
        "offer": {
            "failed": "4",
            "absent_from": None,
            "sharing": "any_selection",
            "lacks_files": False,
            "parses": [["1-2", "2025-12-29T23:59:59.000000Z"], ["3-4", "2026-01-01T00:00:00.000000Z"]],
            "is_lost": False,
        },
        "offer_key": "ce37192db1134bb08573c27a7fa05242",
        "newest_parse_at": NOW,
    }


@pytest.mark.parametrize("module", ["old_rows", "old_pages"])
def test_the_migration_imports_no_live_rules(module):
    plumbing = {"peewee", "models.db.compiled_queries", "models.db.database", "models.migrations.old_pages"}
    imported = set()
    for node in ast.walk(ast.parse(Path(migrations.__file__).with_name(f"{module}.py").read_text())):
        if isinstance(node, ast.Import):
            imported.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            imported.add("." * node.level + (node.module or ""))

    assert {name for name in imported if name.partition(".")[0] not in sys.stdlib_module_names} <= plumbing
