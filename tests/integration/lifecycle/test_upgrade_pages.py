"""After an upgrade, no page that a release has paid for is paid for again.

Each document has six pages, which cost one credit each, and a tenant of its own. The provider's cache is off.
"""

import re
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from actors.roles import Role
from actors.store_watch import StoreWatch
from domain.job.states import JobState
from domain.money.budgets import parse_budget_key
from llamaparse.simulator import SimulatorSettings, serve
from models.db.database import close_connection, open_database
from models.jobs.redo import create_retry
from models.migrations import migrate
from models.money import ledger_check
from models.storage.results import read_markdown
from models.tables import Attempt, Job
from tests.support.database import KINDS, database_of
from tests.support.money import limit
from tests.support.releases import WITH_PARSE, extract_release, run_on_release
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.world import world_of

pytestmark = pytest.mark.tier("full")

ALL = [1, 2, 3, 4, 5, 6]
SELECTED = [2, 3, 4]
SELECTION = {"page_ranges": {"target_pages": "2-4"}}
LAYOUT = "TpTTpT"
# The pages of each document's released jobs, and the credits that they cost together.
IN_EVERY_RELEASE = {
    "whole": (ALL, 6),
    "selection": (SELECTED, 3),
    "selection_parsing": (SELECTED, 3),
}
IN_LATER_RELEASES = {
    **IN_EVERY_RELEASE,
    "waiting": (SELECTED, 3),
    "split": (ALL, 6),
    "split_selection": (SELECTED, 3),
    "split_routed": (ALL, 4),
    "split_cancelled": (ALL, 6),
    "split_parsing": (ALL, 6),
    "routed": (ALL, 4),
    "routed_reserved": (ALL, 4),
    "routed_parsing": (ALL, 4),
}
SINCE_0_2 = {**IN_LATER_RELEASES, "copy_of_deleted": (ALL, 6), "selection_of_deleted": (SELECTED, 6)}
DOCUMENTS = {
    "7d5b0fb": IN_EVERY_RELEASE,
    "f4f12f4": {**IN_LATER_RELEASES, "copying": (ALL, 6), "routed_all_easy": (ALL, 0)},
    **dict.fromkeys(WITH_PARSE[1:], SINCE_0_2),
}
SCRIPTS = dict.fromkeys(WITH_PARSE[2:], "2750e616")
"""The releases on which an earlier one's script still runs."""
AGES = dict.fromkeys(("2750e616", *SCRIPTS), timedelta(days=7))
"""How long ago a release wrote its data. Older releases' results are sure to be reused only if they are recent."""
PAID_AGAIN = {"selection_of_deleted": 3}
"""The pages that only the deleted document had."""
# Release 0.1.0 stored only Markdown and text, so its finished results are reused only for the same selection.
INDIVISIBLE = {"7d5b0fb": {"whole", "selection"}}


class Upgraded:
    """An installation with a release's data. `job_ids` lists the released jobs of each document."""

    def __init__(self, world, commit, job_ids):
        self.world = world
        self.documents = DOCUMENTS[commit]
        self.divisible = [name for name in self.documents if name not in INDIVISIBLE.get(commit, ())]
        self.job_ids = job_ids
        self.age = AGES.get(commit, timedelta())

    def is_store_marked_at_start(self):
        services = self.world.services
        watch = StoreWatch(services.settings.model_copy(update={"results_url": services.store.url}), Role.WORKER)
        watch.check()
        return watch.guard.mark is not None

    def cost_of_all_pages(self):
        return {name: len(ALL) + PAID_AGAIN.get(name, 0) for name in self.divisible}

    def submit(self, name, **fields):
        return self.world.submit_file(self.world.folder / f"{name}.pdf", tier="fast", tenant=name, **fields)

    def finish(self, job):
        """Run a job to completion, retrying it if it was cancelled, and return the pages in its result."""
        world = self.world
        if job.state == JobState.CANCELLED:
            job = create_retry(job, initiator="test", token=None, now=world.now(), due_at=world.now())
        job = world.run_until(job)
        assert job.state == JobState.COMPLETED, (job.tenant, job.message)
        markdown = read_markdown(world.services.store, job).decode()
        return [int(number) for number in re.findall(r"This is page (\d+)", markdown)]

    def finish_released_jobs(self):
        for name, (pages, _) in self.documents.items():
            for job_id in self.job_ids[name]:
                assert self.finish(Job.get_by_id(job_id)) == pages, name

    def credits_billed(self):
        """What the provider billed for each document, after checking that Parsegate's books agree."""
        by_job = self.world.stats()["credits_by_job"]
        billed = dict.fromkeys(self.documents, 0)
        for job in Job.select():
            assert job.cost == by_job.get(str(job.job_id), 0) * 1000, job.tenant
            billed[job.tenant] += job.cost // 1000
        assert Attempt.select().where(Attempt.settled_at.is_null()).count() == 0
        assert ledger_check.find_ledger_inconsistencies() == []
        return billed


@pytest.fixture
def simulator():
    with serve(SimulatorSettings(latency_s=0.01, cache_hours=0, parse_limit="500/1", upload_limit="500/1")) as running:
        yield running


@pytest.fixture(scope="module", params=DOCUMENTS)
def release(request, tmp_path_factory):
    return request.param, extract_release(request.param, tmp_path_factory.mktemp("release"))


@pytest.fixture(params=KINDS)
def upgraded(request, release, simulator, tmp_path):
    commit, source = release
    for name in DOCUMENTS[commit]:
        layout = "pppppp" if name == "routed_all_easy" else LAYOUT
        (tmp_path / f"{name}.pdf").write_bytes(mixed_pdf(layout, name))
    script = Path(__file__).with_name(f"pages_written_by_{SCRIPTS.get(commit, commit)}.py")
    with database_of(request.param, tmp_path) as url:
        job_ids = run_on_release(source, script, url, tmp_path, simulator.base_url)
        open_database(url)
        migrate()
        with world_of(simulator, tmp_path) as world:
            # The outbox still holds events in the release's format, which the world would reject.
            world.services = replace(world.services, emit=lambda *args, **kwargs: None)
            for name in job_ids:
                limit(parse_budget_key(f"tenant:{name}/day"), None)
            world.ahead = timedelta(minutes=10)  # Every job whose message was lost is due.
            yield Upgraded(world, commit, job_ids)
        close_connection()


def test_released_jobs_finish_and_later_jobs_pay_only_for_new_pages(upgraded):
    assert upgraded.is_store_marked_at_start()
    upgraded.finish_released_jobs()
    released_cost = {name: cost for name, (_, cost) in upgraded.documents.items()}
    assert upgraded.credits_billed() == released_cost
    upgraded.world.ahead += upgraded.age

    for name, (pages, _) in upgraded.documents.items():
        if name in upgraded.divisible or pages == SELECTED:
            assert upgraded.finish(upgraded.submit(name, options=SELECTION)) == SELECTED, name
        if name in upgraded.divisible or pages == ALL:
            assert upgraded.finish(upgraded.submit(name)) == ALL, name
    assert upgraded.credits_billed() == released_cost | upgraded.cost_of_all_pages()


def test_jobs_submitted_before_the_released_ones_finish_share_their_pages(upgraded):
    new_jobs = [upgraded.submit(name) for name in upgraded.divisible]

    for job in new_jobs:
        assert upgraded.finish(job) == ALL, job.tenant
    upgraded.finish_released_jobs()

    billed = upgraded.credits_billed()
    assert {name: billed[name] for name in upgraded.divisible} == upgraded.cost_of_all_pages()
