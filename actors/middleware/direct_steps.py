"""Runs a job's next step in the thread that finished the last one, which saves a message (decision 0064)."""

import threading
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Any, Final
from uuid import UUID

from dramatiq import Broker, MessageProxy, Middleware, Worker
from dramatiq.middleware import SkipMessage

from actors.broker import DeliveredMessage, DirectMessage, RabbitBroker, delivery_count, to_dramatiq_message
from actors.context import Context, log
from actors.permits import PermitNotReady
from actors.transitions import Handoff, Step, current_handoff
from domain.errors import ParsegateError, StoreUnavailable
from domain.job.states import JobState
from domain.wire.messages import ACTORS, QUEUES, SUBMIT_ACTOR, ActorName, Message
from domain.wire.submit_message import SubmitMessage
from models.jobs import records
from models.jobs.correlation import labels_of_job
from models.tables import Job

MAX_DIRECT_S: Final = 5.0
"""A message that has kept its thread for this long starts no further step, so that other jobs get their turn."""
_MAY_LEAD_TO_SENDING: Final[frozenset[ActorName]] = frozenset(
    {"submit_document", "fetch_source", "check_budget", "ingest_result"}
)


class DirectSteps(Middleware):
    """Runs the step that an actor names with `continue_with`, before the actor's message is acknowledged.

    The step passes through all middleware as a message of its own, so it is rate-limited, traced, logged and
    dead-lettered like one. Whenever it cannot run at once, it is sent through the broker instead.

    It must come before the other middleware, so that they have finished with one step when the next begins.

    Args:
        context: called for every message, because the context exists only once the process has started.
    """

    def __init__(self, context: Callable[[], Context], monotonic: Callable[[], float] = time.monotonic) -> None:
        self._context = context
        self._monotonic = monotonic
        self._queues: Collection[str] = QUEUES
        self._stopping = threading.Event()

    def before_worker_boot(self, broker: Broker, worker: Worker) -> None:
        self._stopping.clear()
        self._queues = worker.consumer_whitelist or QUEUES

    def before_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
        self._stopping.set()

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        if isinstance(message, DirectMessage):
            return
        job_id = message.kwargs.get("job_id")
        is_about_one_job = job_id is not None or message.actor_name == SUBMIT_ACTOR
        # After a redelivery each step gets its own message, so that one that kills workers is dead-lettered by itself.
        if is_about_one_job and not delivery_count(message):
            current_handoff.set(Handoff(None if job_id is None else UUID(str(job_id)), self._monotonic()))
        else:
            current_handoff.set(None)

    def after_process_message(
        self, broker: Broker, message: MessageProxy, *, result: Any = None, exception: BaseException | None = None
    ) -> None:
        if isinstance(message, DirectMessage):
            return
        try:
            if (handoff := current_handoff.get()) is not None:
                self._run_steps(broker, message, handoff)
            elif delivery_count(message) and not message.failed:
                self._resume_sending(message)
        finally:
            current_handoff.set(None)

    after_skip_message = after_process_message

    def _run_steps(self, broker: Broker, first: MessageProxy, handoff: Handoff) -> None:
        last = first
        while (step := handoff.next_step) is not None:
            handoff.next_step = None
            if last.failed or not self._may_run(step, handoff):
                self._enqueue(step)
                return
            handoff.snapshot = step.snapshot
            last = self._run(broker, step, first)

    def _may_run(self, step: Step, handoff: Handoff) -> bool:
        if self._stopping.is_set() or ACTORS[step.actor_name].queue not in self._queues:
            return False
        return self._monotonic() - handoff.started_at < MAX_DIRECT_S

    def _run(self, broker: Broker, step: Step, first: MessageProxy) -> DirectMessage:
        """Do what Dramatiq's worker thread and consumer do with a message."""
        job = step.snapshot.job
        unsent = Message.for_actor(step.actor_name, self._context().clock(), labels_of_job(job), job_id=job.job_id)
        message = DirectMessage(to_dramatiq_message(unsent, unsent.queue_name), unsent.headers)
        if isinstance(first, DeliveredMessage):
            message.received_at = first.received_at  # The broker's consumer timeout runs from then.
        try:
            broker.emit_before("process_message", message)
            broker.get_actor(step.actor_name)(**message.kwargs)
        except SkipMessage as skipped:
            message.requeue |= isinstance(skipped, PermitNotReady)
            broker.emit_after("skip_message", message)
        except Exception as error:  # noqa: BLE001 - the middleware decides what becomes of it
            if not isinstance(error, ParsegateError):
                log.exception("step failed with an unexpected error")
            broker.emit_after("process_message", message, exception=error)
        else:
            broker.emit_after("process_message", message)
        if message.requeue:
            self._enqueue(step)
        elif message.failed and isinstance(broker, RabbitBroker):
            _dead_letter(broker, message)
        return message

    def _enqueue(self, step: Step) -> None:
        self._context().enqueue(step.actor_name, job_id=step.snapshot.job.job_id)

    def _resume_sending(self, redelivered: MessageProxy) -> None:
        """Resume the upload of a redelivered message's job.

        Its worker may have died, and the scheduler would wait out the upload's lease.
        """
        if redelivered.actor_name not in _MAY_LEAD_TO_SENDING:
            return
        with suppress(StoreUnavailable):
            job = _job_of(redelivered)
            if job is not None and job.state == JobState.RESERVED:
                self._context().enqueue("upload_file", job_id=job.job_id)


def _job_of(message: MessageProxy) -> Job | None:
    if message.actor_name == SUBMIT_ACTOR:
        return records.latest_job(SubmitMessage.model_validate(message.kwargs).document_uuid)
    return records.find_job(UUID(str(message.kwargs["job_id"])))


def _dead_letter(broker: RabbitBroker, message: DirectMessage) -> None:
    try:
        broker.dead_letter(message.queue_name, message.encode(), message.headers, message.reason)
    except StoreUnavailable as error:
        # The failure is recorded on the job, which the scheduler retries.
        log.warning("could not dead-letter a failed step", actor=message.actor_name, error=str(error))
