"""After a restore, orders that are not as they were when they were paid for: uncounted, retried, under another id."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from actors.recovery.dead_letters import fail_dead_submission
from actors.steps.erase import erase_document
from actors.steps.submit import fetch_source
from domain.errors import OrderConflict
from domain.job.states import JobState, Provenance
from domain.job.submission import Submission
from domain.wire.dead_letters import REASON_HEADER, read_dead_letter
from domain.wire.messages import Message
from llamaparse.simulator import RunningSimulator
from models.db.database import close_connection
from models.jobs import records
from models.jobs.snapshot import get_snapshot
from models.money import ledger_check
from models.recovery.checkpoint import read_restored
from models.storage.erasures import open_erasure
from models.storage.store import Store
from models.tables import Job
from tests.integration.actors.recovery.test_restore import HOUR, copy_of, go_on, order, put_back, retry
from tests.support.database import KINDS, state_of
from tests.support.money import pdf
from tests.support.orphan_jobs import request_scan
from tests.support.provider.proxy import PARSE, Exchange, Hands, nothing, standing_in
from tests.support.world import World, world_of

SAME = b"The same words."


class Copies:
    """A world whose database can be copied and put back."""

    def __init__(self, world: World, kind: str, url: str) -> None:
        self.world, self._kind, self._url = world, kind, url

    @contextmanager
    def of_now(self) -> Iterator[str]:
        """A copy of the database, and of the store."""
        world = self.world
        world.queue.clear()
        with copy_of(self._kind, self._url, world.folder) as copy:
            (world.folder / "store").mkdir(exist_ok=True)
            shutil.copytree(world.folder / "store", world.folder / "store-copy")
            yield copy
            assert ledger_check.find_ledger_inconsistencies() == []
            close_connection()


@pytest.fixture(params=KINDS)
def copies(
    request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator, hands: Hands
) -> Iterator[Copies]:
    with (
        standing_in(simulator.base_url, hands.before, hands.after) as provider_url,
        state_of(request.param, tmp_path) as url,
        world_of(simulator, tmp_path, LLAMA_CLOUD_BASE_URL=provider_url) as world,
    ):
        yield Copies(world, request.param, url)


def compare(world: World, after: timedelta = HOUR) -> None:
    """The provider's list is compared before anything else is done."""
    world.ahead += after
    request_scan(world.services)
    world.drain()
    assert read_restored() is None
    world.services.flags.invalidate()


@pytest.mark.parametrize("is_fetched", [True, False])
def test_what_is_adopted_uncounted_and_fails_is_counted_and_sent_whole(copies: Copies, is_fetched: bool) -> None:
    world, path = copies.world, copies.world.folder / "ten.pdf"
    path.write_bytes(pdf(10))
    said = Submission.model_validate({"document_id": uuid4(), "source": path.as_uri()})
    job = (
        world.submit(said)
        if is_fetched
        else records.accept_submission(said, who="t", now=world.now(), due_at=world.now()).job
    )
    with copies.of_now() as copy:
        world.faults(job_timeout=1)
        world.run_until(world.submit(said), JobState.PARSING)
        world.settle_simulator()
        world.faults(job_timeout=0)
        put_back(world, copy)
        compare(world, timedelta(minutes=16))
        assert (records.get_job(job.job_id).state, records.get_job(job.job_id).pages) == (JobState.PARSING, None)
        go_on(world)
        ended = records.get_job(job.job_id)
        assert (ended.state, ended.parsed_pages, world.stats()["jobs_created"]) == (JobState.COMPLETED, 10, 2)


def test_the_twin_of_what_is_adopted_uncounted_gets_a_copy(copies: Copies) -> None:
    world = copies.world
    for _ in range(2):
        order(world, uuid4(), SAME)
    with copies.of_now() as copy:
        go_on(world)
        put_back(world, copy)
        compare(world)
        go_on(world)
        assert {job.provenance for job in Job.select()} == {Provenance.REAL, Provenance.CACHED}
        assert world.stats()["jobs_created"] == 1


def test_a_retry_adopts_what_was_paid_for_the_job_that_ended_before_the_comparison(copies: Copies) -> None:
    world = copies.world
    job = order(world, uuid4())
    with copies.of_now() as copy:
        go_on(world)
        put_back(world, copy)
        world.cancel(job)
        compare(world)
        retry(world)
        assert sorted(job.state for job in Job.select()) == [JobState.CANCELLED, JobState.COMPLETED]
        assert world.stats()["jobs_created"] == 1


def test_one_odd_answer_about_what_was_paid_for_does_not_pay_again(copies: Copies, hands: Hands) -> None:
    world, document_id = copies.world, uuid4()

    def odd(each: Exchange) -> None:
        if each.method == "GET" and each.path.startswith(f"{PARSE}/"):
            each.said, hands.tell = {"job": "odd"}, nothing

    with copies.of_now() as copy:
        order(world, document_id)
        go_on(world)
        put_back(world, copy)
        compare(world)
        hands.tell = odd
        order(world, document_id)
        go_on(world)
        assert (hands.tell, Job.get().state, world.stats()["jobs_created"]) == (nothing, JobState.COMPLETED, 1)


