"""Rate limiting when a message makes several calls, waits repeatedly or hits a local error."""

from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import replace
from datetime import timedelta
from io import BytesIO
from typing import Any
from uuid import uuid4

import dramatiq
import pytest

from actors.permits import MAX_SHORT_WAITS, NoPermit, current_permits, take_permit
from actors.recovery.in_doubt import MAX_CREATE_CALL_S
from domain.errors import StoreUnavailable
from domain.job.states import AttemptState, JobState
from domain.ratelimit.policy import CallOutcome, EndpointGroup
from domain.settings import parse_rates
from models.jobs import records
from models.ratelimit.limiter import RateLimiter, Scheduled
from models.ratelimit.waiters import RATE_LIMITED
from models.service_tables import Permit, RateLimitState
from models.tables import Attempt, Job
from tests.support.worker import Worker, working
from tests.support.world import World


def permits(group: EndpointGroup) -> Sequence[Permit]:
    return list(Permit.select().where(Permit.group == group).order_by(Permit.permit_id))


def permit_was_requested() -> bool:
    """Unused permits are deleted, so check the group's last request time."""
    return bool(RateLimitState.select().where(RateLimitState.seen_at.is_null(False)).exists())


def in_doubt(world: World) -> Job:
    world.faults(create_answer_lost=1)
    job = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0)
    return job


def set_rate_limits(world: World, **rates: str) -> None:
    """Apply these rate limits to all later calls."""
    limits = world.services.limiter.limits
    groups = {**limits.groups, **{EndpointGroup(name): parse_rates(rate) for name, rate in rates.items()}}
    world.services = replace(world.services, limiter=RateLimiter(replace(limits, groups=groups), world.now))


@pytest.mark.parametrize(("pace", "is_made"), [("1/3", True), ("1/30", False)])
def test_second_call_of_a_message_waits_only_briefly_for_its_permit(world: World, pace: str, is_made: bool) -> None:
    """A long wait would block a thread that other messages could use."""
    job, waits, went_on = in_doubt(world), list[float](), list[Worker]()
    file_id = Attempt.get().file_id
    set_rate_limits(world, read=pace)

    def pass_time(seconds: float) -> None:
        waits.append(seconds)
        world.ahead += timedelta(seconds=seconds)

    def ask_twice(worker: Worker, kwargs: Any) -> None:
        current_permits.get().sleep = pass_time
        worker.services.provider.get_upload(file_id)
        with nullcontext() if is_made else pytest.raises(NoPermit, match=EndpointGroup.READ):
            worker.services.provider.get_upload(file_id)
        went_on.append(worker)

    with working(world, ask_twice) as worker:
        worker.handle("search_in_doubt", job.job_id)
    made = [permit for permit in permits(EndpointGroup.READ) if permit.used_at is not None]
    assert (went_on, len(made), sum(waits) > 0) == ([worker], 2 if is_made else 1, is_made)


def test_local_read_errors_do_not_open_the_breaker(world: World) -> None:
    class UnreadableFile(BytesIO):
        def read(self, *kwargs: Any) -> bytes:
            raise OSError("input/output error")

    def upload(worker: Worker, kwargs: Any) -> None:
        assert worker.services.provider is not None
        take_permit(uuid4())
        with pytest.raises(StoreUnavailable):
            worker.services.provider.upload(UnreadableFile(b"%PDF-1.4"), "a.pdf", uuid4())

    job = world.submit_sample()
    while not Attempt.select().exists():
        world.handle(world.queue.popleft())
    with working(world, upload) as worker:
        for _ in range(10):
            world.ahead += timedelta(minutes=2)
            worker.handle("upload_file", job.job_id)
    assert [permit.outcome for permit in permits(EndpointGroup.UPLOAD)] == ["lost"] * 10, "no breaker has opened"


