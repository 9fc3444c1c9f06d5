"""Submissions that differ after a restore from when they were paid for: uncounted, retried or under another id."""

from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from actors.recovery.dead_letters import fail_dead_submission
from actors.scheduler.loop import sweep
from actors.steps.erase import erase_document
from actors.steps.submit import fetch_source
from domain.errors import RequestConflict
from domain.job.sharing import SEARCH_ABANDONED_FOR
from domain.job.states import JobState, Provenance
from domain.job.submission import Submission
from domain.money.budgets import GLOBAL_DAY
from domain.wire.dead_letters import REASON_HEADER, read_dead_letter
from domain.wire.messages import Message
from llamaparse.simulator import RunningSimulator
from models.jobs import records
from models.jobs.snapshot import get_snapshot
from models.storage.erasures import open_erasure
from models.storage.store import Store
from models.tables import Job
from tests.support.database import KINDS, state_of
from tests.support.money import limit, pdf
from tests.support.provider.proxy import PARSE, Exchange, ProxyHooks, nothing, provider_proxy
from tests.support.restores import (
    Backups,
    restore_backup,
    retry,
    run_reconciliation,
    run_to_completion,
    run_up_to,
    submit,
)
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.world import world_of

SAME = b"The same words."


@pytest.fixture(params=KINDS)
def copies(
    request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator, hooks: ProxyHooks
) -> Iterator[Backups]:
    with (
        provider_proxy(simulator.base_url, hooks.before, hooks.after) as provider_url,
        state_of(request.param, tmp_path) as url,
        world_of(simulator, tmp_path, LLAMA_CLOUD_BASE_URL=provider_url) as world,
    ):
        yield Backups(world, request.param, url)


@pytest.mark.parametrize("is_priced", [True, False])
def test_a_restored_split_job_adopts_its_ranges_and_pays_for_the_rest(copies: Backups, is_priced: bool) -> None:
    world, path = copies.world, copies.world.folder / "seven.pdf"
    path.write_bytes(pdf(7))
    limit(GLOBAL_DAY, 3)
    job = world.submit_file(path, tier="fast", split=True)
    if is_priced:
        run_up_to(world, "upload_file")
    with copies.of_now() as copy:
        for pages in (3, 6):
            while records.get_job(job.job_id).parsed_pages != pages:
                world.ahead += timedelta(minutes=2) if pages == 3 else timedelta(hours=6)
                sweep(world.services)
                world.run_until(job, JobState.DEFERRED)
        restore_backup(world, copy)
        run_reconciliation(world)
        world.ahead += timedelta(days=1)
        limit(GLOBAL_DAY, 100)
        run_to_completion(world)
        ended = records.get_job(job.job_id)
        assert (ended.parsed_pages, ended.truncated, world.stats()["credits_billed"]) == (7, False, 7)


def test_a_job_restored_to_before_its_routing_adopts_its_hard_pages(copies: Backups) -> None:
    world, path = copies.world, copies.world.folder / "mixed.pdf"
    path.write_bytes(mixed_pdf("pTp"))
    job = world.submit_file(path, tier="fast", routing="auto")
    with copies.of_now() as copy:
        world.run_until(job)
        restore_backup(world, copy)
        run_reconciliation(world)
        run_to_completion(world)
        ended = records.get_job(job.job_id)
        assert (ended.parsed_pages, ended.local_pages, world.stats()["jobs_created"]) == (3, 2, 1)


