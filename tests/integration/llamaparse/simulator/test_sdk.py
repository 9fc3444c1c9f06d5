"""Checks the simulator with the unmodified official SDK, one test for each known provider behaviour."""

import time
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import Any

import llama_cloud
import pytest
from llama_cloud import LlamaCloud

from llamaparse.simulator import SimulatorSettings, serve
from tests.support.provider.sdk_contract import (  # noqa: F401 - pytest runs them here
    test_a_file_is_uploaded_found_linked_and_deleted,
    test_content_metadata_links_to_the_content,
    test_delete_removes_a_finished_job_but_keeps_its_charge,
    test_expand_returns_only_the_requested_fields,
    test_fast_has_no_markdown,
    test_files_are_listed_by_filter_and_page,
    test_impossible_page_ranges_are_refused,
    test_max_rows_per_table_splits_a_sheet_at_no_extra_cost,
    test_only_the_pages_asked_for_are_parsed_and_billed,
    test_pagination_is_stable_while_jobs_are_added,
    test_parse_by_file_id_gives_the_documents_own_text,
    test_parse_by_source_url,
    test_parse_by_upload_in_one_call,
    test_sdk_parse_helper_uploads_and_polls,
    test_the_async_client,
    test_the_list_filters_pages_and_carries_user_metadata,
    test_the_newest_options_are_accepted,
    test_user_metadata_is_limited,
)
from tests.support.provider.simulator_control import (
    EFFECTIVE,
    Clock,
    Provider,
    credits_of,
    finished,
    parse,
    until,
    upload,
)

pytest_plugins = ["tests.support.provider.simulator_fixtures"]

# Files


# Creating jobs


def test_latencies_cluster_around_the_median_and_are_seeded(pdf: Path) -> None:
    def latencies(seed: int) -> list[float]:
        with serve(SimulatorSettings(seed=seed, latency_s=0.2)) as server:
            with Provider(server.base_url, server.base_url).sdk() as sdk:
                file = upload(sdk, pdf)
                for _ in range(39):
                    parse(sdk, file, disable_cache=True)
                began = time.monotonic()
                finished(sdk, parse(sdk, file, disable_cache=True))
                took_s = time.monotonic() - began
            drawn = [job.latency_s for job in server.simulator.jobs]
            assert drawn[-1] <= took_s
            return drawn

    first = latencies(1)
    assert first == latencies(1)
    assert first != latencies(2)
    assert 0.16 < median(first) < 0.25
    assert len(set(first)) == 40


# Tiers and prices


@pytest.mark.parametrize(
    ("order", "credits_for_three_pages"),
    [
        ({"tier": "fast"}, 3),
        ({"tier": "cost_effective"}, 9),
        ({"tier": "agentic"}, 30),
        ({"tier": "agentic_plus"}, 75),
        ({"tier": "cost_effective", "processing_options": {"confidence_score_effort": "high"}}, 24),
    ],
)
def test_each_tier_has_its_price(
    sdk: LlamaCloud, provider: Provider, pdf: Path, order: dict[str, Any], credits_for_three_pages: int
) -> None:
    job = parse(sdk, upload(sdk, pdf), user_metadata={"parsegate_job": "j", "parsegate_attempt": "a"}, **order)
    assert credits_of(sdk, job) == credits_for_three_pages
    stats = provider.stats()
    assert stats["credits_billed"] == credits_for_three_pages
    assert stats["credits_by_job"] == {"j": credits_for_three_pages}
    assert (stats["by_parsegate_job"], stats["by_parsegate_attempt"]) == ({"j": 1}, {"a": 1})


def test_auto_mode_moves_single_pages_to_a_more_expensive_tier(sdk: LlamaCloud, pdf: Path) -> None:
    rules = [{"text_in_page": "banana", "parsing_conf": {"tier": "agentic_plus", "version": "latest"}}]
    job = parse(sdk, upload(sdk, pdf), processing_options={"auto_mode_configuration": rules})
    assert credits_of(sdk, job) == 3 + 25 + 3
    metadata = finished(sdk, job, ["metadata"]).metadata
    assert metadata is not None
    assert [page.triggered_auto_mode for page in metadata.pages] == [False, True, False]


def test_versions_by_tier(sdk: LlamaCloud, pdf: Path) -> None:
    versions = sdk.parsing.list_versions()
    assert versions.latest.fast == versions.fast[0] == "2026-11-30"
    assert versions.agentic[0] == "2026-12-01"
    file = upload(sdk, pdf)
    assert finished(sdk, parse(sdk, file, version="2026-03-25")).job.status == "COMPLETED"
    with pytest.raises(llama_cloud.UnprocessableEntityError):  # a version of another tier
        parse(sdk, file, version="2026-10-16")


# Page ranges


# Expand


