"""Publishes to the database and the in-process broker."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Final
from uuid import UUID

from domain.clock import Clock
from domain.job.events import Hinted
from domain.wire.messages import Message
from gateway.http.threads import run_in
from gateway.publishing.publisher import send_deadline
from models.db.database import transaction
from models.jobs.schedule import wake
from models.jobs.snapshot import find_snapshot
from models.lifecycle import Environment, apply

HEAD_START: Final = timedelta(seconds=10)
"""A webhook makes its job due only after this delay, so that its message, which may carry a result, comes first."""


class EmbeddedPublisher:
    """Publishes within one process: a commit makes a message durable, and the in-process queue delivers it.

    Args:
        enqueue: passes a message to the in-process broker without blocking.
        clock: the scheduler's clock. It is called in the pool.
    """

    def __init__(self, enqueue: Callable[[Message], None], pool: ThreadPoolExecutor, clock: Clock) -> None:
        self._enqueue, self._pool, self._clock = enqueue, pool, clock

    @property
    def ready(self) -> bool:
        return True

    async def start(self) -> None:
        """Do nothing: there is no broker to connect to."""

    async def stop(self) -> None:
        """Do nothing: there is no broker to disconnect from."""

    async def send(self, message: Message) -> None:
        """Commit the event's provider job id and make its job due soon, then enqueue the message."""
        job_id, provider_job_id = UUID(str(message.kwargs["job_id"])), message.kwargs.get("provider_job_id")
        async with send_deadline():
            await run_in(self._pool, self._persist, job_id, provider_job_id)
        self._enqueue(message)

    async def try_publish(self, message: Message) -> bool:
        self._enqueue(message)
        return True

    def _persist(self, job_id: UUID, provider_job_id: str | None) -> None:
        # The provider sends each webhook once. If the create response was lost and the job list lags, the webhook is
        # the only evidence of the provider's job, so its id must survive the loss of the message.
        due_at = self._clock() + HEAD_START
        with transaction():
            wake(job_id, due_at)
            if (snapshot := find_snapshot(job_id)) is not None:
                apply(snapshot, Hinted(provider_job_id=provider_job_id), Environment(due_at))
