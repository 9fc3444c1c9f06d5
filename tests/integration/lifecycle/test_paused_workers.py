"""A process stands still for minutes between what it read and what it writes; others go on with the job meanwhile."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from types import ModuleType
from typing import NoReturn
from uuid import UUID, uuid4

import pytest

from actors.results.ingest import ingest_result
from actors.results.ingest_003 import ingest_003
from actors.steps.budget_check import check_budget
from actors.steps.parse_locally import parse_locally
from actors.steps.retry import retry_job
from actors.steps.reuse import finish_reuse, reuse_result
from actors.steps.send import start_parse, upload_file
from actors.steps.submit import MAX_FETCH_TRIES, fetch_source
from domain.errors import OddAnswer, SourceUnavailable
from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.results import encode_pages
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import ZERO, Millicredits
from domain.money.budgets import GLOBAL_DAY
from domain.money.settlement import Bill
from domain.wire.messages import STAGED_003, Event003Message, EventMessage
from llamaparse.client import LlamaParseClient
from llamaparse.simulator import RunningSimulator
from models.jobs import attempts, records
from models.jobs.records import StoredFile
from models.money import budgets, ledger_check
from models.tables import Attempt, Document, Job
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.time_zone import noon_zone
from tests.support.world import World, world_of


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    zone = noon_zone()
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path, PARSEGATE_BUDGET_TIMEZONE=zone) as made:
        yield made
        assert ledger_check.find_ledger_inconsistencies() == []


@pytest.fixture
def meanwhile(monkeypatch: pytest.MonkeyPatch) -> Callable[[Callable[[], object]], None]:
    """Let others act at the last moment before this process owns its job."""

    def freeze(others: Callable[[], object]) -> None:
        owning = records.lock_job

        def late(job_id: UUID) -> AbstractContextManager[Job]:
            monkeypatch.setattr(records, "lock_job", owning)
            others()
            return owning(job_id)

        monkeypatch.setattr(records, "lock_job", late)

    return freeze


def read_before(monkeypatch: pytest.MonkeyPatch, module: ModuleType, name: str, row: object) -> None:
    """The next one who reads has done so long ago, and goes on with what was there then."""
    read = getattr(module, name)

    def once(row_id: UUID) -> object:
        monkeypatch.setattr(module, name, read)
        return row

    monkeypatch.setattr(module, name, once)


def order(world: World) -> Job:
    path = world.folder / "letter.pdf"
    path.write_bytes(sample_path(SAMPLES[0]).read_bytes())
    return world.order_file(path)


def reserved(world: World, job: Job) -> tuple[Job, Attempt]:
    """A job that waits for its paid call, or its copy, as a process has read it."""
    while records.get_job(job.job_id).state != JobState.RESERVED:
        world.handle(world.queue.popleft())
    attempt = attempts.active_attempt(job.job_id)
    assert attempt is not None
    return records.get_job(job.job_id), attempt


def admitted_anew(world: World, attempt: Attempt) -> Attempt:
    """The budget had no room any more for what was reserved; then it had, for the next attempt."""
    now = world.now()
    with records.lock_job(attempt.job_id) as job:
        before, after = JobState.RESERVED, JobState.DEFERRED
        assert arrange.step(job.job_id, before, after, who="another", why="no room", now=now, due_at=now)
        assert arrange.never_made(attempt, AttemptState.OPEN, why="not sent", now=now)
        arrange.requeue(job, now=now)
    check_budget(world.services, attempt.job_id)
    following = attempts.active_attempt(attempt.job_id)
    assert following is not None
    assert following.attempt_id != attempt.attempt_id
    return following


def completed_once(world: World, job: Job, paid: int = 1) -> None:
    ended = world.run_until(records.get_job(job.job_id))
    assert ended.state == JobState.COMPLETED
    assert not Attempt.select().where(Attempt.job == job.job_id, Attempt.settled_at.is_null()).exists()
    assert world.stats()["jobs_created"] == paid


def test_who_would_parse_here_leaves_the_next_attempt_alone(
    world: World, meanwhile: Callable[[Callable[[], object]], None]
) -> None:
    job, attempt = reserved(world, order(world))
    meanwhile(lambda: admitted_anew(world, attempt))
    parse_locally(world.services, job, attempt, why="the provider is down")
    assert records.get_job(job.job_id).state == JobState.RESERVED
    completed_once(world, job)


def test_who_would_give_a_copy_leaves_the_next_attempt_alone(
    world: World, meanwhile: Callable[[Callable[[], object]], None]
) -> None:
    completed_once(world, order(world))
    job, attempt = reserved(world, order(world))
    assert attempt.provenance == Provenance.CACHED
    meanwhile(lambda: admitted_anew(world, attempt))
    reuse_result(world.services, job, attempt)
    assert records.get_job(job.job_id).state == JobState.RESERVED
    completed_once(world, job)


def test_what_was_too_dear_and_was_admitted_meanwhile_is_not_failed(
    world: World, meanwhile: Callable[[Callable[[], object]], None]
) -> None:
    job, zone = order(world), world.services.settings.budget_timezone

    def limit(amount: int) -> None:
        budgets.set_budget(GLOBAL_DAY, Millicredits(amount), who="somebody", now=world.now(), zone=zone)

    def raise_it() -> None:
        limit(100_000)
        check_budget(world.services, job.job_id)

    limit(1)
    meanwhile(raise_it)
    check_budget(world.services, job.job_id)
    assert records.get_job(job.job_id).state == JobState.RESERVED
    completed_once(world, job)


def test_who_had_no_room_and_was_admitted_meanwhile_is_not_deferred(
    world: World, meanwhile: Callable[[Callable[[], object]], None]
) -> None:
    zone, price = world.services.settings.budget_timezone, world.run_until(order(world)).estimate
    world.run_until(world.order_sample(tier="fast"))
    assert price is not None

    def limit(amount: int) -> None:
        budgets.set_budget(GLOBAL_DAY, Millicredits(amount), who="somebody", now=world.now(), zone=zone)

    def raise_it() -> None:
        limit(10 * price)
        check_budget(world.services, job.job_id)

    limit(price + 1)
    path = world.folder / "letter.pdf"
    path.write_bytes(sample_path(SAMPLES[0]).read_bytes() + b"%")
    job = world.order_file(path)
    while world.queue[0].actor_name != "check_budget":
        world.handle(world.queue.popleft())
    meanwhile(raise_it)
    check_budget(world.services, job.job_id)
    found = records.get_job(job.job_id)
    assert (found.state, found.message) == (JobState.RESERVED, None)
    completed_once(world, job, paid=3)


def test_a_failure_of_an_earlier_attempt_does_not_fail_the_next_one(
    world: World, meanwhile: Callable[[Callable[[], object]], None]
) -> None:
    """A signed 003 event says that the parse failed, and the provider that it may be sent again."""
    world.faults(job_stuck=1.0)
    job = world.run_until(order(world), JobState.PARSING)
    attempt = attempts.active_attempt(job.job_id)
    assert attempt is not None
    world.faults(job_stuck=0.0)
    meanwhile(
        lambda: retry_job(world.services, job, attempt, AttemptState.FAILED, Bill(ZERO), why="it failed by itself")
    )
    said = {"job_id": job.job_id, "parse_job_id": attempt.provider_job_id, "status": "failed", "error": "TIMEOUT"}
    ingest_003(world.services, Event003Message.model_validate(said))
    assert records.get_job(job.job_id).state == JobState.RESERVED
    completed_once(world, job, paid=2)


def test_who_is_at_the_paid_call_leaves_the_next_attempt_alone(
    world: World, meanwhile: Callable[[Callable[[], object]], None]
) -> None:
    job, attempt = reserved(world, order(world))
    while world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    following: list[Attempt] = []
    meanwhile(lambda: following.append(admitted_anew(world, attempt)))
    start_parse(world.services, job.job_id)
    assert records.get_job(job.job_id).state == JobState.RESERVED
    assert attempts.get_attempt(following[0].attempt_id).state == AttemptState.OPEN
    completed_once(world, job)


def sent(world: World) -> tuple[Job, Attempt]:
    """A job that is parsed at the provider, which takes its time."""
    world.faults(job_stuck=1.0)
    job = world.run_until(order(world), JobState.PARSING)
    world.faults(job_stuck=0.0)
    attempt = attempts.active_attempt(job.job_id)
    assert attempt is not None
    return job, attempt


def sent_again(world: World, job: Job, attempt: Attempt) -> Callable[[], object]:
    """The provider has ended it, and the next attempt is there too."""

    def others() -> None:
        assert world.services.provider is not None
        world.services.provider.cancel_job(str(attempt.provider_job_id))
        retry_job(world.services, job, attempt, AttemptState.CANCELLED, Bill(ZERO), why="cancelled there")
        world.faults(job_stuck=1.0)
        world.run_until(job, JobState.PARSING)
        world.faults(job_stuck=0.0)

    return others


def test_who_gives_up_gives_up_its_own_attempt(
    world: World, meanwhile: Callable[[Callable[[], object]], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    """No result can be had of the first one; the second one is being parsed."""
    job, attempt = sent(world)
    others = sent_again(world, job, attempt)
    later = timedelta(seconds=world.services.settings.stuck_after_seconds + 1)

    def odd(client: LlamaParseClient, provider_job_id: str, expand: Sequence[str] = ()) -> NoReturn:
        monkeypatch.undo()
        meanwhile(others)
        raise OddAnswer("no JSON")

    monkeypatch.setattr(LlamaParseClient, "get_job", odd)
    steady = world.services.clock
    late = replace(world.services, clock=lambda: steady() + later)
    ingest_result(late, EventMessage(job_id=job.job_id))
    assert records.get_job(job.job_id).state == JobState.PARSING


def test_a_result_of_an_earlier_attempt_is_not_the_next_ones(
    world: World, meanwhile: Callable[[Callable[[], object]], None]
) -> None:
    """A signed 003 event brought it."""
    job, attempt = sent(world)
    path = STAGED_003.format(job_id=job.job_id, event_id=uuid4())
    parsed = ParsedDocument((ParsedPage(1, markdown="# Another"),))
    world.services.store.write_bytes(path, encode_pages(parsed, Provenance.REAL, truncated=False))
    said = {"job_id": job.job_id, "parse_job_id": attempt.provider_job_id, "status": "parsed", "result_path": path}
    meanwhile(sent_again(world, job, attempt))
    ingest_003(world.services, Event003Message.model_validate(said))
    assert records.get_job(job.job_id).state == JobState.PARSING


def test_who_finishes_a_copy_leaves_the_next_attempt_alone(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its source was deleted: the document is parsed after all, and its paid result is just being stored."""
    completed_once(world, order(world))
    job, attempt = reserved(world, order(world))
    now = world.now()
    assert attempts.begin_ingest(attempt, JobState.RESERVED, who="another", why="a copy", now=now, due_at=now)
    found = records.get_job(job.job_id)
    Job.update(work_key=None).execute()
    with records.lock_job(job.job_id) as owned:
        before, after = JobState.INGESTING, JobState.DEFERRED
        assert arrange.never_made(attempt, AttemptState.OPEN, why="its source was deleted", now=now)
        assert arrange.step(job.job_id, before, after, who="another", why="parsed after all", now=now, due_at=now)
        arrange.requeue(owned, now=now, reused_from=None)
    world.run_until(found, JobState.PARSING)
    following = attempts.active_attempt(job.job_id)
    assert following is not None
    assert attempts.begin_ingest(following, JobState.PARSING, who="another", why="a result", now=now, due_at=now)
    read_before(monkeypatch, records, "get_job", found)
    read_before(monkeypatch, attempts, "attempt_under_way", attempt)
    finish_reuse(world.services, job.job_id)
    assert records.get_job(job.job_id).state == JobState.INGESTING
    completed_once(world, job, paid=2)