def test_an_unfinished_job_has_no_results_yet(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(job_stuck=1)
    answer = sdk.parsing.get(parse(sdk, upload(sdk, pdf)), expand=["markdown", "text_full", "usage"])
    assert (answer.job.status, answer.markdown, answer.text_full) == ("PENDING", None, None)
    assert answer.job.usage is not None
    assert answer.job.usage.credits is None


# Cancel and delete


def test_cancel_stops_an_unfinished_job_and_bills_nothing(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(job_stuck=1)
    job = parse(sdk, upload(sdk, pdf))
    with pytest.raises(llama_cloud.BadRequestError):
        sdk.parsing.delete(job)
    assert sdk.parsing.cancel(job).status == "CANCELLED"
    assert credits_of(sdk, job) == 0
    with pytest.raises(llama_cloud.BadRequestError, match="terminal state"):
        sdk.parsing.cancel(job)
    assert provider.stats()["credits_billed"] == 0


def test_a_job_cancelled_while_it_runs_never_completes(start: Callable[..., Provider], pdf: Path) -> None:
    provider = start(latency_s=2.5)
    with provider.sdk() as sdk:
        file = upload(sdk, pdf)
        job = parse(sdk, file)
        until(lambda: sdk.parsing.get(job).job.status == "RUNNING", "the job running")
        assert sdk.parsing.cancel(job).status == "CANCELLED"
        finished(sdk, parse(sdk, file, disable_cache=True))  # made later with the same latency or so: ends later
        finished(sdk, parse(sdk, file, disable_cache=True))
        assert finished(sdk, job).job.status == "CANCELLED"
    assert provider.stats()["credits_billed"] == 18


# Listing and user metadata


def test_listing_lags_by_the_configured_delay(start: Callable[..., Provider], pdf: Path) -> None:
    clock = Clock()
    with start(clock=clock, list_lag_s=60).sdk() as sdk:
        job = parse(sdk, upload(sdk, pdf))
        clock.now += 59.9
        assert list(sdk.parsing.list()) == []
        clock.now += 0.1
        assert [row.id for row in sdk.parsing.list()] == [job]


def test_projects_do_not_see_each_other(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    job = parse(sdk, file)
    with provider.sdk("llx-somebody-else") as other:
        for call in (
            lambda: other.parsing.get(job),
            lambda: other.parsing.cancel(job),
            lambda: other.parsing.delete(job),
            lambda: parse(other, file),
        ):
            with pytest.raises(llama_cloud.NotFoundError):
                call()
        assert list(other.parsing.list()) == []


# Usage and the cache


def test_usage_arrives_late(start: Callable[..., Provider], pdf: Path) -> None:
    clock = Clock()
    with start(clock=clock, usage_delay_s=30).sdk() as sdk:
        job = parse(sdk, upload(sdk, pdf))
        assert credits_of(sdk, job) is None
        clock.now += 29.9
        assert credits_of(sdk, job) is None
        clock.now += 0.1
        assert credits_of(sdk, job) == 9


def test_the_same_file_with_the_same_options_is_free_for_48_hours(start: Callable[..., Provider], pdf: Path) -> None:
    clock = Clock()
    provider = start(clock=clock)
    with provider.sdk() as sdk, provider.sdk("llx-other") as other:
        assert credits_of(sdk, parse(sdk, upload(sdk, pdf))) == 9
        again = parse(sdk, upload(sdk, pdf), user_metadata={"parsegate_job": "again"})
        assert credits_of(sdk, again) == 0
        assert "Page three says cherry." in finished(sdk, again, ["markdown_full"]).markdown_full
        assert credits_of(sdk, sdk.parsing.create(upload_file=pdf, **EFFECTIVE).id) == 0
        assert credits_of(sdk, parse(sdk, upload(sdk, pdf), disable_cache=True)) == 9
        assert credits_of(sdk, parse(sdk, upload(sdk, pdf), page_ranges={"max_pages": 2})) == 6
        assert credits_of(other, parse(other, upload(other, pdf))) == 9
        clock.now += 48 * 3600 - 0.1
        assert credits_of(sdk, parse(sdk, upload(sdk, pdf))) == 0
        clock.now += 0.1
        assert credits_of(sdk, parse(sdk, upload(sdk, pdf))) == 9
    assert provider.stats()["cache_hits"] == 3
    assert provider.stats()["credits_billed"] == 9 + 9 + 6 + 9 + 9


# Long polls


def test_a_long_poll_says_why_it_ended(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    def wait(**options: Any) -> tuple[str, str]:
        response = sdk.parsing.with_raw_response.get_completion(job_id, **options)
        return response.headers["X-Wait-Outcome"], response.parse().job.status

    provider.faults(job_stuck=1)
    job_id = parse(sdk, upload(sdk, pdf))
    assert wait(timeout_seconds=0.01) == ("timeout", "PENDING")

    provider.faults(job_stuck=0)
    job_id = parse(sdk, upload(sdk, pdf))
    assert wait(condition="running")[0] == "met"
    assert wait() == ("met", "COMPLETED")
    with pytest.raises(llama_cloud.UnprocessableEntityError):
        wait(timeout_seconds=-1)


@pytest.mark.parametrize("is_missing", [False, True])
def test_the_sdk_needs_one_long_poll_or_falls_back(
    sdk: LlamaCloud, provider: Provider, pdf: Path, is_missing: bool
) -> None:
    provider.faults(long_poll_missing=int(is_missing))
    result = sdk.parsing.parse(file_id=upload(sdk, pdf), **EFFECTIVE, expand=["text"], polling_interval=0.05)
    stats = provider.stats()
    assert result.text is not None
    assert stats["long_polls"] == 1
    assert (stats["requests"] > 3) == is_missing
