"""Job lifecycle on both databases against the simulator: no job is lost or paid for twice."""

import socket
import time
from collections.abc import Iterator
from datetime import timedelta
from io import BytesIO
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest

from actors.context import LEASE
from actors.scheduler.loop import sweep
from actors.startup import check_storage
from actors.steps.send import start_parse, upload_file
from domain.errors import InvalidResponse, RequestConflict
from domain.job.states import AttemptState, JobState, Provenance
from domain.settings import Mode
from domain.wire.messages import EventMessage
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import ParseRequest
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.admin import rejected_webhooks
from models.jobs import attempts, records
from models.jobs.cancel import cancel_job
from models.jobs.redo import create_retry
from models.jobs.snapshot import get_snapshot
from models.tables import Attempt, Delivery, Job, Result
from parsegate.demo.documents import SAMPLES, Sample, sample_path
from tests.support import arrange
from tests.support.database import KINDS, make_submission, state_of
from tests.support.system.raw_server import RawServer
from tests.support.world import World, world_of

BODY_SHA256 = "0f" * 32
ONE_PAGE = next(sample for sample in SAMPLES if sample.pages == 1 and sample.expected_state == "completed")


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as built:
        yield built


def copy_sample(world: World, sample: Sample = ONE_PAGE) -> Path:
    """A copy of a sample where a `file://` source may lie."""
    path = world.folder / sample.filename
    path.write_bytes(sample_path(sample).read_bytes())
    return path


def markdown_of(world: World, job: Job) -> str:
    assert job.parsed_path is not None
    return world.services.store.read(job.parsed_path).decode()


@pytest.mark.slow
@pytest.mark.parametrize("sample", SAMPLES, ids=lambda sample: sample.filename)
def test_each_sample_ends_as_it_should(world: World, sample: Sample) -> None:
    job = world.run_until(world.submit_file(copy_sample(world, sample), tier=sample.tier))
    assert (job.state, job.reason) == (sample.expected_state, sample.expected_reason)
    if job.state == JobState.COMPLETED:
        assert sample.snippet in markdown_of(world, job) or sample.snippet in str(
            world.services.store.read((job.parsed_path or "").replace(".md", ".json"))
        )
        assert job.provenance == Provenance.REAL
        assert job.cost == round(world.stats()["credits_by_job"][str(job.job_id)] * 1000)
        assert Result.get_by_id(job.job_id).markdown_sha256 == job.parsed_sha256
    assert world.stats()["by_parsegate_job"][str(job.job_id)] == 1
    types = {delivery.event_type for delivery in Delivery.select().where(Delivery.job == job.job_id)}
    assert types == {"document.parsed" if job.state == JobState.COMPLETED else "document.failed"}


def test_repeated_and_stale_messages_change_nothing(world: World) -> None:
    submission = make_submission(source=copy_sample(world).as_uri())
    job = world.run_until(world.submit(submission))
    steps = [(step.before, step.after) for step in records.history(job.job_id)]
    for actor in ("fetch_source", "check_budget", "upload_file", "start_parse", "search_in_doubt", "ingest_result"):
        world.services.enqueue(actor, job_id=job.job_id)
    world.submit(submission)
    world.drain()
    assert [(step.before, step.after) for step in records.history(job.job_id)] == steps
    assert world.stats()["jobs_created"] == 1
    with pytest.raises(RequestConflict):
        world.submit(submission.model_copy(update={"tier": "fast"}))


def test_scheduler_recovers_lost_messages(world: World) -> None:
    """Every message an actor sends is lost, so the scheduler drives each step."""
    job, enqueued = world.submit_file(copy_sample(world)), list[str]()
    for _ in range(4):
        world.queue.clear()
        world.settle_simulator()
        world.ahead += LEASE + timedelta(seconds=1)
        sweep(world.services)
        for message in list(world.queue):
            enqueued.append(message.actor_name)
            world.handle(message)
    assert enqueued == ["check_budget", "upload_file", "start_parse", "ingest_result"]
    assert records.get_job(job.job_id).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


@pytest.mark.parametrize(
    "fault", ["create_answer_lost", "create_500_after", "create_answer_late", "create_504_late_job"]
)
def test_a_job_whose_answer_was_lost_is_found_and_paid_once(world: World, fault: str) -> None:
    world.faults(**{fault: 1.0})
    job = world.submit_file(copy_sample(world))
    doubtful = world.run_until(job, JobState.IN_DOUBT)
    world.faults(**{fault: 0.0})
    assert doubtful.message
    until_made(world)
    ended = world.run_until(doubtful)
    assert ended.state == JobState.COMPLETED
    assert world.stats()["by_parsegate_job"] == {str(job.job_id): 1}
    assert ended.cost == round(world.stats()["credits_billed"] * 1000)


