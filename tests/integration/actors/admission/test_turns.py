"""Jobs that wait to be sent go by priority, and then tenants take turns, whatever limit holds them back."""

from datetime import UTC, datetime, timedelta
from itertools import count
from uuid import uuid4

import pytest

from actors.scheduler.loop import sweep
from domain.job.states import AttemptState, JobState
from domain.ratelimit.bulkhead import Bulkhead
from domain.ratelimit.policy import EndpointGroup, Limits
from domain.settings import Rate
from models.jobs import queue
from models.ratelimit.limiter import Granted, RateLimiter
from models.ratelimit.waiters import select_waiting
from models.service_tables import Permit
from models.tables import Attempt, Job
from tests.support.database import KINDS, state_of
from tests.support.money import add_attempt, create_job, defer
from tests.support.waiting import until
from tests.support.worker import working
from tests.support.world import World, world_of

BACKLOG = 12
LIMITS = {"in flight": {"PARSEGATE_MAX_IN_FLIGHT": "1"}, "rate": {"PARSEGATE_PARSE_LIMIT": "1/3"}}


@pytest.fixture(params=KINDS)
def kind(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield request.param


@pytest.fixture
def stopped_clock(monkeypatch):
    """Only the test lets time pass. On a slow machine, permits would otherwise fall due while no scheduler runs.

    Each reading adds a microsecond, so that times stay in the order of their events.
    """
    start = datetime.now(UTC)
    readings = count()
    monkeypatch.setattr(World, "now", lambda world: start + world.ahead + timedelta(microseconds=next(readings)))


@pytest.fixture(params=LIMITS)
def worker(request, kind, stopped_clock, simulator, tmp_path, monkeypatch):
    """A worker whose tenant `busy` has jobs that wait for a permit, and more that wait for admission."""
    monkeypatch.setattr("actors.admission.admit.MAX_UNSENT", BACKLOG - 4)
    settings = {"PARSEGATE_REUSE_SECONDS": "0", **LIMITS[request.param]}
    with world_of(simulator, tmp_path, **settings) as world, working(world) as worker:
        for _ in range(BACKLOG):
            world.submit_sample(tenant="busy")
            worker.drain()
        yield worker


def is_provider_idle(world):
    counts = world.stats()["jobs"]
    return not counts["PENDING"] + counts["RUNNING"]


def overtaking(worker, documents=1, **fields):
    """Submit jobs, and return how many of the backlog are sent between then and the last of them."""
    is_backlog = (Job.tenant == "busy") & (Job.priority == 0)
    sent = Attempt.select().join(Job).where(Attempt.submitted_at.is_null(False), is_backlog)
    jobs = [worker.world.submit_sample(**fields) for _ in range(documents)]
    worker.drain()
    before = sent.count()
    for job in jobs:
        for _ in range(200):
            if Attempt.select().where(Attempt.job == job.job_id, Attempt.submitted_at.is_null(False)).exists():
                break
            worker.world.ahead += timedelta(seconds=1)
            until(lambda: is_provider_idle(worker.world))
            worker.services.limiter.maintain()
            sweep(worker.services)
            worker.drain()
    last_at = max(Attempt.get(Attempt.job == job.job_id).submitted_at for job in jobs)
    return sent.where(Attempt.submitted_at < last_at).count() - before


@pytest.mark.slow
def test_another_tenants_document_waits_for_one_job_of_a_backlog(worker):
    assert overtaking(worker, tenant="small") <= 1


def test_another_tenants_documents_alternate_with_a_backlog(worker):
    assert 2 <= overtaking(worker, 3, tenant="small") <= 4


def test_an_urgent_document_goes_first(worker):
    assert overtaking(worker, tenant="busy", priority=5) == 0


@pytest.mark.slow
def test_a_document_of_lower_priority_waits_for_the_whole_backlog(worker):
    waiting = Job.select().where(Job.state.in_([JobState.RECEIVED, JobState.RESERVED])).count()
    assert overtaking(worker, tenant="small", priority=-1) == waiting


def queued(rank=1, **fields):
    now = datetime.now(UTC)
    job = create_job(now, **fields)
    defer(job, now, rank)
    return job


@pytest.mark.parametrize(
    ("unsent", "attempt", "is_first"),
    [
        ({"priority": 1}, {}, False),
        ({"priority": 0}, {}, False),
        ({"priority": -1}, {}, True),
        ({"tenant": "other"}, {}, True),
        ({}, {"tries": 1}, True),
        ({}, {"state": AttemptState.COMPLETED}, True),
        ({}, {"provenance": "mock"}, True),
    ],
    ids=str,
)
def test_a_job_passes_a_full_backlog_unless_its_tenant_has_one_there_that_is_as_urgent(kind, unsent, attempt, is_first):
    now = datetime.now(UTC)
    add_attempt(create_job(now, **{"tenant": "own", **unsent}), 1000, now)
    Attempt.update({"state": AttemptState.OPEN, **attempt}).execute()
    job = queued(tenant="own")
    assert queue.first_in_line("own") == (job if is_first else None)


@pytest.mark.parametrize(("priority", "is_first"), [(1, False), (0, True), (-1, True)])
def test_a_job_does_not_pass_a_more_urgent_one_in_the_queue(kind, priority, is_first):
    queued(tenant="other", priority=priority)
    job = queued(2, tenant="own")
    assert queue.first_in_line("own") == (job if is_first else None)


def test_a_tenants_first_job_is_its_most_urgent_and_oldest_that_no_budget_has_refused(kind):
    refused = queued(1, tenant="own", priority=9)
    Job.update(waits_for="global/day").where(Job.job_id == refused.job_id).execute()
    queued(1, tenant="own")
    queued(3, tenant="own", priority=5)
    first = queued(2, tenant="own", priority=5)
    assert queue.first_in_line("own") == first


def test_two_tenants_that_always_have_one_job_waiting_do_not_starve_a_backlog(kind):
    now = datetime.now(UTC)
    limiter = RateLimiter(Limits(dict.fromkeys(EndpointGroup, (Rate(1, 60),))), lambda: now)
    assert isinstance(limiter.acquire(EndpointGroup.CREATE, uuid4()), Granted)

    def ask(tenant):
        limiter.acquire(EndpointGroup.CREATE, uuid4(), create_job(now, tenant=tenant).job_id)

    for tenant in ["busy"] * 5 + ["second", "third"]:
        ask(tenant)
    served = []
    for _ in range(9):
        permit = select_waiting(EndpointGroup.CREATE).first()
        Permit.update(used_at=now, done_at=now, outcome="ok").where(Permit.permit_id == permit.permit_id).execute()
        served.append(Job.get(Job.job_id == permit.job_id).tenant)
        if served[-1] != "busy":
            ask(served[-1])
    assert served == ["busy", "second", "third"] * 3


def test_a_bulkhead_wakes_by_priority_and_then_the_tenant_that_was_served_longest_ago():
    bulkhead = Bulkhead(limit=1, monotonic=lambda: 0.0)
    running, backlog, small, urgent = (uuid4() for _ in range(4))
    assert bulkhead.try_acquire(running, "busy")
    for waiter, tenant, priority in ((backlog, "busy", 0), (small, "small", 0), (urgent, "busy", 5)):
        assert not bulkhead.try_acquire(waiter, tenant, priority=priority)
    assert bulkhead.release("busy") == urgent
    assert bulkhead.try_acquire(urgent, "busy", priority=5)
    assert bulkhead.release("busy") == small
