"""Plans a submission that has no job yet, as its job would be planned. For quotes and advisory checks."""

from collections.abc import Mapping
from dataclasses import asdict
from datetime import datetime
from typing import Any
from uuid import UUID

from domain.job.coverage import coverage_of
from domain.job.documents import PageCount
from domain.job.duplicates import work_keys_for
from domain.job.page_ranges import billable_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.plan import Plan, plan
from domain.job.states import JobState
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
) -> Plan:
    """Where the pages would come from. `buy` is open-ended if the count is an estimate.

    Args:
        private_user: as for `work_keys_for`.
        easy: the pages that routing would keep local.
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
    return plan(coverage_of(job), find_duplicates(job, settings, now).known, easy=easy)
