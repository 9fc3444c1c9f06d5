"""What was kept local in a trial stays local after going live."""

from uuid import uuid4

import pytest

from domain.reach import Reach
from gateway.dependencies import host_now
from models.db.database import database
from models.jobs.local_choices import find_kept_contents, record_choices
from models.tables import Job
from tests.support.data_sets import LIVE, TRIAL, Installation
from tests.support.database import KINDS, state_of
from tests.support.world import world_of

WITHOUT_JOB = "c" * 64


@pytest.fixture(params=KINDS)
def site(request, simulator, tmp_path):
    with state_of(request.param, tmp_path) as url, world_of(simulator, tmp_path) as world:
        site = Installation(world, url)
        site.start(TRIAL)
        yield site


def parse(site, text, **fields):
    path = site.world.folder / f"{text}.txt"
    path.write_text(text)
    job = site.world.run_until(site.world.submit_file(path, **fields))
    return Job.get_by_id(job.job_id).document.raw_sha256


@pytest.mark.both_databases
@pytest.mark.parametrize("is_upgraded", [True, False])
def test_choices_and_tags_reach_the_live_data_of_their_tenant(site, is_upgraded):
    kept = {parse(site, "chosen", mode="mock"), parse(site, "tagged", tags=["local-only"])}
    hashes = {*kept, WITHOUT_JOB, parse(site, "sent")}
    if is_upgraded:
        record_choices([WITHOUT_JOB], "default", uuid4(), host_now())
        kept.add(WITHOUT_JOB)
    else:
        database.execute_sql("DROP TABLE local_choice")

    for _ in range(2):
        site.start(LIVE)
        assert find_kept_contents(hashes, Reach("default")) == kept
    assert find_kept_contents(hashes, Reach("other")) == set()
