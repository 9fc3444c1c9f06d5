"""Headroom and a large `max_pages` reserve budget for a while. That may delay other jobs, but never turns them away."""

from collections import Counter

import llama_cloud
import pytest
from llama_cloud import LlamaCloud

from domain.job.states import JobState, Provenance
from domain.money.budgets import GLOBAL_DAY
from models.admin.tokens import TokenScope
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import running_gateway
from tests.support.money import limit
from tests.support.provider.simulator_control import make_pdf
from tests.support.world import world_of


@pytest.fixture(params=KINDS)
def database(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield


def start_with_raised_limit(world):
    """A one-page job that holds all 100 credits of the day."""
    limit(GLOBAL_DAY, 100)
    note = world.folder / "note.txt"
    note.write_text("One short page.")
    job = world.submit_file(note, tier="fast", options={"page_ranges": {"max_pages": 2000}})
    job = world.run_until(job, JobState.PARSING)
    assert job.pages == 100
    return job


@pytest.mark.parametrize("policy", ["reject", "mock"])
def test_a_job_that_lacks_only_another_jobs_headroom_waits_for_it(database, simulator, tmp_path, policy):
    with world_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED=policy) as world:
        start_with_raised_limit(world)
        small = world.run_until(world.submit_file(make_pdf(tmp_path / "small.pdf", ["a", "b"]), tier="fast"))
        assert (small.state, small.provenance) == (JobState.COMPLETED, Provenance.REAL)


def test_a_job_that_would_not_fit_anyway_is_still_rejected(database, simulator, tmp_path):
    with world_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as world:
        start_with_raised_limit(world)
        large = world.run_until(world.submit_file(make_pdf(tmp_path / "large.pdf", ["a"] * 10), tier="agentic"))
        assert (large.state, large.reason) == (JobState.REJECTED, "budget_exhausted")


def test_the_sdk_gets_402_only_if_the_job_would_not_fit_anyway(database, simulator, tmp_path):
    with (
        world_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as world,
        running_gateway(tmp_path / "store", settings=world.services.settings) as gateway,
        LlamaCloud(base_url=gateway.url, api_key=gateway.token(TokenScope.SUBMIT), max_retries=0) as sdk,
    ):
        start_with_raised_limit(world)
        pdf = make_pdf(tmp_path / "ten.pdf", ["a"] * 10)
        assert sdk.parsing.create(tier="fast", version="latest", upload_file=pdf).status == "PENDING"
        with pytest.raises(llama_cloud.APIStatusError) as refused:
            sdk.parsing.create(tier="agentic", version="latest", upload_file=pdf)
        assert refused.value.status_code == 402


def test_default_headroom_gets_no_job_rejected_while_the_budget_covers_all(database, simulator, tmp_path):
    with world_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as world:
        limit(GLOBAL_DAY, 10)
        for number in range(12):
            (tmp_path / f"{number}.txt").write_text(f"Note {number}.")
        submitted = [world.submit_file(tmp_path / f"{number}.txt", tier="fast") for number in range(12)]
        ended = Counter(world.run_until(job).state for job in submitted)
        # A job starts only if the budget covers its one page and one more.
        assert ended == {JobState.COMPLETED: 9, JobState.REJECTED: 3}