def until_made(world: World) -> None:
    """The simulator makes a late job in real time."""
    while not world.stats()["jobs_created"]:
        pass


def test_storage_check_can_be_repeated(world: World) -> None:
    """The check writes, because a full database still answers reads."""
    check_storage(world.services)
    check_storage(world.services)


def test_in_doubt_job_is_resent_only_after_successful_listing(world: World) -> None:
    world.faults(create_500_before=1.0)
    job = world.submit_file(copy_sample(world))
    doubtful = world.run_until(job, JobState.IN_DOUBT)
    world.faults(create_500_before=0.0, html_error=1.0)
    for _ in range(5):
        world.ahead += timedelta(minutes=5)
        world.services.enqueue("search_in_doubt", job_id=job.job_id)
        world.drain()
    assert records.get_job(job.job_id).state == JobState.IN_DOUBT
    assert "list" in (records.get_job(job.job_id).message or "")
    world.faults(html_error=0.0)
    ended = world.run_until(doubtful)
    assert ended.state == JobState.COMPLETED
    attempts = Attempt.select().where(Attempt.job == job.job_id).order_by(Attempt.number)
    assert [attempt.state for attempt in attempts] == [AttemptState.NEVER_MADE, AttemptState.COMPLETED]
    assert world.stats()["jobs_created"] == 1


def test_empty_listing_within_doubt_period_does_not_resolve_doubt(world: World) -> None:
    world.faults(create_500_before=1.0)
    job = world.run_until(world.submit_file(copy_sample(world)), JobState.IN_DOUBT)
    world.faults(create_500_before=0.0)
    world.services.enqueue("search_in_doubt", job_id=job.job_id)
    world.drain()
    assert records.get_job(job.job_id).state == JobState.IN_DOUBT


@pytest.mark.slow
def test_a_job_that_is_made_five_seconds_after_its_504_is_paid_once(tmp_path: Path) -> None:
    slow = serve(SimulatorSettings(latency_s=0.01, late_create_s=5))
    try:
        # The tests' usual time in doubt is five seconds too, and would race with the late job.
        with state_of("sqlite", tmp_path), world_of(slow, tmp_path, PARSEGATE_DOUBT_SECONDS="60") as world:
            world.faults(create_504_late_job=1.0)
            job = world.run_until(world.submit_file(copy_sample(world)), JobState.IN_DOUBT)
            world.faults(create_504_late_job=0.0)
            while not world.stats()["jobs_created"]:
                world.services.enqueue("search_in_doubt", job_id=job.job_id)
                world.drain()
            assert world.run_until(job).state == JobState.COMPLETED
            assert [attempt.number for attempt in Attempt.select()] == [1]
            assert world.stats()["jobs_created"] == 1
    finally:
        slow.stop()