def test_unrecorded_call_end_is_recorded_when_the_message_finishes(world: World) -> None:
    class FlakyLimiter(RateLimiter):
        """Simulates a database outage when the first call ends."""

        ends = 0

        def finish(self, permit_id: int, outcome: CallOutcome = CallOutcome.OK, **kwargs: Any) -> None:
            self.ends += 1
            if self.ends == 1:
                raise StoreUnavailable("the database is away")
            super().finish(permit_id, outcome, **kwargs)

    def ask(worker: Worker, kwargs: Any) -> None:
        assert worker.services.provider is not None
        worker.services.provider.get_upload(Attempt.get().file_id)
        ends.extend(permit.done_at for permit in permits(EndpointGroup.READ))

    job, ends = in_doubt(world), list[object]()
    with working(world, ask) as worker:
        worker.services = replace(worker.services, limiter=FlakyLimiter(world.services.limiter.limits, world.now))
        worker.handle("search_in_doubt", job.job_id)
    assert ends == [None]
    assert [permit.done_at is None for permit in permits(EndpointGroup.READ)] == [False]


def test_repeated_short_waits_do_not_keep_the_thread(world: World) -> None:
    class AlwaysWaitingLimiter(RateLimiter):
        def acquire(self, *args: Any, patience_s: float, **kwargs: Any) -> Scheduled:
            patience.append(patience_s)
            return Scheduled(world.now() + timedelta(milliseconds=1), "others are faster")

    job, patience = in_doubt(world), list[float]()
    with working(world) as worker:
        worker.services = replace(
            worker.services, limiter=AlwaysWaitingLimiter(world.services.limiter.limits, world.now)
        )
        worker.handle("search_in_doubt", job.job_id)
    assert (len(worker.slept), records.get_job(job.job_id).state) == (MAX_SHORT_WAITS, JobState.IN_DOUBT)
    assert patience[-1] == 0, "the last request reschedules the job"


def test_a_new_actor_is_limited_by_its_option_alone(world: World) -> None:
    def ask(job_id: str) -> None:
        answered.append(worker.services.provider.get_upload(Attempt.get().file_id))

    job, answered = in_doubt(world), list[object]()
    set_rate_limits(world, read="1/60")
    with working(world) as worker:
        queue = next(iter(worker.broker.queues))
        actor = dramatiq.actor(ask, broker=worker.broker, queue_name=queue, rate_limit="read")
        for job_id in (uuid4(), job.job_id):
            actor.send(job_id=str(job_id))
            worker.broker.join(queue, timeout=20_000)
            worker.idle(queue)
    assert len(answered) == 1
    assert records.get_job(job.job_id).message_code == RATE_LIMITED


def test_redelivered_message_takes_no_permit_if_its_call_was_made(world: World) -> None:
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    with working(world) as worker:
        for actor in ("upload_file", "start_parse", "search_in_doubt"):
            worker.handle(actor, job.job_id)
    assert not permit_was_requested()
    assert world.stats()["jobs_created"] == 1


def test_submitting_job_is_searched_for_only_after_the_create_deadline(world: World) -> None:
    job = in_doubt(world)
    Attempt.update(state=AttemptState.SUBMITTING, submitted_at=world.now()).execute()
    Job.update(state=JobState.SUBMITTING).execute()
    with working(world) as worker:
        worker.handle("search_in_doubt", job.job_id)
        assert not permit_was_requested()
        world.ahead += timedelta(seconds=MAX_CREATE_CALL_S)
        worker.handle("search_in_doubt", job.job_id)
        assert permit_was_requested()
    assert records.get_job(job.job_id).state == JobState.PARSING


def test_lost_result_is_refetched_at_most_once_in_ten_minutes(world: World) -> None:
    """The result may be gone permanently, and all jobs share the rate limit."""
    job, calls = world.run_until(world.submit_sample()), []
    with working(world) as worker:
        for minutes in (0, 9, 2):
            world.ahead += timedelta(minutes=minutes)
            world.services.store.delete(str(job.parsed_path))
            worker.handle("refetch_result", job.job_id)
            calls.append(len(permits(EndpointGroup.READ)))
    assert calls == [1, 1, 2]
