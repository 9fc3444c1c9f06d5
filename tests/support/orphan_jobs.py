"""Creates provider jobs that the database does not know, as after a restore from backup."""

from collections.abc import Sequence
from datetime import timedelta
from uuid import uuid4

from actors.context import Context
from actors.scheduler.loop import BATCH_POLL_THRESHOLD, schedule_reconciliation
from domain.wire.messages import EventMessage
from llamaparse.adapter import to_provider_job
from llamaparse.provider import ProviderJob
from llamaparse.schemas import ParseRequest
from models.jobs import attempts, records
from models.jobs.duplicates import job_fingerprint
from models.recovery.checkpoint import SCAN_INTERVAL, mark_restored, read_restored
from models.tables import Job
from tests.support.provider.proxy import PARSE, Exchange, ProxyHooks
from tests.support.world import World


def submit_documents(world: World, count: int = BATCH_POLL_THRESHOLD) -> list[Job]:
    """Submit distinct documents and process the queued messages."""
    found = []
    for number in range(count):
        path = world.folder / f"{number}.txt"
        path.write_text(f"Letter {number} of {uuid4()}\n")
        found.append(world.submit_file(path))
    world.drain()
    return [records.get_job(job.job_id) for job in found]


def states(jobs: Sequence[Job]) -> set[str]:
    """Return the jobs' current states."""
    return {records.get_job(job.job_id).state for job in jobs}


def create_orphan(world: World, job: Job, **overrides: str) -> ProviderJob:
    """Create a provider job with this installation's metadata, without recording it."""
    provider = world.services.provider
    assert provider is not None
    attempt = attempts.active_attempt(job.job_id)
    with world.services.store.open(job.document.raw_path) as content:
        file = provider.client.upload_file(
            content, "stray.txt", content_type="text/plain", external_file_id=str(uuid4())
        )
    metadata = {
        "parsegate_instance": world.services.instance,
        "parsegate_job": str(job.job_id),
        "parsegate_attempt": str(attempt.attempt_id if attempt is not None else uuid4()),
        "parsegate_document": str(job.document_id),
        "parsegate_order": job_fingerprint(job) or "",
    }
    request = ParseRequest(tier=job.tier, version="latest", file_id=file.id, user_metadata=metadata | overrides)
    return to_provider_job(provider.client.create_job(request).job)


def request_scan(context: Context) -> None:
    """Let the scheduler enqueue a scan if one is due, having checked its queues as every sweep does."""
    context.backlog.sample(context.clock())
    schedule_reconciliation(context)


def run_scan(world: World) -> None:
    """Advance past the scan interval and run reconciliation."""
    world.ahead += SCAN_INTERVAL + timedelta(seconds=1)
    request_scan(world.services)
    assert [message.actor_name for message in world.queue] == ["reconcile"]
    world.drain()


def restore(world: World) -> None:
    """Mark the database as restored from a backup."""
    mark_restored(world.now())
    world.services.flags.invalidate()


def search(world: World) -> None:
    """Advance past the in-doubt period and run reconciliation."""
    world.ahead += timedelta(seconds=world.services.settings.doubt_seconds + 1)
    request_scan(world.services)
    world.drain()
    assert read_restored() is None
    world.services.flags.invalidate()


def create_unlisted_job(world: World, hooks: ProxyHooks) -> tuple[Job, EventMessage]:
    """Create a job whose create call took effect, but whose provider job only a webhook reveals."""

    def hide(each: Exchange) -> None:
        if (each.method, each.path) == ("GET", PARSE):
            each.response_json["items"] = []

    world.faults(create_500_after=1)
    (job,) = submit_documents(world, 1)
    world.faults(create_500_after=0)
    world.settle_simulator()
    assert world.services.provider is not None
    (made,) = world.services.provider.client.list_jobs().items
    hooks.on_response = hide
    return job, EventMessage(job_id=job.job_id, event_type="parse.success", provider_job_id=made.id)