@pytest.mark.parametrize("is_fetched", [True, False])
def test_failed_job_adopted_without_a_page_count_is_counted_and_resent_whole(copies: Backups, is_fetched: bool) -> None:
    world, path = copies.world, copies.world.folder / "ten.pdf"
    path.write_bytes(pdf(10))
    submission = Submission.model_validate({"document_id": uuid4(), "source": path.as_uri()})
    job = (
        world.submit(submission)
        if is_fetched
        else records.accept_submission(submission, initiator="t", now=world.now(), due_at=world.now()).job
    )
    with copies.of_now() as copy:
        world.faults(job_timeout=1)
        world.run_until(world.submit(submission), JobState.PARSING)
        world.settle_simulator()
        world.faults(job_timeout=0)
        restore_backup(world, copy)
        run_reconciliation(world, timedelta(minutes=16))
        assert (records.get_job(job.job_id).state, records.get_job(job.job_id).pages) == (JobState.PARSING, None)
        run_to_completion(world)
        ended = records.get_job(job.job_id)
        assert (ended.state, ended.parsed_pages, world.stats()["jobs_created"]) == (JobState.COMPLETED, 10, 2)


def test_duplicate_of_a_job_adopted_without_a_page_count_reuses_its_result(copies: Backups) -> None:
    world = copies.world
    for _ in range(2):
        submit(world, uuid4(), SAME)
    with copies.of_now() as copy:
        run_to_completion(world)
        restore_backup(world, copy)
        run_reconciliation(world)
        run_to_completion(world)
        assert {job.provenance for job in Job.select()} == {Provenance.REAL, Provenance.CACHED}
        assert world.stats()["jobs_created"] == 1


def test_retry_adopts_the_paid_result_of_a_job_cancelled_before_reconciliation(copies: Backups) -> None:
    world = copies.world
    job = submit(world, uuid4())
    with copies.of_now() as copy:
        run_to_completion(world)
        restore_backup(world, copy)
        world.cancel(job)
        run_reconciliation(world)
        retry(world)
        assert sorted(job.state for job in Job.select()) == [JobState.CANCELLED, JobState.COMPLETED]
        assert world.stats()["jobs_created"] == 1


def test_one_malformed_response_for_a_paid_job_does_not_cause_a_second_payment(
    copies: Backups, hooks: ProxyHooks
) -> None:
    world, document_id = copies.world, uuid4()

    def odd(each: Exchange) -> None:
        if each.method == "GET" and each.path.startswith(f"{PARSE}/"):
            each.response_json, hooks.on_response = {"job": "odd"}, nothing

    with copies.of_now() as copy:
        submit(world, document_id)
        run_to_completion(world)
        restore_backup(world, copy)
        run_reconciliation(world)
        hooks.on_response = odd
        submit(world, document_id)
        run_to_completion(world)
        assert (hooks.on_response, Job.get().state, world.stats()["jobs_created"]) == (nothing, JobState.COMPLETED, 1)


@pytest.mark.parametrize("but", [None, "too old", "another tenant's"])
def test_same_submission_under_another_id_adopts_the_paid_result(copies: Backups, but: str | None) -> None:
    """The LlamaCloud-compatible API gives every submission a new id."""
    world, first = copies.world, uuid4()
    with copies.of_now() as copy:
        submit(world, first, SAME)
        run_to_completion(world)
        restore_backup(world, copy)
        run_reconciliation(world)
        if but == "too old":
            world.ahead += SEARCH_ABANDONED_FOR
        tenant = "another" if but == "another tenant's" else "default"
        job = world.submit_file(world.folder / f"{first}.txt", tenant=tenant)
        run_to_completion(world)
        assert SAME in world.services.store.read(str(records.get_job(job.job_id).parsed_path))
        assert world.stats()["jobs_created"] == (1 if but is None else 2)


@pytest.mark.parametrize("is_adopted", [True, False], ids=["after it was adopted", "before"])
def test_deletion_keeps_a_result_that_a_duplicate_is_waiting_for(copies: Backups, is_adopted: bool) -> None:
    world = copies.world
    first = submit(world, uuid4(), SAME)
    with copies.of_now() as copy:
        run_to_completion(world)
        restore_backup(world, copy)
        world.cancel(first)
        run_reconciliation(world)
        duplicate = submit(world, uuid4(), SAME)
        if is_adopted:
            world.drain()
        open_erasure(first.document_id, initiator="test", why="asked", now=world.now(), instance="test", exchange=False)
        world.drain()
        erase_document(world.services, first.document_id)
        assert world.run_until(duplicate).state == JobState.COMPLETED
        assert world.stats()["jobs_created"] == (1 if is_adopted else 2)


