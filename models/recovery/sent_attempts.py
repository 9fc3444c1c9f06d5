"""Queries over the attempts that were sent to the provider."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

from peewee import fn

from domain.job.states import AttemptState
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.tables import Attempt, Job


def count_sent_since(moment: datetime) -> int:
    with reading():
        return int(Attempt.select().where(Attempt.submitted_at >= moment).count())


def last_sent_at() -> datetime | None:
    """Return when the latest create request began, or None."""
    with reading():
        [(last,)] = _LAST.rows()
    return last


_LAST: Final[Prepared[tuple[datetime | None]]] = Prepared(lambda: Attempt.select(fn.MAX(Attempt.submitted_at)).tuples())


def last_sent_before(before: datetime) -> Attempt | None:
    with reading():
        query = Attempt.select().where(Attempt.submitted_at < before)
        found: Attempt | None = query.order_by(Attempt.submitted_at.desc()).first()
        return found


def any_created_between(since: datetime, until: datetime) -> bool:
    """Return True if any attempt sent in this period has a provider job."""
    created = Attempt.select().where(Attempt.submitted_at.between(since, until), Attempt.provider_job_id.is_null(False))
    with reading():
        return bool(created.exists())


def failed_since_last_accepted(reason: str, now: datetime) -> int:
    """Count the jobs that failed for `reason` since the provider last accepted one, within the last day."""
    since = now - timedelta(days=1)
    accepted = Attempt.select(Attempt.submitted_at).where(
        Attempt.submitted_at > since, Attempt.provider_job_id.is_null(False)
    )
    with reading():
        latest = accepted.order_by(Attempt.submitted_at.desc()).first()
        since = since if latest is None else latest.submitted_at
        return int(Job.select().where(Job.finished_at > since, Job.erased_at.is_null(), Job.reason == reason).count())


def last_progress_before(attempt: Attempt, *, since: datetime, now: datetime) -> datetime | None:
    """When a job sent before this attempt's last made progress at the provider; None if none did after `since`.

    A job that is running within its own timeout is making progress `now`.
    """
    ahead = (
        Attempt.submitted_at <= attempt.submitted_at,
        Attempt.attempt_id != attempt.attempt_id,
        Attempt.base_url == attempt.base_url,
        ~Attempt.borrowed,
    )
    running = Attempt.select().where(
        Attempt.state == AttemptState.SENT, Attempt.started_at.is_null(False), Attempt.deadline_at > now, *ahead
    )
    ended = Attempt.select(Attempt.ended_at).where(Attempt.ended_at > since, *ahead).order_by(Attempt.ended_at.desc())
    with reading():
        if running.exists():
            return now
        latest: Attempt | None = ended.first()
    return None if latest is None else latest.ended_at


def count_sent() -> int:
    """Count the attempts that are running at the provider."""
    with reading():
        return int(Attempt.select().where(Attempt.state == AttemptState.SENT).count())
