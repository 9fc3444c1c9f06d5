"""What was kept local in a trial stays local after going live."""

from uuid import uuid4

import pytest

from domain.reach import Reach
from gateway.dependencies import host_now
from models.db.database import database
from models.db.locations import database_url
from models.jobs.choice_histories import end_choices, find_kept_contents, read_histories, record_choices
from models.tables import Document, Job, LocalChoice
from models.trial.databases import Databases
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


@pytest.mark.both_databases
def test_a_url_stays_local_too(site):
    urls = {text: f"https://files.example.test/{text}.txt" for text in ("chosen", "sent")}
    for text, fields in [("chosen", {"mode": "mock"}), ("sent", {})]:
        Document.update(source=urls[text]).where(Document.raw_sha256 == parse(site, text, **fields)).execute()

    site.start(LIVE)
    assert read_histories([], list(urls.values()), Reach("default")).lasting_choices().keys() == {urls["chosen"]}
    assert read_histories([], list(urls.values()), Reach("other")).lasting_choices() == {}


@pytest.mark.both_databases
def test_an_ended_choice_does_not_return_from_the_trial_but_a_later_one_does(site):
    user_id = uuid4()
    record_choices([WITHOUT_JOB], "default", user_id, host_now())
    site.start(LIVE)
    end_choices([WITHOUT_JOB], Reach("default", user_id), host_now())
    site.start(LIVE)
    assert find_kept_contents([WITHOUT_JOB], Reach("default")) == set()

    site.start(TRIAL)
    record_choices([WITHOUT_JOB], "default", user_id, host_now())
    site.start(LIVE)
    assert find_kept_contents([WITHOUT_JOB], Reach("default")) == {WITHOUT_JOB}


@pytest.mark.both_databases
def test_text_that_the_server_kept_local_by_itself_is_no_choice(site):
    sha256 = parse(site, "note", mode="mock", tags=["local-only"])
    Document.update(has_automatic_tag=True).execute()

    site.start(LIVE)
    assert find_kept_contents([sha256], Reach("default")) == set()


@pytest.mark.both_databases
def test_a_trial_that_was_set_aside_before_automatic_tags_is_read(site):
    sha256 = parse(site, "chosen", mode="mock")
    site.start(LIVE)
    LocalChoice.delete().execute()
    with Databases(database_url(site.settings)).connect_to_trial() as trial:
        trial.execute_sql("ALTER TABLE document DROP COLUMN has_automatic_tag")

    site.start(LIVE)
    assert find_kept_contents([sha256], Reach("default")) == {sha256}
