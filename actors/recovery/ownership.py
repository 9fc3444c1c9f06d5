"""Whether an attempt created the provider's job, or borrows an earlier one.

The provider's cache may answer a create call with the job that first parsed the same file: this installation's,
another installation's, or one made directly with the SDK. Such a job costs the attempt nothing and is not ours to
cancel or delete, and its name and metadata may belong to another user. Only the direct response to our own create call
can lend a job; a webhook never can.
"""

from datetime import datetime, timedelta
from enum import Enum, auto
from typing import Final

from actors.context import Context
from actors.transitions import apply
from domain.job import events
from llamaparse.provider import ProviderJob
from models.jobs import attempts, records
from models.jobs.corrections import file_of
from models.jobs.snapshot import Snapshot
from models.tables import Attempt

DATE_LAG: Final = timedelta(seconds=2)
"""How far an HTTP `Date` may lag its server's clock: it has whole seconds, and servers cache it for one more."""
MAX_CLOCK_SKEW: Final = timedelta(minutes=5)
"""The assumed maximum lag of the provider's clock, if it sends no `Date`."""


class Origin(Enum):
    """Where the job in the response to a create call comes from."""

    CREATED = auto()
    BORROWED = auto()
    UNRELATED = auto()
    """It cannot be a cache hit for this document, so responses were mixed up and the call's outcome is unknown."""


def classify_created(context: Context, attempt: Attempt, provider_job: ProviderJob) -> Origin:
    """Classify the job that the provider returned from an attempt's create call."""
    tags = provider_job.tags
    creator = attempts.creator_of(provider_job.id, besides=attempt)
    if creator is None and tags.match(context.instance, attempt.attempt_id):
        return Origin.CREATED
    is_foreign = tags.contradict(context.instance, attempt.attempt_id)
    if creator is None and is_foreign and tags.instance == context.instance:
        creator = None if tags.attempt_id is None else attempts.by_ids([tags.attempt_id]).get(tags.attempt_id)
        if creator is None and not provider_job.status.is_final:
            # A restored database has lost that attempt. The reconciler adopts or cancels its job.
            return Origin.UNRELATED
    if creator is not None:
        return Origin.BORROWED if _document_sha256(creator) == _document_sha256(attempt) else Origin.UNRELATED
    assert attempt.submitted_at is not None, "it has just been sent"
    if is_foreign or predates_call(provider_job, began=attempt.submitted_at, ended=context.clock()):
        return Origin.BORROWED
    return Origin.CREATED


def confirm_origin(context: Context, snapshot: Snapshot, attempt: Attempt, provider_job: ProviderJob) -> Snapshot:
    """Correct a sent attempt's `borrowed` if a poll shows tags that the create response lacked."""
    is_wrong = provider_job.tags.match if attempt.borrowed else provider_job.tags.contradict
    if not is_wrong(context.instance, attempt.attempt_id) or attempts.is_shared(attempt):
        return snapshot
    event = events.OriginCorrected(attempt_id=attempt.attempt_id, borrowed=not attempt.borrowed)
    return apply(context, snapshot, event).snapshot


def predates_call(provider_job: ProviderJob, *, began: datetime, ended: datetime) -> bool:
    """True if a job without tags existed before the create call that returned it. The call's times are our own."""
    created_at = provider_job.created_at
    server_date = provider_job.server_date
    if created_at is None:
        return provider_job.status.is_final
    if provider_job.status.is_final:
        # A new job is hardly ever finished when its create call returns, so a small margin is enough.
        return created_at < began + max(timedelta(), (server_date or ended) - ended)
    # A new job mistaken for an earlier one would be billed as free. So compare with the earliest time at which the call
    # can have begun by the provider's clock.
    earliest = began - MAX_CLOCK_SKEW if server_date is None else server_date - (ended - began) - DATE_LAG
    return created_at < earliest.replace(microsecond=0)


def _document_sha256(attempt: Attempt) -> str | None:
    sha256, _ = file_of(records.get_job(attempt.job_id))
    return sha256
