"""Prices a document and queues it for admission against the budgets."""

from __future__ import annotations

from dataclasses import asdict
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.admission.admission_pass import AdmissionPass, budget_keys
from actors.admission.admit import (
    admit_free,
    admit_waiting,
    handle_shortage,
    may_fall_back,
    over_a_whole_window,
    refuse_oversized,
    wait_for_headroom,
)
from actors.admission.page_plans import min_reservation
from actors.context import LEASE, Context
from actors.recovery.poison import attribute_errors_to
from actors.steps.finish import fail_job, reject_job
from actors.steps.reuse import find_duplicates, work_key_of
from domain.errors import NotFound, OrderRefused, Permanent, Waiting
from domain.job.documents import PageCount
from domain.job.options import check_options
from domain.job.states import JobState
from domain.money.page_limits import PagePlan, plan_pages
from domain.money.pricing import pricing_terms
from llamaparse.router import Engine
from models.jobs import queue, records
from models.jobs.schedule import claim_waiting, release_waiting_message
from models.money import budgets
from models.tables import Job

MAX_PAGES: Final = 1_000_000
"""A higher page count indicates a broken or hostile file."""
BUSY_RETRY_S: Final = 2.0
"""The delay before counting a document again when every parser was busy."""
WAITING_BATCH: Final = 200
"""How many waiting jobs one message rechecks."""
SECONDS_PER_DOCUMENT: Final = 0.2
"""Added to a waiting job's recheck delay for each job ahead. The provider's published limit is 50 in 10 s."""


def check_budget(context: Context, job_id: UUID) -> None:
    """Price a document, add it to the admission queue, and admit the jobs that can start now."""
    job = records.find_job(job_id)
    if job is None or job.state not in records.WAITING:
        return
    if job.document.raw_sha256 is None:
        if job.state == JobState.DEFERRED:  # requeued without its document; see `actors.steps.retry`
            context.enqueue("fetch_source", job_id=job_id)
        return
    is_new = job.turn is None
    if is_new and not _price_and_queue(context, job):
        return
    if not admit_free(context, job):
        started_at = context.clock()
        _handle_not_admitted(context, job_id, admit_waiting(context, newcomer=job_id if is_new else None), started_at)


def check_waiting(context: Context) -> None:
    """Admit the jobs that can start, and recheck the waiting jobs that are due.

    One message covers all of them: otherwise ten thousand messages about waiting jobs would delay another tenant's new
    document.
    """
    release_waiting_message(context.clock())
    started_at, admission_pass = context.clock(), admit_waiting(context)
    for _ in range(WAITING_BATCH):
        # Claim one at a time, so that a job that causes an error does not block the others.
        claimed = claim_waiting(started_at, context.clock() + LEASE, 1)
        if not claimed:
            return
        for job_id in claimed:
            with attribute_errors_to(job_id):
                if not admit_free(context, records.get_job(job_id)):
                    _handle_not_admitted(context, job_id, admission_pass, started_at)


def _handle_not_admitted(context: Context, job_id: UUID, admission_pass: AdmissionPass, started_at: datetime) -> None:
    """Defer, reject or reschedule a queued job that an admission pass did not admit.

    A job that was woken during the pass stays due: budget may have been released after the pass refused it.
    """
    if job_id in admission_pass.admitted:
        return
    with records.lock_job(job_id) as job:
        was_woken = job.due_at is not None and started_at < job.due_at <= context.clock()
        if job.turn is None or job.state not in records.WAITING or was_woken:
            return
        if (amount := min_reservation(context, job)) != job.estimate:
            queue.set_estimate(job, amount)
        shortage = admission_pass.shortage_for(job)
        exceeded = admission_pass.oversized_for(job)
        if exceeded is not None:
            refuse_oversized(context, job, exceeded)
        elif shortage is None:
            _wait_in_queue(context, job)
        elif not wait_for_headroom(context, job, admission_pass):
            handle_shortage(context, job, shortage)


def _price_and_queue(context: Context, job: Job) -> bool:
    """Price a document and add it to the admission queue. Return False if it was not queued."""
    try:
        prices = context.settings.prices_at(context.clock())
        check_options(job.tier, job.options, prices.tiers)
        count = _count_pages(context, job)
        plan = plan_pages(count, pricing_terms(job.tier, job.options, prices))
        job.work_key = work_key_of(context, job)
        _check_fits_a_window(context, job, plan)
    except Waiting as error:
        records.postpone(job, context.after(BUSY_RETRY_S), message=str(error), counts=False)
        return False
    except Permanent as error:
        with records.lock_job(job.job_id) as locked:
            if locked.state not in records.WAITING or locked.turn is not None:
                return False  # another worker queued it after a budget was raised
            if error.reason == "over_a_whole_window":
                reject_job(context, locked, error)
            else:
                fail_job(context, locked, error, who="check_budget")
        return False
    return queue.enqueue(
        job,
        pages=plan.wanted,
        pages_guessed=count.guessed,
        page_count=asdict(count) if count.guessed else None,
        estimate=plan.amount(plan.minimum),
        work_key=job.work_key,
        due_at=context.clock() + LEASE,
    )


def _check_fits_a_window(context: Context, job: Job, plan: PagePlan) -> None:
    """Raise `OrderRefused` if the estimate exceeds a budget's whole limit and there is no result to reuse."""
    if context.route_of(job) is Engine.LOCAL or may_fall_back(context, job):
        return
    for balance in budgets.find_balances(budget_keys(job), context.clock(), context.settings.budget_timezone):
        if balance.limit is None or plan.estimate <= balance.limit:
            continue
        if find_duplicates(context, job).result_id is None:
            raise over_a_whole_window(context, plan, balance.key, balance.limit)


def _wait_in_queue(context: Context, job: Job) -> None:
    position = queue.queue_position(job)
    due_at = context.clock() + max(LEASE, timedelta(seconds=position * SECONDS_PER_DOCUMENT))
    records.postpone(job, due_at, message=f"Queued for admission. Jobs ahead: {position:,}.", counts=False)


def _count_pages(context: Context, job: Job) -> PageCount:
    """Count or estimate the pages of a stored document.

    Raises:
        OrderRefused: the document cannot be priced.
        NotFound: the document is missing from the store.
        Waiting: every parser is busy.
    """
    document = job.document
    try:
        with context.parser_bulkhead.permit(job.tenant), context.store.open(document.raw_path) as content:
            counted = context.parsers.count(content, document.filename)
    except NotFound as error:
        raise NotFound(f"The document is missing from the file store. Submit it again. {error}") from error
    if counted.pages > MAX_PAGES:
        raise OrderRefused(
            f"The document declares {counted.pages:,} pages, and the limit is {MAX_PAGES:,}. Split it.",
            reason="TOO_MANY_PAGES",
        )
    return counted
