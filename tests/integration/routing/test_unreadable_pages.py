"""A job keeps the text that it has if the local parser can read none of its other pages."""

from unittest.mock import Mock

import pytest

from actors.context import Context
from actors.results import parse_locally
from domain.ratelimit.parser_bulkhead import ParsersBusy
from domain.settings import Mode
from tests.support.page_ranges import billed, daily_budget, result, retry, run, submit
from tests.support.routed_jobs import routed
from tests.support.samples.mixed_pdfs import mixed_pdf


def outcome(site, job_id):
    job = run(site, job_id)
    assert job["state"] == "completed"
    pages = [(page["text"], page["error"]) for page in result(site, job_id)["pages"]]
    return job["failed_pages"], job["truncated"], job["warnings"], pages


@pytest.mark.parametrize("layout", ["ps", "pW"])
def test_local_mode_gives_the_same_pages_with_and_without_routing(site, layout):
    site.world.mode = Mode.LOCAL

    assert outcome(site, routed(site, layout)) == outcome(site, submit(site, mixed_pdf(layout)))


@pytest.mark.tier("full")
def test_a_local_only_job_its_duplicate_and_its_retry_keep_the_prose(site, asked):
    job_id = routed(site, "ps", tags="local-only")
    first = outcome(site, job_id)

    assert outcome(site, routed(site, "ps", tags="local-only")) == first
    assert outcome(site, retry(site, job_id)) == first
    assert (first[0], asked) == ([2], [])


def test_a_fallback_keeps_the_prose(site, monkeypatch):
    site.world.mode = Mode.HYBRID
    monkeypatch.setattr(Context, "_is_down", lambda _: True)

    job = run(site, routed(site, "ps"))

    assert (job["state"], job["failed_pages"], job["local_pages"], billed(site)) == ("completed", [2], 1, 0)


@pytest.mark.tier("full")
def test_a_half_paid_job_completes_in_local_mode(site):
    daily_budget(site, 1)
    job_id = run(site, submit(site, mixed_pdf("ps"), split="true"))["job_id"]
    site.world.mode = Mode.LOCAL
    daily_budget(site, None)

    job = run(site, job_id)

    assert (job["state"], job["provenance"], job["failed_pages"]) == ("completed", "mixed", [2])


def test_a_job_whose_kept_pages_are_blank_fails_and_so_does_its_retry(site):
    site.world.mode = Mode.LOCAL
    job_id = routed(site, "_W")

    assert run(site, job_id)["reason"] == "NO_DATA_FOUND_IN_FILE"
    assert run(site, retry(site, job_id))["reason"] == "NO_DATA_FOUND_IN_FILE"


def test_a_job_that_waits_for_a_parser_reads_its_stored_pages_once(site, monkeypatch):
    site.world.mode = Mode.LOCAL
    refusals = [ParsersBusy(0)] * 3
    parser_permit = Context.parser_permit

    def busy_after_routing(context, job):
        if job.parsed_path and refusals:
            raise refusals.pop()
        return parser_permit(context, job)

    read_stored = Mock(wraps=parse_locally.read_stored)
    monkeypatch.setattr(parse_locally, "read_stored", read_stored)
    monkeypatch.setattr(Context, "parser_permit", busy_after_routing)

    job = run(site, routed(site, "ps"))

    assert (job["state"], refusals, read_stored.call_count) == ("completed", [], 1)
