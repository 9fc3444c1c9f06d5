"""Work whose message the broker did not take is due again within seconds, whichever process sent it."""

from dataclasses import replace
from datetime import timedelta
from uuid import uuid4

import pytest

from actors.scheduler.loop import BATCH_POLL_THRESHOLD, sweep
from domain.errors import StoreUnavailable
from domain.job.follow_ups import FollowUpKind
from domain.job.states import AttemptState, JobState, Provenance
from domain.wire.messages import ACTORS, Message
from models.jobs import records
from models.jobs.unsent import RESEND_DELAY, resend_soon
from models.tables import Attempt, Erasure, FollowUp, Job
from tests.support.database import KINDS, make_submission, state_of
from tests.support.gateway_harness import RecordingPublisher, running_gateway
from tests.support.world import world_of

pytestmark = pytest.mark.both_databases


@pytest.fixture(params=KINDS)
def world(request, simulator, tmp_path):
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as made:
        yield made


def refusing(world, queue=None):
    """The world's context with a broker that refuses one queue or all, and the list of refused messages."""
    refused = []

    def send(message):
        if queue in {None, message.queue_name}:
            refused.append(message)
            raise StoreUnavailable("RabbitMQ is down")
        world.queue.append(message)

    return replace(world.services, send=send), refused


def a_job(world, state, due_in_s=0, **columns):
    due_at = world.now() + timedelta(seconds=due_in_s)
    job = records.accept_submission(make_submission(), initiator="test", now=world.now(), due_at=due_at).job
    Job.update(state=state, **columns).where(Job.job_id == job.job_id).execute()
    return records.get_job(job.job_id)


def resent(world):
    """The actors that the scheduler calls once the delay has passed."""
    world.queue.clear()
    world.ahead += RESEND_DELAY
    sweep(world.services)
    return sorted(message.actor_name for message in world.queue)


def test_a_failed_sweep_is_repeated_within_seconds(world):
    a_job(world, JobState.RESERVED)
    a_job(world, JobState.DEFERRED, queue_rank=1)
    for _ in range(BATCH_POLL_THRESHOLD):
        a_job(world, JobState.PARSING)
    other = a_job(world, JobState.RESERVED, due_in_s=3600)
    now = world.now()
    Attempt.create(
        attempt_id=uuid4(),
        job=other.job_id,
        number=1,
        state=AttemptState.OPEN,
        provenance=Provenance.REAL,
        estimate=0,
        created_at=now,
        due_at=now,
    )
    for kind in FollowUpKind:
        FollowUp.create(job=other.job_id, kind=kind, started_at=now, due_at=now)
    Erasure.create(document=other.document_id, asked_at=now, asked_by="test", why="test", due_at=now)

    assert sweep(refusing(world)[0]) == 0

    assert resent(world) == [
        "check_waiting",
        "erase_document",
        "fetch_missing_files",
        "ingest_result",
        "recheck_zero_costs",
        "reconcile",
        "review_versions",
        "upload_file",
    ]


def test_a_refusing_queue_is_tried_once_and_leaves_the_others_alone(world):
    for _ in range(3):
        a_job(world, JobState.RESERVED)
    a_job(world, JobState.INGESTING)
    context, refused = refusing(world, ACTORS["upload_file"].queue)

    sweep(context)

    assert len(refused) == 1
    assert [message.actor_name for message in world.queue] == ["ingest_result"]
    assert resent(world) == ["upload_file"] * 3


def test_a_callback_that_a_worker_could_not_enqueue_follows_within_seconds(world):
    job = world.run_until(world.submit_sample(callback_url=world.simulator.base_url), JobState.PARSING)
    world.wait_for_provider_completion()
    context, refused = refusing(world)
    working, world.services = world.services, context
    world.run_actor("ingest_result", {"job_id": str(job.job_id)})
    world.services = working

    assert "notify" in {message.actor_name for message in refused}
    assert "notify" in resent(world)


def test_a_job_that_has_moved_on_keeps_its_due_time(world):
    job = a_job(world, JobState.SUBMITTING, due_in_s=120)
    resend_soon([Message.for_actor("start_parse", world.now(), job_id=job.job_id)], world.now())
    assert records.get_job(job.job_id).due_at == job.due_at


def test_what_the_gateway_could_not_enqueue_follows_within_seconds(world, tmp_path):
    parsing = a_job(world, JobState.PARSING, due_in_s=60)
    with running_gateway(tmp_path / "store", publisher=lambda _pool: RecordingPublisher(ready=False)) as gateway:
        submitted = gateway.client().post("/v1/documents", files={"file": ("a.txt", b"A letter.")})
        webhook = gateway.post_event(str(parsing.job_id))

    assert (submitted.status_code, webhook.status_code) == (202, 503)
    assert resent(world) == ["check_budget", "ingest_result"]