@pytest.mark.parametrize("but", [None, "too old", "another tenant's"])
def test_the_same_order_under_another_id_adopts_what_was_paid_for(copies: Copies, but: str | None) -> None:
    """Through LlamaCloud's interface each order has an id of its own."""
    world, first = copies.world, uuid4()
    with copies.of_now() as copy:
        order(world, first, SAME)
        go_on(world)
        put_back(world, copy)
        compare(world)
        if but == "too old":
            world.ahead += timedelta(seconds=world.services.settings.reuse_seconds)
        tenant = "another" if but == "another tenant's" else "default"
        job = world.order_file(world.folder / f"{first}.txt", tenant=tenant)
        go_on(world)
        assert SAME in world.services.store.read(str(records.get_job(job.job_id).parsed_path))
        assert world.stats()["jobs_created"] == (1 if but is None else 2)


@pytest.mark.parametrize("is_adopted", [True, False], ids=["after it was adopted", "before"])
def test_a_deletion_takes_nothing_away_that_a_twin_waits_for(copies: Copies, is_adopted: bool) -> None:
    world = copies.world
    first = order(world, uuid4(), SAME)
    with copies.of_now() as copy:
        go_on(world)
        put_back(world, copy)
        world.cancel(first)
        compare(world)
        twin = order(world, uuid4(), SAME)
        if is_adopted:
            world.drain()
        open_erasure(first.document_id, who="test", why="asked", now=world.now(), instance="test", exchange=False)
        world.drain()
        erase_document(world.services, first.document_id)
        assert world.run_until(twin).state == JobState.COMPLETED
        assert world.stats()["jobs_created"] == (1 if is_adopted else 2)


def test_a_source_that_has_changed_since_does_not_get_the_old_text(copies: Copies) -> None:
    world, path = copies.world, copies.world.folder / "letter.txt"
    said = Submission.model_validate({"document_id": uuid4(), "source": path.as_uri()})
    records.accept_submission(said, who="test", now=world.now(), due_at=world.now())
    with copies.of_now() as copy:
        path.write_text("Old words.")
        world.run_until(world.submit(said))
        put_back(world, copy)
        path.write_text("New words.")
        job = world.submit(said)
        world.queue.clear()
        compare(world)
        assert b"New words." in world.services.store.read(str(world.run_until(job).parsed_path))


def after_the_next_write(monkeypatch: pytest.MonkeyPatch, act: Callable[[], object]) -> None:
    """Somebody else acts when a source's bytes are staged, and not yet on record."""
    write = Store.write

    def overtaken(store: Store, *arguments: Any, **options: Any) -> records.StoredFile:
        monkeypatch.undo()
        content = write(store, *arguments, **options)
        act()
        return content

    monkeypatch.setattr(Store, "write", overtaken)


def test_what_is_adopted_while_it_is_fetched_does_not_keep_other_bytes(
    copies: Copies, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its text is that of the bytes that were paid for, and nobody can tell any more whether these are the same."""
    world, path = copies.world, copies.world.folder / "letter.txt"
    said = Submission.model_validate({"document_id": uuid4(), "source": path.as_uri()})
    job = records.accept_submission(said, who="test", now=world.now(), due_at=world.now()).job
    with copies.of_now() as copy:
        path.write_text("Old words.")
        world.run_until(world.submit(said))
        put_back(world, copy)
        path.write_text("New words.")
        after_the_next_write(monkeypatch, lambda: compare(world))
        fetch_source(world.services, get_snapshot(job.job_id))
        ended, store = world.run_until(job), world.services.store
        assert (ended.document.raw_sha256, world.stats()["jobs_created"]) == (None, 1)
        assert b"New words." not in [file.read_bytes() for file in world.folder.glob("store/**/*") if file.is_file()]
        assert b"Old words." in store.read(str(ended.parsed_path))


def test_what_is_only_cancelled_while_it_is_fetched_keeps_its_bytes(
    copies: Copies, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its source may be gone when it is tried again."""
    world, path = copies.world, copies.world.folder / "letter.txt"
    path.write_bytes(SAME)
    said = Submission.model_validate({"document_id": uuid4(), "source": path.as_uri()})
    job = records.accept_submission(said, who="test", now=world.now(), due_at=world.now()).job
    after_the_next_write(monkeypatch, lambda: world.cancel(job))
    fetch_source(world.services, get_snapshot(job.job_id))
    path.unlink()
    retry(world)
    assert sorted(job.state for job in Job.select()) == [JobState.CANCELLED, JobState.COMPLETED]


def test_a_dead_letter_that_was_in_conflict_does_not_take_the_id_of_a_lost_order(copies: Copies) -> None:
    world, document_id = copies.world, uuid4()
    with copies.of_now() as copy:
        source = order(world, document_id).document.source
        other = Message("submit_document", {"document_id": str(document_id), "source": source, "tier": "fast"}, "m", 1)
        with pytest.raises(OrderConflict) as refused:
            world.handle(other)
        put_back(world, copy)
        reason = {REASON_HEADER: f"{refused.value.reason}: {refused.value}"}
        assert not fail_dead_submission(world.services, read_dead_letter("submit", other.encode(), reason))
        assert order(world, document_id).state == JobState.RECEIVED
