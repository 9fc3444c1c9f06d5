"""Decisions depend on stored codes, not on message text, and rows from before the codes are still recognized."""

from datetime import timedelta
from uuid import uuid4

import pytest

from actors.steps.send import MAX_MISSING_FILE_REUPLOADS, start_parse, upload_file
from domain.job.states import AttemptState, JobState
from domain.ratelimit.policy import EndpointGroup, configured_limits
from gateway.dependencies import host_now
from models.jobs import records
from models.jobs.snapshot import get_snapshot
from models.ratelimit.limiter import Granted, RateLimiter, Scheduled
from models.tables import History, Job
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import settings_of
from tests.support.money import create_job
from tests.support.provider.proxy import PARSE, answering
from tests.support.provider.scenarios import world_with_hooks


def test_reuploads_are_limited_whatever_the_history_text(hooks, simulator, tmp_path):
    with world_with_hooks(hooks, simulator, tmp_path, "sqlite") as world:
        hooks.on_request = answering("POST", PARSE, 404)
        job = world.submit_sample()
        world.drain()
        for _ in range(MAX_MISSING_FILE_REUPLOADS):
            is_reopening = (History.after == AttemptState.OPEN) & History.before.is_null(False)
            History.update(why="any other wording").where(is_reopening).execute()
            assert records.get_job(job.job_id).state == JobState.RESERVED
            upload_file(world.services, get_snapshot(job.job_id))
            start_parse(world.services, get_snapshot(job.job_id))
        job = records.get_job(job.job_id)
        assert (job.state, job.reason) == (JobState.FAILED, "http_404")


@pytest.fixture(params=KINDS)
def rate_limited(request, tmp_path):
    """A job that waits for a permit, and a function that grants the permit and returns the job's message."""
    with state_of(request.param, tmp_path):
        now, holder = host_now(), uuid4()
        limiter = RateLimiter(configured_limits(settings_of(PARSEGATE_PARSE_LIMIT="1/60")), lambda: now)
        job_id = create_job(now).job_id
        Job.update(state=JobState.RESERVED).execute()
        limiter.finish(limiter.acquire(EndpointGroup.CREATE, uuid4()).permit_id)
        assert isinstance(limiter.acquire(EndpointGroup.CREATE, holder, job_id), Scheduled)

        def grant():
            nonlocal now
            now += timedelta(seconds=70)
            assert isinstance(limiter.acquire(EndpointGroup.CREATE, holder, job_id), Granted)
            return records.get_job(job_id).message

        yield records.get_job(job_id), grant


def test_a_permit_clears_the_rate_limit_message(rate_limited):
    _, grant = rate_limited
    Job.update(message="any other wording").execute()
    assert grant() is None


def test_a_permit_keeps_a_later_message(rate_limited):
    job, grant = rate_limited
    records.postpone(job, job.due_at, message="a later error")
    assert grant() == "a later error"


def test_a_permit_keeps_the_message_of_a_later_transition(rate_limited):
    job, grant = rate_limited
    due = {"now": job.due_at, "due_at": job.due_at}
    assert arrange.step(
        job.job_id, JobState.RESERVED, JobState.DEFERRED, initiator="t", why="t", message="no budget", **due
    )
    assert grant() == "no budget"
