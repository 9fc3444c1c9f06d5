"""Finds the pages of a quoted document that other jobs have already paid for."""

from dataclasses import replace
from datetime import datetime

from domain.errors import RequestRejected
from domain.job.coverage import offer_of
from domain.job.offers import Sharing
from domain.job.page_ranges import billable_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.plan import Plan
from domain.job.submission import Submission
from domain.settings import Settings
from gateway.v1.money.page_counts import Counted
from models.jobs.known_pages import plan_submission
from models.jobs.records import get_job


def with_reused_pages(settings: Settings, now: datetime, submission: Submission, document: Counted) -> Counted:
    """An uploaded document with the pages that its job would copy.

    Pages that another job is still paying for keep their price, because that job may fail.
    """
    if document.sha256 is None:
        return document
    try:
        selected_count = billable_pages(document.pages.pages, submission.options.get("page_ranges") or {})
        plan = plan_submission(
            settings,
            now,
            sha256=document.sha256,
            filename=document.upload_name,
            tier=submission.tier,
            options=submission.options,
            tenant=submission.tenant,
            private_user=submission.private_user,
            count=document.pages,
            easy=document.easy,
            encoding=submission.encoding,
        )
    except RequestRejected:
        return document  # Pricing reports it.
    if not plan.copy:
        return document
    document = replace(document, copied_pages=_count_copies(plan, is_estimate=document.pages.guessed))
    if document.local_pages is not None:
        document = replace(document, local_pages=len(plan.easy))
    if not plan.buy and not plan.wait_for:
        return replace(document, reused_pages=selected_count - len(plan.easy))
    copied = EMPTY
    for pages in plan.copy.values():
        copied |= pages
    # If the count is an estimate, the copied pages may go beyond it, and at least one is left to pay for.
    counted = PageSet.selected_by(submission.options).first(selected_count)
    reused = (copied & counted).first(selected_count - 1)
    return replace(document, reused_pages=len(reused), reused_ranges=reused)


def _count_copies(plan: Plan, *, is_estimate: bool) -> int:
    """The number of pages that a plan copies. For an estimated document, it also names pages that do not exist."""
    if not is_estimate:
        return sum(len(pages) for pages in plan.copy.values())
    count = 0
    for job_id, pages in plan.copy.items():
        source = get_job(job_id)
        offer = offer_of(source)
        count += source.paid_pages if offer.sharing is Sharing.UNDIVIDED else len(pages - offer.absent)
    return count
