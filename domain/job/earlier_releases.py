"""Decodes the rows that earlier releases wrote. No other module knows what their columns meant.

Those releases had two kinds of job. A "whole" job got its result in one request, and recorded no coverage. Any other
job recorded the pages that it still needed. Only the job that had paid for a page offered it, and nothing recorded when
it was parsed. A job's next event writes today's columns.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from domain.job.columns import JobColumns
from domain.job.offers import Offer, Sharing, offer_of_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.rows import AttemptRow, JobRow
from domain.job.states import FROM_LOCAL_PARSER, AttemptState, JobState
from domain.result.missing_files import has_missing_files

OLD_REUSE_PERIOD: Final = timedelta(hours=48)
"""By default, a job copied no older pages. So this is how long before the job they were parsed at the most."""


def decode_job(job: JobRow) -> JobColumns:
    """Today's columns for a job that lacks them. Empty for any other job."""
    if job.done_pages is not None:
        return {}
    selected = PageSet.selected_by(job.options)
    done = EMPTY
    inherited = None
    if _is_whole(job):
        done = selected if job.state == JobState.COMPLETED else EMPTY
    elif job.parsed_path is None:
        inherited = str(selected - PageSet.parse(job.old_remaining_pages))
    else:
        done = selected - PageSet.parse(job.old_remaining_pages)
    columns: JobColumns = {"done_pages": str(done), "inherited_pages": inherited, "parsed_at": _parsed_at(job)}
    return columns | _offer(job, selected).columns(job.options)


def decode_target_pages(job: JobRow, attempt: AttemptRow) -> str:
    """The `target_pages` of an attempt that has none, because it asked for the caller's own selection."""
    if attempt.page_limit is None and (job.split or not _is_whole(job)):
        return ""  # It was adopted after a restore.
    limit = attempt.page_limit or job.pages
    return "" if limit is None else str(PageSet.selected_by(job.options).first(limit))


def decode_parsed_pages(job: JobRow, attempt: AttemptRow) -> int | None:
    """The `parsed_pages` of an attempt. Before migration 0040, only its job had that count."""
    if attempt.target_pages is None and attempt.state == AttemptState.COMPLETED and _is_whole(job):
        return job.parsed_pages
    return attempt.parsed_pages


def sources_of(job: JobRow) -> list[UUID]:
    """The jobs that a job copied pages from. Before migration 0051, only `reused_from` named one."""
    if job.copied_from is not None:
        return [UUID(job_id) for job_id in job.copied_from]
    return [] if job.reused_from is None else [job.reused_from]


def _parsed_at(job: JobRow) -> datetime | None:
    if job.parsed_path is None:
        return None
    return job.created_at - OLD_REUSE_PERIOD if _has_copies(job) else _stored_at(job)


def _stored_at(job: JobRow) -> datetime:
    return job.finished_at or job.updated_at


def _offer(job: JobRow, selected: PageSet) -> Offer:
    bought = PageSet.parse(job.old_own_pages)
    absent_from = _absent_from(job, selected)
    if absent_from is not None:
        bought |= selected - selected.up_to(absent_from - 1)
    offer = replace(offer_of_pages(bought, _stored_at(job)), absent_from=absent_from)
    if not bought:
        offer = _offer_of_whole_result(job, selected)
    elif _has_copies(job):
        offer = _offer_of_whole_result(job, selected).joined(offer)
    # Release 0.1 stored only Markdown and text, and no warnings.
    lacks_files = job.warnings is None or has_missing_files(job.warnings)
    return replace(offer, failed=PageSet.of(job.failed_pages or ()) & offer.pages, lacks_files=lacks_files)


def _absent_from(job: JobRow, selected: PageSet) -> int | None:
    """Where an estimated document ends. None if the job has more pages than that, because a range was only blank."""
    if job.old_absent_from is None or (job.parsed_pages or 0) > len(selected.up_to(job.old_absent_from - 1)):
        return None
    return job.old_absent_from


def _offer_of_whole_result(job: JobRow, selected: PageSet) -> Offer:
    """An offer of every selected page, if the row proves that they are all the provider's, on this tier."""
    parsed_at = _parsed_at(job)
    is_complete = job.state == JobState.COMPLETED and not job.truncated
    has_local_pages = job.provenance in FROM_LOCAL_PARSER or job.local_pages > 0 or job.fallback_pages is not None
    may_have_other_tier = job.redoes is not None and job.copied_pages > 0 and not _is_whole(job)
    if parsed_at is None or not is_complete or has_local_pages or may_have_other_tier:
        return Offer()
    is_spreadsheet = bool(job.page_count and job.page_count.get("sheets"))
    if is_spreadsheet or job.parsed_pages is None or job.archive_bytes is None:
        return offer_of_pages(selected, parsed_at, sharing=Sharing.UNDIVIDED)
    stored = selected.first(job.parsed_pages)
    if _is_whole(job) and stored.last != len(stored):
        return Offer()  # If the provider numbered the selection from 1, these pages have kept the wrong numbers.
    if not job.pages_guessed:
        return offer_of_pages(stored, parsed_at)
    return replace(offer_of_pages(selected, parsed_at), absent_from=stored.last + 1)


def _has_copies(job: JobRow) -> bool:
    return job.reused_from is not None or job.copied_pages > 0


def _is_whole(job: JobRow) -> bool:
    return job.old_remaining_pages is None
