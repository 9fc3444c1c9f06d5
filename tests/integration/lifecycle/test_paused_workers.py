"""A worker is paused for minutes between reading a job and writing to it, while other workers go on with the job."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import NoReturn
from uuid import uuid4

import pytest

from actors.admission.reservations import plan_job
from actors.recovery.retry import retry_job
from actors.results.parse_locally import parse_locally
from actors.results.reuse import copy_pages
from actors.steps.budget_check import check_budget
from actors.steps.ingest import ingest_result
from actors.steps.ingest_003 import ingest_003
from actors.steps.send import start_parse
from actors.steps.submit import MAX_FETCH_TRIES, fetch_source
from actors.transitions import apply
from domain.errors import InvalidResponse, SourceUnavailable
from domain.job import events
from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import ZERO, Millicredits
from domain.money.budgets import GLOBAL_DAY
from domain.money.settlement import Bill
from domain.result.stored import encode_pages
from domain.wire.messages import STAGED_003, Event003Message, EventMessage
from llamaparse.client import LlamaParseClient
from llamaparse.simulator import RunningSimulator
from models import lifecycle
from models.db.database import database
from models.jobs import attempts, records
from models.jobs import snapshot as snapshots
from models.jobs.records import StoredFile
from models.jobs.snapshot import Snapshot, get_snapshot
from models.money import budgets, ledger_check
from models.tables import Attempt, Document, Job
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.time_zone import noon_zone
from tests.support.world import World, world_of

pytestmark = pytest.mark.both_databases


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    zone = noon_zone()
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path, PARSEGATE_BUDGET_TIMEZONE=zone) as made:
        yield made
        assert ledger_check.find_ledger_inconsistencies() == []


@pytest.fixture
def meanwhile():
    """Let other workers act just before this one next locks a job, or applies an event outside a transaction."""
    with pytest.MonkeyPatch.context() as patch:

        def pause_before(module, name, others):
            original = getattr(module, name)

            def paused(*args, **kwargs):
                if not database.transaction_depth():
                    patch.undo()
                    pending.remove(others)
                    others()
                return original(*args, **kwargs)

            patch.setattr(module, name, paused)

        def pause(others, *, only_lock=False):
            pending.append(others)
            pause_before(snapshots, "transaction", others)
            if not only_lock:
                pause_before(lifecycle, "apply", others)

        pending = []
        yield pause
        assert not pending, "the worker was never paused"


def submit_sample(world: World) -> Job:
    path = world.folder / "letter.pdf"
    path.write_bytes(sample_path(SAMPLES[0]).read_bytes())
    return world.submit_file(path)


def reserved(world: World, job: Job) -> tuple[Job, Attempt]:
    """A job that waits for its paid call, or its copy, as a process has read it."""
    while records.get_job(job.job_id).state != JobState.RESERVED:
        world.handle(world.queue.popleft())
    attempt = attempts.active_attempt(job.job_id)
    assert attempt is not None
    return records.get_job(job.job_id), attempt


def readmit(world: World, attempt: Attempt) -> Attempt:
    """The job gives up its attempt, goes back to the queue, and is admitted with another one."""
    assert apply(world.services, attempt.job_id, events.ReservationMissing(attempt_id=attempt.attempt_id))
    check_budget(world.services, get_snapshot(attempt.job_id))
    following = attempts.active_attempt(attempt.job_id)
    assert following is not None
    assert following.attempt_id != attempt.attempt_id
    return following


def completed_once(world: World, job: Job, paid: int = 1) -> None:
    ended = world.run_until(records.get_job(job.job_id))
    assert ended.state == JobState.COMPLETED
    assert not Attempt.select().where(Attempt.job == job.job_id, Attempt.settled_at.is_null()).exists()
    assert world.stats()["jobs_created"] == paid


def test_a_late_local_parse_leaves_the_next_attempt_alone(world: World, meanwhile) -> None:
    job, attempt = reserved(world, submit_sample(world))
    meanwhile(lambda: readmit(world, attempt))
    parse_locally(world.services, get_snapshot(job.job_id), attempt, why="the provider is down")
    assert records.get_job(job.job_id).state == JobState.RESERVED
    completed_once(world, job)


def test_an_oversized_job_that_was_admitted_meanwhile_is_not_failed(world: World, meanwhile) -> None:
    job, zone = submit_sample(world), world.services.settings.budget_timezone

    def limit(amount: int) -> None:
        budgets.set_budget(GLOBAL_DAY, Millicredits(amount), initiator="somebody", now=world.now(), zone=zone)

    def raise_it() -> None:
        limit(100_000)
        check_budget(world.services, get_snapshot(job.job_id))

    limit(1)
    meanwhile(raise_it)
    check_budget(world.services, get_snapshot(job.job_id))
    assert records.get_job(job.job_id).state == JobState.RESERVED
    completed_once(world, job)


def test_a_refused_job_that_was_admitted_meanwhile_is_not_deferred(world: World, meanwhile) -> None:
    zone, price = world.services.settings.budget_timezone, world.run_until(submit_sample(world)).estimate
    world.run_until(world.submit_sample(tier="fast"))
    assert price is not None

    def limit(amount: int) -> None:
        budgets.set_budget(GLOBAL_DAY, Millicredits(amount), initiator="somebody", now=world.now(), zone=zone)

    def raise_it() -> None:
        limit(10 * price)
        check_budget(world.services, get_snapshot(job.job_id))

    limit(price + 1)
    path = world.folder / "letter.pdf"
    path.write_bytes(sample_path(SAMPLES[0]).read_bytes() + b"%")
    job = world.submit_file(path)
    while world.queue[0].actor_name != "check_budget":
        world.handle(world.queue.popleft())
    meanwhile(raise_it, only_lock=True)
    check_budget(world.services, get_snapshot(job.job_id))
    found = records.get_job(job.job_id)
    assert (found.state, found.message) == (JobState.RESERVED, None)
    completed_once(world, job, paid=3)


def test_a_failure_of_an_earlier_attempt_does_not_fail_the_next_one(world: World, meanwhile) -> None:
    """A signed 003 event says that the parse failed, and the provider that it may be sent again."""
    world.faults(job_stuck=1.0)
    job = world.run_until(submit_sample(world), JobState.PARSING)
    attempt = attempts.active_attempt(job.job_id)
    assert attempt is not None
    world.faults(job_stuck=0.0)
    meanwhile(
        lambda: retry_job(
            world.services,
            get_snapshot(job.job_id),
            attempt,
            AttemptState.FAILED,
            Bill(ZERO),
            why="it failed by itself",
        )
    )
    payload = {"job_id": job.job_id, "parse_job_id": attempt.provider_job_id, "status": "failed", "error": "TIMEOUT"}
    ingest_003(world.services, Event003Message.model_validate(payload))
    assert records.get_job(job.job_id).state == JobState.RESERVED
    completed_once(world, job, paid=2)


def test_a_late_create_call_leaves_the_next_attempt_alone(world: World, meanwhile) -> None:
    job, attempt = reserved(world, submit_sample(world))
    while world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    following: list[Attempt] = []
    meanwhile(lambda: following.append(readmit(world, attempt)))
    start_parse(world.services, get_snapshot(job.job_id))
    assert records.get_job(job.job_id).state == JobState.RESERVED
    assert attempts.get_attempt(following[0].attempt_id).state == AttemptState.OPEN
    completed_once(world, job)


def sent(world: World) -> tuple[Job, Attempt]:
    """A job that is parsed at the provider, which takes its time."""
    world.faults(job_stuck=1.0)
    job = world.run_until(submit_sample(world), JobState.PARSING)
    world.faults(job_stuck=0.0)
    attempt = attempts.active_attempt(job.job_id)
    assert attempt is not None
    return job, attempt


def sent_again(world: World, job: Job, attempt: Attempt) -> Callable[[], object]:
    """The provider has ended it, and the next attempt is there too."""

    def others() -> None:
        assert world.services.provider is not None
        world.services.provider.client.cancel_job(str(attempt.provider_job_id))
        retry_job(
            world.services, get_snapshot(job.job_id), attempt, AttemptState.CANCELLED, Bill(ZERO), why="cancelled there"
        )
        world.faults(job_stuck=1.0)
        world.run_until(job, JobState.PARSING)
        world.faults(job_stuck=0.0)

    return others


def test_giving_up_affects_only_the_attempt_that_was_read(
    world: World, meanwhile, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No result can be had of the first one; the second one is being parsed."""
    job, attempt = sent(world)
    others = sent_again(world, job, attempt)
    later = timedelta(seconds=world.services.settings.stuck_after_seconds + 1)

    def invalid_response(client: LlamaParseClient, provider_job_id: str, expand: Sequence[str] = ()) -> NoReturn:
        monkeypatch.undo()
        meanwhile(others)
        raise InvalidResponse("no JSON")

    monkeypatch.setattr(LlamaParseClient, "get_job", invalid_response)
    steady = world.services.clock
    late = replace(world.services, clock=lambda: steady() + later)
    ingest_result(late, EventMessage(job_id=job.job_id))
    assert records.get_job(job.job_id).state == JobState.PARSING


