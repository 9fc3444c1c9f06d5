"""The provider's list against what is on record, where the two tell different stories at the same moment."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest

from actors.recovery.in_doubt import search_in_doubt
from actors.recovery.reconcile import reconcile
from actors.scheduler.loop import BATCH_POLL_THRESHOLD, sweep
from domain.job.states import AttemptState, JobState, Provenance
from domain.settings import Mode
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from llamaparse.simulator import SimulatorSettings, serve
from models.admin.audit_log import ChangeKind, list_changes
from models.jobs import records
from models.jobs.schedule import wake_all
from models.recovery.checkpoint import SCAN_INTERVAL, read_restored
from models.tables import Attempt, Drift
from tests.support.orphan_jobs import letters, look, made_there, request_scan, restore, search, states
from tests.support.provider.proxy import FILES, PARSE, Exchange, Hands, answering, nothing, once
from tests.support.world import KEY, World


def look_at_all(world: World, seconds: float = 30) -> list[str]:
    """The clock finds them due; answers whom it nudged, and whom that one nudged."""
    world.ahead += timedelta(seconds=seconds)
    sweep(world.services)
    nudged = [message.actor_name for message in world.queue]
    world.handle(world.queue.popleft())
    nudged += [message.actor_name for message in world.queue]
    world.drain()
    return nudged


@contextmanager
def using(world: World, base_url: str | None, key: str = KEY) -> Iterator[None]:
    """For a while another client is used, or none."""
    right = world.services
    if base_url is None:
        world.services = replace(right, provider=None)
        yield
    else:
        with closing(LlamaParseProvider(LlamaParseClient(base_url, key))) as other:
            world.services = replace(right, provider=other)
            yield
    world.services = right


# Jobs that have our mark


def test_the_hourly_look_may_find_who_is_in_doubt_before_his_own_search(world: World) -> None:
    world.faults(create_answer_lost=1)
    job = world.run_until(world.order_sample(), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0)
    world.ahead += SCAN_INTERVAL
    sweep(world.services)
    request_scan(world.services)
    assert [message.actor_name for message in world.queue] == ["search_in_doubt", "reconcile"]
    world.handle(world.queue.pop())
    assert records.get_job(job.job_id).state == JobState.PARSING
    assert world.run_until(job).state == JobState.COMPLETED
    assert (world.stats()["jobs_created"], Drift.select().count()) == (1, 0)


def test_who_was_found_while_another_ones_stray_was_stopped_is_no_stray(world: World, hands: Hands) -> None:
    world.faults(create_answer_lost=1, job_stuck=1)
    job = world.run_until(world.order_sample(), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0)
    stray = made_there(world, job, **{f"parsegate_{name}": str(uuid4()) for name in ("job", "document", "attempt")})
    world.ahead += SCAN_INTERVAL
    sweep(world.services)
    world.queue.clear()
    hands.ask = once("POST", f"{PARSE}/{stray.id}/cancel", lambda: search_in_doubt(world.services, job.job_id))
    reconcile(world.services)
    assert [change.subject for change in list_changes(9, what=ChangeKind.ORPHAN_JOB)] == [stray.id]
    assert (records.get_job(job.job_id).state, Drift.select().count()) == (JobState.PARSING, 0)
    assert world.stats()["jobs"]["CANCELLED"] == 1


def test_what_was_made_for_a_document_that_was_parsed_here_is_stopped_and_billed(world: World, hands: Hands) -> None:
    """The provider had answered 429, and made it nevertheless."""

    def deny(each: Exchange) -> None:
        if (each.method, each.path) == ("POST", PARSE):
            each.status, each.said = 429, {"detail": "Too many requests"}

    world.faults(job_stuck=1)
    hands.tell = deny
    job = world.order_sample()
    world.drain()
    assert records.get_job(job.job_id).state == JobState.RESERVED
    world.mode = Mode.MOCK
    assert world.run_until(job).provenance == Provenance.MOCK
    look(world)
    assert [drift.kind for drift in Drift.select()] == ["surplus"]
    assert world.stats()["jobs"]["CANCELLED"] == 1
    assert records.get_job(job.job_id).provenance == Provenance.MOCK


def test_a_job_whose_mark_is_half_of_one_is_nobodys(world: World) -> None:
    (job,) = letters(world, 1)
    stray = made_there(world, job, parsegate_attempt="an attempt", parsegate_job="a job")
    look(world)
    assert [change.subject for change in list_changes(9, what=ChangeKind.ORPHAN_JOB)] == [stray.id]


def test_a_restored_copy_waits_for_the_address_where_it_has_paid(world: World) -> None:
    """The same key at another address may be another account, whose list has nothing of what the copy lacks."""
    (paid,) = letters(world, 1)
    world.run_until(paid)
    restore(world)
    with using(world, world.simulator.base_url):
        world.ahead += timedelta(minutes=5)
        request_scan(world.services)
        world.drain()
        assert read_restored() is not None
    search(world)


# Many who are asked about with one listing


def test_a_second_message_to_compare_the_list_asks_nothing(world: World) -> None:
    world.faults(job_stuck=1)
    letters(world)
    look_at_all(world)
    before = world.stats()["requests"]
    reconcile(world.services)
    assert world.stats()["requests"] == before


def test_without_a_key_nobody_is_listed_and_each_is_told_so(world: World) -> None:
    orders = letters(world)
    world.settle_simulator()
    with using(world, None):
        assert look_at_all(world) == ["reconcile", *["ingest_result"] * BATCH_POLL_THRESHOLD]
        assert states(orders) == {JobState.PARSING}
        assert Attempt.get().base_url in str(records.get_job(orders[0].job_id).message)
    for job in orders:
        assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == BATCH_POLL_THRESHOLD


def test_many_in_doubt_are_held_while_another_address_is_used(world: World) -> None:
    """The list there has none of them, and proves nothing."""
    world.faults(create_answer_lost=1)
    orders = letters(world)
    world.faults(create_answer_lost=0)
    elsewhere = serve(SimulatorSettings(), "127.0.0.1", 0)
    with using(world, elsewhere.base_url):
        for _ in range(5):
            wake_all(world.now())
            look_at_all(world, 60)
        assert states(orders) == {JobState.IN_DOUBT}
    elsewhere.stop()
    for job in orders:
        assert world.run_until(job).state == JobState.COMPLETED
    assert (world.stats()["jobs_created"], Attempt.select().count()) == (BATCH_POLL_THRESHOLD, BATCH_POLL_THRESHOLD)


def test_those_that_the_list_does_not_show_yet_are_asked_for_one_by_one(world: World) -> None:
    world.faults(list_lag=1)
    orders = letters(world)
    world.settle_simulator()
    assert look_at_all(world) == ["reconcile", *["ingest_result"] * BATCH_POLL_THRESHOLD]
    assert states(orders) == {JobState.COMPLETED}


def test_a_row_that_can_not_be_read_holds_up_nobody(world: World, hands: Hands) -> None:
    """It may be another one's, and stay there."""

    def garble(each: Exchange) -> None:
        if (each.method, each.path) == ("GET", PARSE):
            each.said["items"].append({"id": 7})

    orders = letters(world)
    world.settle_simulator()
    hands.tell = garble
    assert look_at_all(world) == ["reconcile", *["ingest_result"] * BATCH_POLL_THRESHOLD]
    assert states(orders) == {JobState.COMPLETED}


@pytest.mark.parametrize(("refusal", "words"), [({}, "API key"), ({"status": 500}, "500")], ids=["is", "may be"])
def test_many_in_doubt_are_held_while_the_list_is_another_projects(
    world: World, hands: Hands, refusal: dict[str, Any], words: str
) -> None:
    """The file that one was for tells whose list it is, if it can be asked for."""
    world.faults(create_500_before=1)
    orders = letters(world)
    world.faults(create_500_before=0)
    if refusal:
        hands.ask = answering("GET", FILES, **refusal)
    with using(world, world.services.settings.base_url, "llx-another-project"):
        for _ in range(5):
            wake_all(world.now())
            look_at_all(world, 60)
    assert states(orders) == {JobState.IN_DOUBT}
    assert all(words in str(records.get_job(job.job_id).message) for job in orders)
    assert world.stats()["jobs_created"] == 0
    hands.ask = nothing
    for job in orders:
        assert world.run_until(job).state == JobState.COMPLETED
    assert Attempt.select().where(Attempt.state == AttemptState.NEVER_MADE).count() == BATCH_POLL_THRESHOLD
