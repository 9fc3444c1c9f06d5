"""Protects a document with the tag `local-only`, and finds the jobs that leaving local mode sends to the provider."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from uuid import UUID

from peewee import fn

from domain.job import events
from domain.job.states import WAITING, JobState
from domain.settings import Mode
from models.admin.runtime_settings import effective_mode, left_local_mode_at, mode_after_start
from models.db.database import reading
from models.lifecycle import Environment, apply
from models.tables import Job


def protect_document(document_id: UUID, *, now: datetime) -> None:
    """Give every job of a locked document the tag. An upload that has begun cannot be taken back."""
    for job_id in list(Job.select(Job.job_id).where(Job.document == document_id).order_by(Job.created_at).scalars()):
        apply(job_id, events.MarkedLocalOnly(), Environment(now))


def is_local_only() -> Any:
    """The SQL condition for `has_local_only_tag`."""
    tags = Job.tags.cast("TEXT")
    return tags.ilike('%"local_only"%') | tags.ilike('%"localonly"%')  # The underscore matches any separator.


def count_leaving_jobs(configured: Mode, now: datetime) -> int:
    """How many jobs from local mode go to the provider once a worker starts in the `configured` mode."""
    if mode_after_start(configured) is Mode.MOCK:
        return 0
    until = now if effective_mode(configured).mode is Mode.MOCK else left_local_mode_at()
    if until is None:
        return 0
    is_unsent = Job.due_at.is_null(False) & Job.state.in_([*WAITING, JobState.RESERVED])
    follows_mode = Job.mode.is_null() & ~is_local_only()
    with reading():
        return int(Job.select(fn.COUNT(Job.job_id)).where(is_unsent, follows_mode, Job.created_at <= until).scalar())