def test_a_result_of_an_earlier_attempt_is_not_the_next_ones(world: World, meanwhile) -> None:
    """A signed 003 event brought it."""
    job, attempt = sent(world)
    path = STAGED_003.format(job_id=job.job_id, event_id=uuid4())
    parsed = ParsedDocument((ParsedPage(1, markdown="# Another"),))
    world.services.store.write_bytes(path, encode_pages(parsed, Provenance.REAL, truncated=False))
    payload = {"job_id": job.job_id, "parse_job_id": attempt.provider_job_id, "status": "parsed", "result_path": path}
    meanwhile(sent_again(world, job, attempt))
    ingest_003(world.services, Event003Message.model_validate(payload))
    assert records.get_job(job.job_id).state == JobState.PARSING


def test_a_late_copy_leaves_an_admitted_job_alone(world: World) -> None:
    """Another worker found no source, so the document is being parsed after all."""
    first = submit_sample(world)
    completed_once(world, first)
    work_key = records.get_job(first.job_id).work_key
    Job.update(work_key=None).execute()
    job = submit_sample(world)
    old = get_snapshot(job.job_id)
    world.run_until(job, JobState.PARSING)
    Job.update(work_key=work_key).execute()
    old.job.work_key = work_key
    assert copy_pages(world.services, old, plan_job(world.services, old.job)) is None
    assert records.get_job(job.job_id).state == JobState.PARSING
    completed_once(world, job, paid=2)


