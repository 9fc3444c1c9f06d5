"""Whether an attempt created the provider's job, or borrows an earlier one.

The provider's cache may answer a create call with the job that first parsed the same file: this installation's,
another installation's, or one made directly with the SDK. Such a job costs the attempt nothing and is not ours to
cancel or delete, and its name and metadata may belong to another user. Only the direct response to our own create call
can lend a job; a webhook never can.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from enum import Enum, auto
from typing import Final
from uuid import UUID

from actors.context import Context
from actors.recovery.in_doubt import is_job_of_attempt
from domain.errors import NotFound
from llamaparse.schemas import Created
from llamaparse.schemas import Job as ProviderJob
from models.jobs import attempts, records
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


def classify_created(context: Context, attempt: Attempt, created: Created) -> Origin:
    """Classify the job that the provider returned from an attempt's create call."""
    provider_job = created.job
    creator = attempts.creator_of(provider_job.id, besides=attempt)
    if creator is None and is_job_of_attempt(context, attempt, provider_job):
        return Origin.CREATED
    metadata, is_foreign = provider_job.user_metadata or {}, _is_foreign(context, attempt, provider_job)
    if creator is None and is_foreign and metadata.get("parsegate_instance") == context.instance:
        creator = _find_attempt(metadata.get("parsegate_attempt", ""))
        if creator is None and not provider_job.status.is_final:
            # A restored database has lost that attempt. The reconciler adopts or cancels its job.
            return Origin.UNRELATED
    if creator is not None:
        return Origin.BORROWED if _document_sha256(creator) == _document_sha256(attempt) else Origin.UNRELATED
    assert attempt.submitted_at is not None, "it has just been sent"
    if is_foreign or predates_call(created, began=attempt.submitted_at, ended=context.clock()):
        return Origin.BORROWED
    return Origin.CREATED


def predates_call(created: Created, *, began: datetime, ended: datetime) -> bool:
    """True if a job without metadata existed before the create call that returned it.

    Args:
        began, ended: the call's times by our clock.
    """
    created_at, server_date = created.job.created_at, created.server_date
    if created_at is None:
        return created.job.status.is_final
    if created.job.status.is_final:
        # A new job is hardly ever finished when its create call returns, so a small margin is enough.
        return created_at < began + max(timedelta(), (server_date or ended) - ended)
    # A new job mistaken for an earlier one would be billed as free. So compare with the earliest time at which the call
    # can have begun by the provider's clock.
    earliest = began - MAX_CLOCK_SKEW if server_date is None else server_date - (ended - began) - DATE_LAG
    return created_at < earliest.replace(microsecond=0)


def confirm_origin(context: Context, attempt: Attempt, provider_job: ProviderJob) -> Attempt:
    """Return a sent attempt, with `borrowed` corrected if a GET shows metadata that the create response lacked."""
    is_wrong = (
        is_job_of_attempt(context, attempt, provider_job)
        if attempt.borrowed
        else _is_foreign(context, attempt, provider_job)
    )
    if not is_wrong or attempts.is_shared(attempt):
        return attempt
    attempts.set_attempt(attempt, borrowed=not attempt.borrowed)
    return attempts.get_attempt(attempt.attempt_id)


def _is_foreign(context: Context, attempt: Attempt, provider_job: ProviderJob) -> bool:
    """True if a job's metadata shows that another request created it. Missing entries show nothing."""
    metadata = provider_job.user_metadata or {}
    if not any(key.startswith("parsegate_") for key in metadata):
        return bool(metadata)
    # Not the job's id: after a restore, an adopted attempt belongs to another job than it was sent for.
    sent = {"parsegate_instance": context.instance, "parsegate_attempt": str(attempt.attempt_id)}
    return any(metadata.get(key, value) != value for key, value in sent.items())


def _find_attempt(attempt_id: str) -> Attempt | None:
    try:
        return attempts.get_attempt(UUID(attempt_id))
    except (NotFound, ValueError):
        return None


def _document_sha256(attempt: Attempt) -> str | None:
    sha256: str | None = records.get_job(attempt.job_id).document.raw_sha256
    return sha256
