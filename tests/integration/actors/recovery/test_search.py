"""The same rules prove a job absent, whether one attempt is searched for or many."""

from datetime import timedelta
from uuid import uuid4

import pytest

from actors.recovery.search import Search
from domain.errors import Transient
from models.jobs.snapshot import get_snapshot
from tests.support.orphan_jobs import submit_documents
from tests.support.provider.proxy import PARSE

RECENT, OLD = timedelta(minutes=20), timedelta(hours=5)


@pytest.fixture(params=[1, 3], ids=["one attempt", "many attempts"])
def attempts(request, world):
    """In-doubt attempts whose provider jobs exist."""
    world.faults(create_answer_lost=1, job_stuck=1)
    return [get_snapshot(job.job_id).attempt for job in submit_documents(world, request.param)]


def alter_listings(hooks, alter):
    """Call `alter(exchange, complete)` for each listing; `complete` counts those without an end date so far."""
    complete = []

    def tell(exchange):
        if (exchange.method, exchange.path) == ("GET", PARSE):
            if "or_before" not in exchange.query:
                complete.append(exchange)
            alter(exchange, len(complete))

    hooks.on_response = tell


def run(search):
    return {attempt.attempt_id for attempt, _ in search.run(lambda now: None) if attempt is not None}


@pytest.mark.parametrize("age", [RECENT, OLD], ids=["recent", "old"])
def test_a_job_that_only_the_second_complete_listing_shows_is_found(world, hooks, attempts, age):
    alter_listings(hooks, lambda exchange, complete: complete == 2 or exchange.response_json.update(items=[]))
    world.ahead += age
    search = Search(world.services, world.services.provider, attempts)
    assert (run(search), search.proven_absent) == ({attempt.attempt_id for attempt in attempts}, set())


@pytest.mark.parametrize(("age", "is_proven"), [(timedelta(), False), (RECENT, True), (OLD, True)])
def test_absence_is_proven_only_after_the_doubt_period(world, hooks, attempts, age, is_proven):
    alter_listings(hooks, lambda exchange, _: exchange.response_json.update(items=[]))
    world.ahead += age
    search = Search(world.services, world.services.provider, attempts)
    assert (run(search), len(search.proven_absent)) == (set(), len(attempts) * is_proven)


def test_a_job_that_the_provider_stamped_a_minute_early_is_found(world, attempts):
    for attempt in attempts:
        # The job's time is then a minute before both our clock and the provider's Date header.
        attempt.submitted_at += timedelta(minutes=1)
        attempt.provider_date += timedelta(minutes=1)
    world.ahead += RECENT
    search = Search(world.services, world.services.provider, attempts)
    assert (run(search), search.proven_absent) == ({attempt.attempt_id for attempt in attempts}, set())


def test_a_failed_second_listing_proves_nothing(world, hooks, attempts):
    def fail_second(exchange, complete):
        exchange.status, exchange.response_json = (
            (503, {}) if complete == 2 else (200, exchange.response_json | {"items": []})
        )

    alter_listings(hooks, fail_second)
    world.ahead += RECENT
    search = Search(world.services, world.services.provider, attempts)
    with pytest.raises(Transient):
        run(search)
    assert search.proven_absent == set()


def test_jobs_of_another_installation_are_never_returned(world, hooks, attempts):
    def retag(exchange, _):
        for item in exchange.response_json["items"]:
            item["user_metadata"]["parsegate_instance"] = uuid4().hex

    alter_listings(hooks, retag)
    assert list(Search(world.services, world.services.provider, attempts).run(lambda now: None)) == []
