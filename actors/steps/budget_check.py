"""What a document may cost, before anything is sent, and its place among those that wait for the budget."""

from __future__ import annotations

from dataclasses import asdict
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.admission.admission_pass import Round, keys_of
from actors.admission.admit import (
    admit_free,
    admit_waiting,
    hold_back,
    may_be_mocked,
    over_a_whole_window,
    refuse_for_good,
    wait_for_headroom,
)
from actors.admission.page_plans import least_price
from actors.context import LEASE, Services
from actors.recovery.poison import about
from actors.steps.finish import fail_job, reject_job
from actors.steps.reuse import find_result, work_key_of
from domain.errors import NotFound, OrderRefused, Permanent, Waiting
from domain.job.documents import PageCount
from domain.job.options import check_options
from domain.job.states import JobState
from domain.money.page_limits import PagePlan, plan_pages
from domain.money.pricing import terms_of
from llamaparse.router import Way
from models.jobs import queue, records
from models.jobs.schedule import claim_waiting, waiting_nudge_came
from models.money import budgets
from models.tables import Job

MOST_PAGES: Final = 1_000_000
"""More than this is no count but a broken or hostile file."""
BUSY_S: Final = 2.0
"""Seconds after which a document that nobody was free to count is looked at again."""
WAITING_BATCH: Final = 200
"""How many waiting documents one message looks at again."""
SECONDS_A_DOCUMENT: Final = 0.2
"""At the provider's published pace, 50 in 10 s: how soon a waiting document is looked at again, for each before it."""


def check_budget(services: Services, job_id: UUID) -> None:
    """Price a document, give it its place in the queue, and admit whoever may go now.

    Raises:
        StoreUnavailable: our own store or database can't be used now.
    """
    job = records.find_job(job_id)
    if job is None or job.state not in records.WAITING:
        return
    if job.document.raw_sha256 is None:
        if job.state == JobState.DEFERRED:  # see `actors.steps.retry`
            services.nudge("fetch_source", job_id=job_id)
        return
    is_new = job.turn is None
    if is_new and not _enqueue(services, job):
        return
    if not admit_free(services, job):
        begun_at = services.clock()
        _wait_on(services, job_id, admit_waiting(services, newcomer=job_id if is_new else None), begun_at)


def check_waiting(services: Services) -> None:
    """Admit whoever may go, and look again at those that wait and are due.

    One message for all of them: they go in one order anyhow, and ten thousand messages about documents that wait would
    stand before the one about another tenant's new document.

    Raises:
        StoreUnavailable: our own store or database can't be used now.
    """
    waiting_nudge_came(services.clock())
    begun_at, done = services.clock(), admit_waiting(services)
    for _ in range(WAITING_BATCH):
        # One by one: what can't be looked at holds up nobody else, and is claimed for a while.
        claimed = claim_waiting(begun_at, services.clock() + LEASE, 1)
        if not claimed:
            return
        for job_id in claimed:
            with about(job_id):
                if not admit_free(services, records.get_job(job_id)):
                    _wait_on(services, job_id, done, begun_at)


def _wait_on(services: Services, job_id: UUID, done: Round, begun_at: datetime) -> None:
    """What becomes of a job that has its place, after a round of admissions.

    Who was woken since the round began may have been refused before what he waits for came free: he stays due.
    """
    if job_id in done.admitted:
        return
    with records.owning(job_id) as job:
        was_woken = job.due_at is not None and begun_at < job.due_at <= services.clock()
        if job.turn is None or job.state not in records.WAITING or was_woken:
            return
        if (amount := least_price(services, job)) != job.estimate:
            queue.set_estimate(job, amount)
        shortage = done.shortage_for(job)
        beyond = done.too_dear_for(job)
        if beyond is not None:
            refuse_for_good(services, job, beyond)
        elif shortage is None:
            _wait_for_turn(services, job)
        elif not wait_for_headroom(services, job, done):
            hold_back(services, job, shortage)


def _enqueue(services: Services, job: Job) -> bool:
    """Price a document and let it wait; False if it has ended instead."""
    try:
        prices = services.settings.prices_at(services.clock())
        check_options(job.tier, job.options, prices.tiers)
        count = _count(services, job)
        plan = plan_pages(count, terms_of(job.tier, job.options, prices))
        job.work_key = work_key_of(services, job)
        _check_fits_a_window(services, job, plan)
    except Waiting as error:
        records.postpone(job, services.after(BUSY_S), message=str(error), counts=False)
        return False
    except Permanent as error:
        with records.owning(job.job_id) as owned:
            if owned.state not in records.WAITING or owned.turn is not None:
                return False  # a budget was raised meanwhile, and it has its place
            if error.reason == "over_a_whole_window":
                reject_job(services, owned, error)
            else:
                fail_job(services, owned, error, who="check_budget")
        return False
    return queue.enqueue(
        job,
        pages=plan.wanted,
        pages_guessed=count.guessed,
        page_count=asdict(count) if count.guessed else None,
        estimate=plan.amount(plan.least),
        work_key=job.work_key,
        due_at=services.clock() + LEASE,
    )


def _check_fits_a_window(services: Services, job: Job, plan: PagePlan) -> None:
    """Refuse what can never be reserved, however long it waits.

    Raises:
        OrderRefused: its estimate exceeds the whole limit of one of its budgets, and there is no result to copy.
    """
    if services.route_of(job) is Way.LOCAL or may_be_mocked(services, job):
        return
    for balance in budgets.balances_of(keys_of(job), services.clock(), services.settings.budget_timezone):
        if balance.limit is None or plan.estimate <= balance.limit:
            continue
        if find_result(services, job) is None:
            raise over_a_whole_window(services, plan, balance.key, balance.limit)


def _wait_for_turn(services: Services, job: Job) -> None:
    position = queue.queue_position(job)
    due_at = services.clock() + max(LEASE, timedelta(seconds=position * SECONDS_A_DOCUMENT))
    records.postpone(job, due_at, message=f"Queued for admission. Jobs ahead: {position:,}.", counts=False)


def _count(services: Services, job: Job) -> PageCount:
    """The pages of a stored document, counted or estimated.

    Raises:
        OrderRefused: it can't be priced.
        NotFound: its bytes are gone from the store.
        Waiting: it can't be counted now.
    """
    document = job.document
    try:
        with services.turns.of(job.tenant), services.store.open(document.raw_path) as content:
            counted = services.parsers.count(content, document.filename)
    except NotFound as error:
        raise NotFound(f"The document is missing from the file store. Submit it again. {error}") from error
    if counted.pages > MOST_PAGES:
        raise OrderRefused(
            f"The document declares {counted.pages:,} pages, and the limit is {MOST_PAGES:,}. Split it.",
            reason="TOO_MANY_PAGES",
        )
    return counted