def test_retry_reuses_result_of_cancelled_job(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """The provider completed and billed the job before it was cancelled, but the result was never ingested."""
    job = world.run_until(world.submit_file(copy_sample(world)), JobState.PARSING)
    world.wait_for_provider_completion()
    cancel_job(job.job_id, initiator="me", now=world.now(), instance="test", exchange=False)
    while attempts.active_attempt(job.job_id) is not None:
        world.ahead += timedelta(seconds=1)
        sweep(world.services)
        world.drain()
    get_job, errors = LlamaParseClient.get_job, iter([InvalidResponse("a proxy's page")])

    def fail_once(client: LlamaParseClient, *args: Any, **more: Any) -> Any:
        for error in errors:
            raise error
        return get_job(client, *args, **more)

    monkeypatch.setattr(LlamaParseClient, "get_job", fail_once)
    now = world.now()
    again = world.run_until(create_retry(records.get_job(job.job_id), initiator="me", token=None, now=now, due_at=now))
    assert (again.state, again.provenance, again.cost) == (JobState.COMPLETED, Provenance.CACHED, 0)
    assert ONE_PAGE.snippet in markdown_of(world, again)
    assert world.stats()["jobs_created"] == 1


@pytest.mark.parametrize("count", [1, 5], ids=["alone", "in a shared listing"])
def test_one_listing_that_misses_a_job_proves_nothing(
    world: World, monkeypatch: pytest.MonkeyPatch, count: int
) -> None:
    """With offset pagination, deleting another job between two pages can hide this one."""
    provider_jobs, listings = world.simulator.simulator.jobs, list[int]()
    listed = provider_jobs.list_for_project

    def miss_them_once(project_id: str) -> Any:
        listings.append(1)
        return listed(project_id) if len(listings) > 1 else []

    world.faults(create_answer_lost=1.0)
    submitted = [world.submit_file(copy_sample(world, sample)) for sample in SAMPLES[:count]]
    monkeypatch.setattr(provider_jobs, "list_for_project", lambda project_id: [])
    doubtful = [world.run_until(job, JobState.IN_DOUBT) for job in submitted]
    world.faults(create_answer_lost=0.0)
    monkeypatch.setattr(provider_jobs, "list_for_project", miss_them_once)
    world.ahead += timedelta(minutes=10)
    sweep(world.services)
    world.drain()
    assert len(listings) == 2
    for job in doubtful:
        world.run_until(job)
    assert world.stats()["jobs_created"] == count


def test_doubt_period_starts_when_response_is_lost(world: World) -> None:
    """The provider was at work until then, and may make the job so much later."""
    world.faults(create_500_before=1.0)
    job = world.run_until(world.submit_file(copy_sample(world)), JobState.IN_DOUBT)
    world.faults(create_500_before=0.0)
    attempt = Attempt.get()
    assert attempt.submitted_at is not None
    arrange.set_attempt(attempt, submitted_at=attempt.submitted_at - timedelta(seconds=80))
    lost_at = attempts.in_doubt_since(attempt)
    for seconds, in_doubt in ((-30, True), (0, False)):
        world.ahead += lost_at + timedelta(seconds=world.services.settings.doubt_seconds + seconds) - world.now()
        world.services.enqueue("search_in_doubt", job_id=job.job_id)
        world.drain()
        assert (records.get_job(job.job_id).state == JobState.IN_DOUBT) == in_doubt


def test_an_event_does_not_bind_the_job_of_another_program(world: World) -> None:
    """That job has no metadata, so nothing in it contradicts the attempt."""
    client = world.services.provider.client
    foreign = client.upload_and_create(BytesIO(b"Another document"), "other.txt", ParseRequest(tier="fast"))
    world.faults(create_answer_lost=1.0)
    job = world.run_until(world.submit_file(copy_sample(world)), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0.0)
    ingest(world, job.job_id, foreign.job.id)
    assert (records.get_job(job.job_id).state, Attempt.get().provider_job_id) == (JobState.IN_DOUBT, None)
    assert rejected_webhooks.count_rejections() == {"not_this_attempts_job": 1}


def test_an_event_that_comes_before_the_answer_binds_only_its_own_attempt(world: World) -> None:
    other = world.run_until(world.submit_file(copy_sample(world)))
    foreign = Attempt.get(Attempt.job == other.job_id).provider_job_id
    world.faults(create_answer_lost=1.0)
    job = world.run_until(world.submit_file(copy_sample(world), options={"disable_cache": True}), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0.0)
    assert foreign is not None
    due_at = records.get_job(job.job_id).due_at
    ingest(world, job.job_id, foreign)
    ingest(world, job.job_id, "pjb-nobody")
    assert (records.get_job(job.job_id).state, records.get_job(job.job_id).due_at) == (JobState.IN_DOUBT, due_at)
    assert rejected_webhooks.count_rejections() == {"not_this_attempts_job": 1}
    provider = world.services.provider
    assert provider is not None
    own = next(
        made.id
        for made in provider.client.iterate_jobs()
        if (made.user_metadata or {}).get("parsegate_job") == str(job.job_id)
    )
    ingest(world, job.job_id, own)
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 2
    ingest(world, job.job_id, own)
    ingest(world, job.job_id, foreign)
    ingest(world, UUID(int=7), own)
    assert rejected_webhooks.count_rejections() == {"no_such_parse": 1, "not_this_attempts_job": 1, "unknown_job": 1}
    assert {row.body_sha256 for row in rejected_webhooks.latest_rejections(10)} == {BODY_SHA256}
    rejection = rejected_webhooks.latest_rejections(1)[0]
    assert (rejection.route, rejection.job_id, rejection.payload["provider_job_id"]) == (
        *("/webhooks/llamaparse/{job_id}", str(UUID(int=7)), own),
    )


@pytest.mark.parametrize("provenance", [Provenance.REAL, Provenance.STAND_IN])
def test_event_for_unsent_attempt_is_logged_and_changes_nothing(world: World, provenance: Provenance) -> None:
    world.mode = Mode.LOCAL if provenance is Provenance.STAND_IN else Mode.REAL
    job = world.submit_file(copy_sample(world))
    while (attempt := attempts.active_attempt(job.job_id)) is None:
        world.handle(world.queue.popleft())
    assert (attempt.provenance, attempt.state) == (provenance, AttemptState.OPEN)
    ingest(world, job.job_id, "pjb-nobody")
    (kept,) = rejected_webhooks.latest_rejections(10)
    assert (kept.reason, kept.job_id, kept.payload["provider_job_id"]) == (
        "no_such_parse",
        str(job.job_id),
        "pjb-nobody",
    )
    ended = world.run_until(job)
    assert (ended.state, ended.provenance) == (JobState.COMPLETED, provenance)


def ingest(world: World, job_id: UUID, provider_job_id: str) -> None:
    fields = {"event_type": "parse.success", "provider_job_id": provider_job_id, "body_sha256": BODY_SHA256}
    world.handle_event(EventMessage.model_validate({"job_id": job_id, **fields}))


@pytest.mark.parametrize("fault", ["too_many_requests", "upload_500", "html_error", "unauthorized"])
def test_transient_provider_error_delays_job_without_failing_it(world: World, fault: str) -> None:
    job = world.submit_file(copy_sample(world))
    world.faults(**{fault: 1.0})
    world.drain()
    waiting = records.get_job(job.job_id)
    assert waiting.state in {JobState.RESERVED, JobState.IN_DOUBT}
    assert waiting.message
    world.faults(**{fault: 0.0})
    ended = world.run_until(job)
    assert ended.state == JobState.COMPLETED
    assert ended.message is None
    assert world.stats()["jobs_created"] == 1


@pytest.mark.parametrize("step", [upload_file, start_parse])
def test_429_uses_no_retry(world: World, step) -> None:
    job = world.submit_file(copy_sample(world))
    world.handle_until(step.__name__)
    world.faults(too_many_requests=1.0)
    step(world.services, get_snapshot(job.job_id))
    snapshot = get_snapshot(job.job_id)
    assert world.stats()["answers_429"] == 1
    assert (snapshot.job.tries, [attempt.tries for attempt in snapshot.attempts]) == (0, [0])


@pytest.mark.parametrize("fault", ["too_many_requests", "unauthorized"])
def test_rejected_create_call_is_not_in_doubt(world: World, fault: str) -> None:
    job = world.submit_file(copy_sample(world))
    world.handle_until("start_parse")
    world.faults(**{fault: 1.0})
    start_parse(world.services, get_snapshot(job.job_id))
    steps = [step.after for step in records.history(job.job_id) if step.attempt_id is None]
    assert steps[-2:] == [JobState.SUBMITTING, JobState.RESERVED]
    world.faults(**{fault: 0.0})
    assert (world.run_until(job).state, world.stats()["jobs_created"]) == (JobState.COMPLETED, 1)


def test_late_reported_cost_is_settled_when_it_arrives(request: pytest.FixtureRequest, tmp_path: Path) -> None:
    settings = SimulatorSettings(latency_s=0.01, usage_delay_s=3600, parse_limit="500/1", upload_limit="500/1")
    later = [0.0]
    simulator = serve(settings, "127.0.0.1", 0, clock=lambda: time.monotonic() + later[0])
    request.addfinalizer(simulator.stop)
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path) as world:
        job = world.run_until(world.submit_file(copy_sample(world), tier="agentic"))
        assert (job.state, job.cost, Attempt.get().settled_at) == (JobState.COMPLETED, 0, None)
        later[0] += 3600
        while Attempt.get().settled_at is None:
            world.ahead += timedelta(seconds=30)
            sweep(world.services)
            world.drain()
        assert (Attempt.get().billed, records.get_job(job.job_id).cost) == (10_000, 10_000)


