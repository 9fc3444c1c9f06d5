"""Gives the recent jobs of release 0.1 today's work keys, so that work in progress is not paid for twice.

A migration cannot do that, because a work key is a hash that depends on the settings. Older jobs keep their keys, so
that an upgrade does not delay the start. Such a key still matches if it has no page selection or routing in it.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Final

from domain.errors import NotFound, ParsegateError, ResultLost
from domain.job.coverage import is_spreadsheet, needed_pages, offer_of, pages_from, result_provenance, wanted_pages
from domain.job.duplicates import OLD_REUSE_PERIOD, old_work_keys, work_key_for
from domain.job.events import WorkKeyUpgraded
from domain.job.offers import Offer, Parse
from domain.job.page_sets import PageSet
from domain.job.states import FROM_PROVIDER
from domain.result.stored import pages_of
from domain.settings import Settings
from models.db.database import reading
from models.jobs.corrections import file_of
from models.lifecycle import Environment, apply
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
    marked = Job.select(Job, Document).join(Document).where(Job.has_old_work_key).limit(BATCH_SIZE)
    for is_recent in (Job.finished_at.is_null(), Job.finished_at >= now - OLD_REUSE_PERIOD):
        with suppress(ParsegateError):
            while jobs := _read(marked.where(is_recent)):
                for job in jobs:
                    work_key = _new_key(settings, job, upload_name_of)
                    event = WorkKeyUpgraded(work_key=work_key, offer=_offer(store, job), version=job.version)
                    apply(job.job_id, event, Environment(now))  # If it has changed meanwhile, it is read again.


def _read(query: Iterable[Job]) -> list[Job]:
    with reading():
        return list(query)


def _new_key(settings: Settings, job: Job, upload_name_of: Callable[[Document], str]) -> str | None:
    """Return a job's work key in today's form.

    A key that was made for another provider, or under other settings, stays as it is.
    """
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


def _offer(store: Store, job: Job) -> Offer:
    """A job's offer. Where its row does not prove which pages are the provider's, its stored result does."""
    offer = offer_of(job)
    is_divisible = job.archive_bytes is not None and job.paid_pages > 0 and not is_spreadsheet(job)
    if offer.parses or job.work_key is None or not is_divisible:
        return offer
    try:
        pages = pages_of(read_pages(store, job)).pages
    except ResultLost:
        return offer
    paid = pages_from(pages, FROM_PROVIDER, default=result_provenance(job))
    wanted = wanted_pages(job)
    if paid - wanted:
        return offer
    offer = replace(offer, failed=paid & PageSet.of(job.failed_pages or ()))
    if job.pages_guessed and not job.truncated and not job.fallback_pages and not needed_pages(job):
        offer = replace(offer, absent_from=paid.last + 1)
        paid |= wanted - wanted.up_to(paid.last)
    return replace(offer, parses=(Parse(paid, job.finished_at or job.updated_at),))
