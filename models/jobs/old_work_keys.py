"""Upgrades the jobs of earlier versions, so that their pages can be reused one by one.

A migration cannot do that, because a work key is a hash that depends on the settings.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

from domain.errors import NotFound, ParsegateError, ResultLost
from domain.job.coverage import is_spreadsheet, needed_pages, pages_from, result_provenance, wanted_pages
from domain.job.duplicates import old_work_keys, work_key_for
from domain.job.page_sets import EMPTY, PageSet
from domain.job.states import FROM_PROVIDER
from domain.result.stored import pages_of
from domain.settings import Settings
from models.db.database import reading, writing
from models.jobs.corrections import file_of
from models.storage.results import read_pages
from models.storage.store import Store
from models.tables import Document, Job

BATCH_SIZE: Final = 500


def upgrade_work_keys(
    settings: Settings, store: Store, now: datetime, upload_name_of: Callable[[Document], str]
) -> None:
    """Give the marked jobs today's work key, and record their own pages. Several processes may run it at once.

    If the store or the parser is unavailable, the rest is left for the next start.
    """
    expired = Job.finished_at < now - timedelta(seconds=settings.reuse_seconds)
    with writing():
        Job.update(has_old_work_key=False).where(Job.has_old_work_key, expired).execute()
    marked = Job.select(Job, Document).join(Document).where(Job.has_old_work_key).limit(BATCH_SIZE)
    with suppress(ParsegateError):
        while True:
            with reading():
                jobs = list(marked.clone())
            if not jobs:
                return
            for job in jobs:
                _upgrade(store, job, _new_key(settings, job, upload_name_of))


def _upgrade(store: Store, job: Job, work_key: str | None) -> None:
    own = _own_pages(store, job)
    absent_from = None
    if own and job.pages_guessed and not job.truncated and not job.fallback_pages and not needed_pages(job):
        absent_from = own.last + 1
    update = Job.update(work_key=work_key, own_pages=str(own), absent_from=absent_from, has_old_work_key=False)
    # A job that has changed meanwhile stays marked, and is read again.
    same_key = Job.work_key.is_null() if job.work_key is None else Job.work_key == job.work_key
    with writing():
        update.where(Job.job_id == job.job_id, Job.version == job.version, same_key).execute()


def _new_key(settings: Settings, job: Job, upload_name_of: Callable[[Document], str]) -> str | None:
    """A key that was made for another provider, or under other settings, stays as it is."""
    content_sha256, extension = file_of(job)
    if content_sha256 is None:
        return job.work_key
    name = f"file.{extension}"
    if job.work_key not in old_work_keys(settings, content_sha256, name, job.tier, job.options, job.tenant):
        return job.work_key
    if job.replaced_by is None:  # Otherwise the document has another file now.
        with suppress(NotFound):
            name = upload_name_of(job.document)
    return work_key_for(settings, content_sha256, name, job.tier, job.options, job.tenant)


def _own_pages(store: Store, job: Job) -> PageSet:
    if job.work_key is None or job.archive_bytes is None or not job.paid_pages or is_spreadsheet(job):
        return EMPTY
    if job.paid_pages == job.pages and not job.options.get("page_ranges") and not job.pages_guessed:
        return wanted_pages(job)
    try:
        pages = pages_of(read_pages(store, job)).pages
    except ResultLost:
        return EMPTY
    paid = pages_from(pages, FROM_PROVIDER, default=result_provenance(job))
    return EMPTY if paid - wanted_pages(job) else paid