def test_who_uploads_late_leaves_what_was_sent_as_it_is(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    world.faults(job_stuck=1.0)
    job, attempt = reserved(world, order(world))
    world.run_until(job, JobState.PARSING)
    before = attempts.get_attempt(attempt.attempt_id)
    assert before.file_id is not None
    read_before(monkeypatch, records, "find_job", job)
    read_before(monkeypatch, attempts, "attempt_under_way", attempt)
    upload_file(world.services, job.job_id)
    assert attempts.get_attempt(attempt.attempt_id).file_id == before.file_id


def test_a_source_that_another_message_has_fetched_does_not_fail_the_job(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The last try finds no answer."""
    job = records.get_job(order(world).job_id)
    world.queue.clear()
    content = StoredFile(job.document.raw_sha256 or "", job.document.raw_bytes or 0)
    Document.update(raw_sha256=None, raw_bytes=None).execute()
    Job.update(tries=MAX_FETCH_TRIES - 1).execute()

    def away(*source: object, **said: object) -> NoReturn:
        records.record_content(job, content, due_at=world.now())
        raise SourceUnavailable("it does not answer")

    monkeypatch.setattr("actors.steps.submit.read_source", away)
    fetch_source(world.services, job.job_id)
    assert records.get_job(job.job_id).state == JobState.RECEIVED
    completed_once(world, job)


def test_a_result_that_comes_while_the_answer_to_the_paid_call_is_taken_in_is_not_left_for_a_minute(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Who ingests has read the job before that, and its attempt after."""
    job, _ = reserved(world, order(world))
    before = records.get_job(job.job_id)
    before.state = JobState.SUBMITTING
    world.drain()
    world.settle_simulator()
    read_before(monkeypatch, records, "find_job", before)
    world.handle_event(EventMessage(job_id=job.job_id))
    assert records.get_job(job.job_id).state == JobState.COMPLETED
