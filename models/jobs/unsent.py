"""Makes work due again soon after the broker did not take its message.

The sender of a message leaves the work's row due a minute or more ahead, so that a worker has time for it. Without this
module, every outage of the broker would last that long.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID

from domain.job.follow_ups import FollowUpKind
from domain.job.states import JobState
from domain.wire.messages import ActorName, Message
from models.db.database import is_postgres, writing
from models.db.rows import primary_key_of
from models.leases import ADMISSION_ENQUEUED, RECONCILE_ENQUEUED
from models.tables import Attempt, Delivery, Drift, Erasure, FollowUp, Job

RESEND_DELAY: Final = timedelta(seconds=3)
"""About the time that a consumer takes to reconnect."""

_STATES_BY_ACTOR: Final[Mapping[ActorName, Sequence[JobState]]] = {
    "fetch_source": [JobState.RECEIVED],
    "check_budget": [JobState.RECEIVED, JobState.DEFERRED],
    "upload_file": [JobState.RESERVED],
    "start_parse": [JobState.RESERVED],
    "search_in_doubt": [JobState.IN_DOUBT, JobState.SUBMITTING],
    "ingest_result": [JobState.PARSING, JobState.INGESTING],
}
"""A job in another state has moved on, and its due time belongs to a later step."""


def resend_soon(messages: Iterable[Message], now: datetime) -> None:
    """Have the scheduler replace these messages within `RESEND_DELAY`. Call it outside any transaction."""
    by_actor = defaultdict[ActorName, list[Message]](list)
    for message in messages:
        by_actor[message.actor_name].append(message)
    for actor_name, unsent in by_actor.items():
        _make_due(actor_name, unsent, now + RESEND_DELAY)


def _make_due(actor_name: ActorName, messages: Sequence[Message], due_at: datetime) -> None:
    job_ids = _ids(messages, "job_id")
    if states := _STATES_BY_ACTOR.get(actor_name):
        _bring_forward(Job, due_at, Job.job_id.in_(job_ids), Job.state.in_(states))
    match actor_name:
        case "ingest_result":
            _bring_forward(Attempt, due_at, Attempt.job.in_(job_ids))
            attempts = Attempt.select(Attempt.attempt_id).where(Attempt.job.in_(job_ids))
            _bring_forward(Drift, due_at, Drift.attempt.in_(attempts))
        case "fetch_missing_files":
            _bring_forward(FollowUp, due_at, FollowUp.job.in_(job_ids), FollowUp.kind == FollowUpKind.MISSING_FILES)
        case "recheck_zero_costs":
            _bring_forward(FollowUp, due_at, FollowUp.job.in_(job_ids), FollowUp.kind == FollowUpKind.ZERO_COST)
        case "review_versions":
            _bring_forward(FollowUp, due_at, FollowUp.job.in_(job_ids), FollowUp.kind == FollowUpKind.VERSIONS)
        case "notify":
            _bring_forward(Delivery, due_at, Delivery.delivery_id.in_(_ids(messages, "delivery_id")))
        case "erase_document":
            _bring_forward(Erasure, due_at, Erasure.document.in_(_ids(messages, "document_id")))
        case "check_waiting":
            ADMISSION_ENQUEUED.expire_at(due_at)
        case "reconcile":
            RECONCILE_ENQUEUED.expire_at(due_at)


def _ids(messages: Sequence[Message], name: str) -> list[UUID]:
    return [UUID(str(message.kwargs[name])) for message in messages if name in message.kwargs]


def _bring_forward(table: Any, due_at: datetime, *conditions: Any) -> None:
    """Make unfinished rows due by `due_at`. A locked row is skipped, because a worker has it in hand."""
    key = primary_key_of(table)
    later = table.select(key).where(table.due_at > due_at, *conditions)
    if is_postgres():
        later = later.for_update(skip_locked=True)
    with writing():
        table.update(due_at=due_at).where(key.in_(later)).execute()