def test_a_timeout_of_the_provider_is_tried_once_more(world: World) -> None:
    world.faults(job_timeout=1.0)
    job = world.run_until(world.submit_file(copy_sample(world)))
    assert (job.state, job.reason) == (JobState.FAILED, "TIMEOUT")
    assert world.stats()["jobs_created"] == 2


def test_in_mock_mode_nothing_is_sent(world: World) -> None:
    world.mode = Mode.LOCAL
    job = world.run_until(world.submit_file(copy_sample(world)))
    assert (job.state, job.provenance, job.cost) == (JobState.COMPLETED, Provenance.STAND_IN, 0)
    assert ONE_PAGE.snippet in markdown_of(world, job)
    assert world.stats()["requests"] == 0


def test_an_attempt_in_doubt_never_falls_back(world: World) -> None:
    world.mode = Mode.HYBRID
    world.faults(create_answer_lost=1.0)
    job = world.run_until(world.submit_file(copy_sample(world)), JobState.IN_DOUBT)
    world.mode = Mode.LOCAL
    world.faults(create_answer_lost=0.0)
    ended = world.run_until(job)
    assert (ended.state, ended.provenance) == (JobState.COMPLETED, Provenance.REAL)


def test_only_the_pages_asked_for_are_parsed_and_paid(world: World) -> None:
    long = max(SAMPLES, key=lambda sample: sample.pages)
    job = world.run_until(
        world.submit_file(copy_sample(world, long), tier="fast", options={"page_ranges": {"target_pages": "2,5-7"}})
    )
    assert (job.state, job.pages, job.cost) == (JobState.COMPLETED, 4, 4000)
    assert Result.get_by_id(job.job_id).pages == 4


