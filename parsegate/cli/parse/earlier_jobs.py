"""Checks the jobs that earlier runs left in the open database, which any server on it would continue."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from domain.job.states import FINAL
from domain.settings import Mode
from models.db.database import reading
from models.jobs.local_only import is_local_only
from models.tables import Attempt, Erasure, Job
from parsegate.cli.parse.report import count


def note_earlier_jobs(folder: Path, note: Callable[[str], None]) -> None:
    """Say how many unfinished jobs the server will take, whatever their output folder."""
    with reading():
        number = Job.select().where(Job.state.not_in(list(FINAL))).count()
    if number:
        note(f"Continuing {count(number, 'unfinished job')} of earlier runs in {folder}, which the quote leaves out.")


def has_work_for_provider() -> bool:
    """Whether a job, a bill or a deletion is waiting for the provider."""
    is_not_local = (Job.mode.is_null() | (Job.mode != Mode.MOCK)) & ~is_local_only()
    with reading():
        return bool(
            Job.select().where(Job.state.not_in(list(FINAL)), is_not_local).exists()
            or Attempt.select().where(Attempt.due_at.is_null(False), Attempt.base_url.is_null(False)).exists()
            or Erasure.select().where(Erasure.due_at.is_null(False)).exists()
        )