def test_a_late_upload_does_not_change_a_sent_attempt(world: World) -> None:
    """The worker is paused during its upload."""
    world.faults(job_stuck=1.0)
    job, attempt = reserved(world, submit_sample(world))
    world.run_until(job, JobState.PARSING)
    before = attempts.get_attempt(attempt.attempt_id)
    late = events.Uploaded(
        attempt_id=attempt.attempt_id,
        base_url=before.base_url,
        file_id="dfl-late",
        project_id=None,
        provider_date=world.now(),
    )
    assert not apply(world.services, Snapshot(job, (attempt,)), late)
    assert attempts.get_attempt(attempt.attempt_id).file_id == before.file_id


def test_a_source_that_another_message_has_fetched_does_not_fail_the_job(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The last try finds no answer."""
    job = records.get_job(submit_sample(world).job_id)
    world.queue.clear()
    content = StoredFile(job.document.raw_sha256 or "", job.document.raw_bytes or 0)
    Document.update(raw_sha256=None, raw_bytes=None).execute()
    Job.update(tries=MAX_FETCH_TRIES - 1).execute()

    def unavailable(*source: object, **kwargs: object) -> NoReturn:
        assert apply(world.services, job.job_id, events.FileStored(sha256=content.sha256, size=content.size))
        raise SourceUnavailable("it does not answer")

    monkeypatch.setattr("actors.steps.submit.read_source", unavailable)
    fetch_source(world.services, get_snapshot(job.job_id))
    assert records.get_job(job.job_id).state == JobState.RECEIVED
    completed_once(world, job)


def test_a_result_that_arrives_while_the_create_response_is_recorded_completes_the_job(world: World, meanwhile) -> None:
    """The webhook's worker reads the job as `submitting`, and the sender records the provider job just after that."""
    job = world.run_until(submit_sample(world), JobState.PARSING)
    known = attempts.active_attempt(job.job_id)
    world.settle_simulator()
    Job.update(state=JobState.SUBMITTING).where(Job.job_id == job.job_id).execute()
    arrange.set_attempt(known, state=AttemptState.SUBMITTING, provider_job_id=None, hinted_job_id=known.provider_job_id)
    created = events.Created(
        attempt_id=known.attempt_id,
        provider_job_id=known.provider_job_id,
        project_id=known.project_id,
        is_finished=False,
        poll_at=world.services.after(60),
    )
    meanwhile(lambda: apply(world.services, job.job_id, created))
    world.handle_event(EventMessage(job_id=job.job_id, provider_job_id=known.provider_job_id))
    assert records.get_job(job.job_id).state == JobState.COMPLETED