@pytest.mark.parametrize(
    ("name", "reason", "words"),
    [
        ("missing.pdf", "source_missing", "missing.pdf"),
        ("empty.pdf", "file_empty", "empty"),
        ("folder", "source_is_folder", "folder"),
        ("../outside.pdf", "source_refused", "PARSEGATE_SOURCE_ROOTS"),
        ("link.pdf", "source_refused", "PARSEGATE_SOURCE_ROOTS"),
        ("large.pdf", "file_too_large", "PARSEGATE_MAX_FILE_MB"),
    ],
)
def test_unreadable_source_fails_with_reason(
    tmp_path: Path, simulator: RunningSimulator, name: str, reason: str, words: str
) -> None:
    inside = tmp_path / "inside"
    (inside / "folder").mkdir(parents=True)
    (inside / "empty.pdf").touch()
    (tmp_path / "outside.pdf").write_bytes(b"%PDF-1.4 secret")
    (inside / "link.pdf").symlink_to(tmp_path / "outside.pdf")
    with (inside / "large.pdf").open("wb") as large:
        large.truncate(1_000_001)
    with state_of("sqlite", tmp_path), world_of(simulator, inside, PARSEGATE_MAX_FILE_MB="1") as world:
        job = world.run_until(world.submit(make_submission(source=f"{inside.as_uri()}/{name}")))
        assert (job.state, job.reason) == (JobState.FAILED, reason)
        assert words in (job.message or "")
        assert not list(inside.glob("store/**/*.part"))


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        ("ftp://127.0.0.1:{port}/a.pdf", "source_refused"),
        ("a.pdf", "source_refused"),
        ("http://127.0.0.1:{port}/a.pdf", "order_refused"),
        ("http://localhost:{port}/a.pdf", "order_refused"),
        ("http://[::ffff:127.0.0.1]:{port}/a.pdf", "order_refused"),
        ("file://remote/a.pdf", "source_refused"),
    ],
)
def test_sources_that_are_not_allowed_are_refused(
    tmp_path: Path, simulator: RunningSimulator, decoy: RawServer, source: str, reason: str
) -> None:
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path) as world:
        job = world.run_until(world.submit(make_submission(source=source.format(port=decoy.port))))
        assert (job.state, job.reason) == (JobState.FAILED, reason)


def test_a_source_that_does_not_answer_is_asked_again_and_then_fails(
    tmp_path: Path, simulator: RunningSimulator
) -> None:
    with (
        socket.socket() as not_listening,
        state_of("sqlite", tmp_path),
        world_of(simulator, tmp_path, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as world,
    ):
        not_listening.bind(("127.0.0.1", 0))
        job = world.submit(make_submission(source=f"http://127.0.0.1:{not_listening.getsockname()[1]}/a.pdf"))
        waiting = records.get_job(job.job_id)
        assert waiting.state == JobState.RECEIVED
        assert (waiting.tries, "127.0.0.1" in waiting.message) == (1, True)
        ended = world.run_until(job)
        assert (ended.state, ended.reason) == (JobState.FAILED, "source_unavailable")


def test_unpriceable_submission_fails_with_reason(tmp_path: Path, simulator: RunningSimulator) -> None:
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path) as world:
        job = world.run_until(world.submit_file(copy_sample(world), tier="premium"))
        assert (job.state, job.reason) == (JobState.FAILED, "order_refused")
        assert "tier" in (job.message or "")
        assert world.stats()["requests"] == 0