def test_a_source_that_has_changed_since_does_not_get_the_old_text(copies: Backups) -> None:
    world, path = copies.world, copies.world.folder / "letter.txt"
    submission = Submission.model_validate({"document_id": uuid4(), "source": path.as_uri()})
    records.accept_submission(submission, initiator="test", now=world.now(), due_at=world.now())
    with copies.of_now() as copy:
        path.write_text("Old words.")
        world.run_until(world.submit(submission))
        restore_backup(world, copy)
        path.write_text("New words.")
        job = world.submit(submission)
        world.queue.clear()
        run_reconciliation(world)
        assert b"New words." in world.services.store.read(str(world.run_until(job).parsed_path))


def after_the_next_write(monkeypatch: pytest.MonkeyPatch, act: Callable[[], object]) -> None:
    """Call `act` after a source's bytes are staged but before they are recorded."""
    write = Store.write

    def overtaken(store: Store, *arguments: Any, **options: Any) -> records.StoredFile:
        monkeypatch.undo()
        content = write(store, *arguments, **options)
        act()
        return content

    monkeypatch.setattr(Store, "write", overtaken)


@pytest.mark.both_databases
def test_job_adopted_during_its_fetch_discards_the_fetched_bytes(
    copies: Backups, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The result comes from the bytes that were paid for, which may differ from the fetched ones."""
    world, path = copies.world, copies.world.folder / "letter.txt"
    submission = Submission.model_validate({"document_id": uuid4(), "source": path.as_uri()})
    job = records.accept_submission(submission, initiator="test", now=world.now(), due_at=world.now()).job
    with copies.of_now() as copy:
        path.write_text("Old words.")
        world.run_until(world.submit(submission))
        restore_backup(world, copy)
        path.write_text("New words.")
        after_the_next_write(monkeypatch, lambda: run_reconciliation(world))
        fetch_source(world.services, get_snapshot(job.job_id))
        ended, store = world.run_until(job), world.services.store
        assert (ended.document.raw_sha256, world.stats()["jobs_created"]) == (None, 1)
        assert b"New words." not in [file.read_bytes() for file in world.folder.glob("store/**/*") if file.is_file()]
        assert b"Old words." in store.read(str(ended.parsed_path))


@pytest.mark.both_databases
def test_job_cancelled_during_its_fetch_keeps_the_fetched_bytes(
    copies: Backups, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its source may be gone when it is tried again."""
    world, path = copies.world, copies.world.folder / "letter.txt"
    path.write_bytes(SAME)
    submission = Submission.model_validate({"document_id": uuid4(), "source": path.as_uri()})
    job = records.accept_submission(submission, initiator="test", now=world.now(), due_at=world.now()).job
    after_the_next_write(monkeypatch, lambda: world.cancel(job))
    fetch_source(world.services, get_snapshot(job.job_id))
    path.unlink()
    retry(world)
    assert sorted(job.state for job in Job.select()) == [JobState.CANCELLED, JobState.COMPLETED]


def test_conflicting_dead_letter_does_not_take_the_id_of_a_lost_submission(copies: Backups) -> None:
    world, document_id = copies.world, uuid4()
    with copies.of_now() as copy:
        source = submit(world, document_id).document.source
        other = Message("submit_document", {"document_id": str(document_id), "source": source, "tier": "fast"}, "m", 1)
        with pytest.raises(RequestConflict) as refused:
            world.handle(other)
        restore_backup(world, copy)
        reason = {REASON_HEADER: f"{refused.value.reason}: {refused.value}"}
        assert fail_dead_submission(world.services, read_dead_letter("submit", other.encode(), reason))
        assert submit(world, document_id).state == JobState.RECEIVED
