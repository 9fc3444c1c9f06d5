"""The LlamaCloud API with an exhausted budget: a provider-style 402, or a deferred job."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from uuid import UUID

import llama_cloud
import pytest
from llama_cloud import LlamaCloud

from domain.job.documents import ParsedPage
from domain.job.duplicates import work_key_for
from domain.job.offers import offer_of_pages
from domain.job.page_sets import PageSet
from domain.job.states import JobState, Provenance
from domain.money.budgets import GLOBAL_DAY
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.tables import Job
from tests.support import arrange
from tests.support.database import state_of
from tests.support.gateway_harness import Gateway, complete, running_gateway, settings_of, walk
from tests.support.money import limit
from tests.support.provider.simulator_control import make_pdf

SETTINGS = settings_of()


@contextmanager
def opened(tmp_path: Path, policy: str, mode: str = "real") -> Iterator[tuple[Gateway, LlamaCloud]]:
    settings = settings_of(PARSEGATE_ON_BUDGET_EXHAUSTED=policy, LLAMA_CLOUD_API_KEY="llx-test", PARSEGATE_MODE=mode)
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", settings=settings) as gateway:
        limit(GLOBAL_DAY, 5)
        token = gateway.token(TokenScope.SUBMIT)
        with LlamaCloud(base_url=gateway.url, api_key=token, max_retries=0) as sdk:
            yield gateway, sdk


def pdf(tmp_path: Path, pages: int) -> Path:
    return make_pdf(tmp_path / f"{pages}.pdf", ["some words"] * pages)


def test_over_budget_job_is_402_under_reject_policy(tmp_path: Path) -> None:
    with opened(tmp_path, "reject") as (gateway, sdk):
        file = sdk.files.create(file=pdf(tmp_path, 2), purpose="parse").id
        with pytest.raises(llama_cloud.APIStatusError) as refused:
            sdk.parsing.create(tier="cost_effective", version="latest", file_id=file)
        assert refused.value.status_code == 402
        assert "budget" in refused.value.response.json()["detail"]
        with pytest.raises(llama_cloud.APIStatusError) as refused:
            sdk.parsing.create(tier="cost_effective", version="latest", upload_file=pdf(tmp_path, 2))
        assert refused.value.status_code == 402
        assert Job.select().count() == 0
        assert {path for path in gateway.files() if "staging" in path} == set()
        small = sdk.files.create(file=pdf(tmp_path, 1), purpose="parse").id
        assert sdk.parsing.create(tier="cost_effective", version="latest", file_id=small).status == "PENDING"
        only_one = {"page_ranges": {"target_pages": "2"}}
        assert sdk.parsing.create(tier="cost_effective", version="latest", file_id=file, extra_body=only_one).id


def test_url_job_is_402_when_budget_cannot_cover_one_page(tmp_path: Path) -> None:
    with opened(tmp_path, "reject") as (_, sdk):
        url = "https://example.org/a.pdf"
        assert sdk.parsing.create(tier="cost_effective", version="latest", source_url=url).status == "PENDING"
        limit(GLOBAL_DAY, 2)
        with pytest.raises(llama_cloud.APIStatusError) as refused:
            sdk.parsing.create(tier="cost_effective", version="latest", source_url=url)
        assert refused.value.status_code == 402


@pytest.mark.parametrize("is_done", [True, False])
def test_duplicate_job_needs_no_budget(tmp_path: Path, is_done: bool) -> None:
    with opened(tmp_path, "reject") as (gateway, sdk):
        file = sdk.files.create(file=pdf(tmp_path, 1), purpose="parse").id
        first = sdk.parsing.create(tier="cost_effective", version="latest", file_id=file)
        job = get_job(UUID(first.id))
        if is_done:
            complete(gateway, first.id, [ParsedPage(1, "some words", "some words")])
            Job.update(**offer_of_pages(PageSet.parse("1"), job.created_at).columns(job.options)).execute()
        else:
            walk(job, JobState.RESERVED, JobState.SUBMITTING, JobState.PARSING)
            arrange.open_attempt(job, provenance=Provenance.REAL, estimate=0, now=job.created_at)
        Job.update(work_key=work_key_of(job), provenance="real" if is_done else None).execute()
        limit(GLOBAL_DAY, 0)
        assert sdk.parsing.create(tier="cost_effective", version="latest", file_id=file).status == "PENDING"
        with pytest.raises(llama_cloud.APIStatusError) as refused:
            sdk.parsing.create(tier="agentic", version="latest", file_id=file)
        assert refused.value.status_code == 402


def work_key_of(job: Job) -> str | None:
    """As the job gets it when it is priced."""
    document = job.document
    assert document.raw_sha256 is not None
    return work_key_for(SETTINGS, document.raw_sha256, document.filename, job.tier, job.options, job.tenant)


def test_a_job_that_waits_for_its_budget_is_pending(tmp_path: Path) -> None:
    with opened(tmp_path, "defer") as (_, sdk):
        file = sdk.files.create(file=pdf(tmp_path, 9), purpose="parse").id
        made = sdk.parsing.create(tier="cost_effective", version="latest", file_id=file)
        walk(get_job(UUID(made.id)), JobState.DEFERRED)
        job = sdk.parsing.get(made.id).job
        assert (job.status, job.error_message) == ("PENDING", None)


@pytest.mark.parametrize(("policy", "mode"), [("defer", "real"), ("mock", "real"), ("reject", "mock")])
def test_over_budget_job_is_accepted_when_deferred_or_mocked(tmp_path: Path, policy: str, mode: str) -> None:
    with opened(tmp_path, policy, mode) as (_, sdk):
        file = sdk.files.create(file=pdf(tmp_path, 9), purpose="parse").id
        assert sdk.parsing.create(tier="cost_effective", version="latest", file_id=file).status == "PENDING"


def test_sdk_retry_returns_original_job_despite_exhausted_budget(tmp_path: Path) -> None:
    with opened(tmp_path, "reject") as (_, sdk):
        file = sdk.files.create(file=pdf(tmp_path, 1), purpose="parse").id
        first = sdk.parsing.create(tier="cost_effective", version="latest", file_id=file)
        limit(GLOBAL_DAY, 0)
        again = sdk.parsing.create(
            tier="cost_effective", version="latest", file_id=file, extra_headers={"x-stainless-retry-count": "1"}
        )
        assert json.loads(again.to_json())["id"] == first.id


def test_sdk_retry_of_lost_request_is_402_when_over_budget(tmp_path: Path) -> None:
    with opened(tmp_path, "reject") as (_, sdk):
        file = sdk.files.create(file=pdf(tmp_path, 2), purpose="parse").id
        headers = {"x-stainless-retry-count": "1"}
        with pytest.raises(llama_cloud.APIStatusError) as refused:
            sdk.parsing.create(tier="cost_effective", version="latest", file_id=file, extra_headers=headers)
        assert refused.value.status_code == 402
        assert Job.select().count() == 0
