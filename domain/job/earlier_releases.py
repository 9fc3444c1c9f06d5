"""Decodes the rows that earlier releases wrote. No other module knows what their columns meant.

Those releases had two kinds of job. A "whole" job got its result in one request, and recorded no coverage. Any other
job recorded the pages that it still needed. A job's next event writes today's columns.
"""

from __future__ import annotations

from domain.job.columns import JobColumns
from domain.job.page_sets import EMPTY, PageSet
from domain.job.rows import AttemptRow, JobRow
from domain.job.states import AttemptState, JobState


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
    return {"done_pages": str(done), "inherited_pages": inherited}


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


def _is_whole(job: JobRow) -> bool:
    return job.old_remaining_pages is None
