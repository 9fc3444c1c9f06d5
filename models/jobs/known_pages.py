"""Plans a submission or a retry that has no job yet, as its job would be planned. For quotes and advisory checks."""

from collections.abc import Mapping
from dataclasses import asdict
from datetime import datetime
from typing import Any
from uuid import UUID

from domain.job.coverage import Coverage, coverage_of, wanted_pages
from domain.job.documents import PageCount
from domain.job.duplicates import work_keys_for
from domain.job.page_ranges import billable_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.plan import Plan, plan
from domain.job.states import JobState
from domain.result.provider_encoding import knows_encoding_better
from domain.settings import Settings
from models.jobs.duplicates import find_duplicates
from models.tables import Document, Job


def plan_submission(
    settings: Settings,
    now: datetime,
    *,
    sha256: str,
    filename: str,
    tier: str,
    options: Mapping[str, Any],
    tenant: str,
    private_user: UUID | None,
    count: PageCount,
    easy: PageSet = EMPTY,
    encoding: str | None = None,
) -> Plan:
    """Where the pages would come from. `buy` is open-ended if the count is an estimate.

    Args:
        private_user: as for `work_keys_for`.
        easy: the pages that routing would keep local.
        encoding: the one that the submission states.
    """
    keys = work_keys_for(settings, sha256, filename, tier, options, tenant, private_user)
    job = Job(
        job_id=UUID(int=0),
        document=Document(user_id=private_user, raw_sha256=sha256, filename=filename),
        tenant=tenant,
        is_private=private_user is not None,
        state=JobState.RECEIVED,
        tier=tier,
        options=options,
        pages=billable_pages(count.pages, options.get("page_ranges") or {}),
        pages_guessed=count.guessed,
        page_count=asdict(count) if count.guessed else None,
        local_pages=len(easy),
        work_key=keys.own,
        shared_key=keys.shared,
    )
    prefers_easy = knows_encoding_better(job.page_count, encoding=encoding, charset=None)
    return plan(coverage_of(job), find_duplicates(job, settings, now).known, easy=easy, prefers_easy=prefers_easy)


def find_unpaid_pages(
    settings: Settings, now: datetime, last: Job, pages: PageSet, *, upload_name: str, tier: str, is_private: bool
) -> PageSet:
    """The pages that a retry could not copy from other jobs. They are open-ended if the count is an estimate.

    That includes those which another job is still paying for, because it may fail.

    Args:
        last: the counted job that the retry repeats.
        pages: those that the retry parses; none stands for the whole document.
        upload_name, tier, is_private: those of the retry.
    """
    document = last.document
    private_user = document.user_id if is_private else None
    keys = work_keys_for(settings, str(document.raw_sha256), upload_name, tier, last.options, last.tenant, private_user)
    retry = Job(
        job_id=UUID(int=0),
        document=document,
        tenant=last.tenant,
        is_private=is_private,
        state=JobState.RECEIVED,
        tier=tier,
        options=last.options,
        pages=last.pages,
        pages_guessed=last.pages_guessed,
        page_count=last.page_count,
        parsed_pages=last.parsed_pages if pages else None,
        failed_pages=last.failed_pages,
        work_key=keys.own,
        shared_key=keys.shared,
    )
    others = [known for known in find_duplicates(retry, settings, now).known if known.job_id != last.job_id]
    planned = plan(Coverage(pages or wanted_pages(retry)), others)
    return planned.buy | planned.wait_for
