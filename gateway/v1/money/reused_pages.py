"""Finds the pages of a quoted document that other jobs have already paid for."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from domain.errors import RequestRejected
from domain.job.page_ranges import billable_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.submission import Submission
from domain.settings import Settings
from gateway.v1.money.page_counts import Counted
from models.jobs.known_pages import plan_submission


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
            count=document.pages,
            easy=document.easy,
        )
    except RequestRejected:
        return document  # Pricing reports it.
    if not plan.copy:
        return document
    if document.local_pages is not None:
        document = replace(document, local_pages=len(plan.easy))
    if not plan.buy and not plan.wait_for:
        return replace(document, reused_pages=selected_count - len(plan.easy))
    copied = EMPTY
    for pages in plan.copy.values():
        copied |= pages
    # If the count is an estimate, the copied pages may go beyond it, and at least one is left to pay for.
    counted = PageSet.selected_by(submission.options).first(selected_count)
    return replace(document, reused_pages=min(len(copied & counted), selected_count - 1))
