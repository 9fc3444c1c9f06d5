"""Keeps the bills that callers would have got by going straight to the provider, and what Parsegate saved on each.

One direct bill covers a request and its repetitions for as long as the provider's cache would have served them. The
first of their jobs to deliver a full result reports the saving: the price of its free pages, less whatever else
Parsegate pays for these requests. The saving is kept here and not on the job, so that no job has to lock another.

Parsegate may pay more for the requests than the whole direct bill. That excess is recorded on the attempts that paid
it, and usage reports deduct it.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Any, Final

from peewee import fn

from domain.errors import RequestRejected
from domain.job.documents import PageCount
from domain.job.fallback import has_mock_pages
from domain.job.states import JobState, Provenance
from domain.money.prices import Prices
from domain.money.savings import (
    PageOrigins,
    Request,
    Saving,
    has_uncertain_price,
    highest_price,
    price_of_free_pages,
)
from models.db.compiled_queries import Prepared, PreparedUpdate, create_once
from models.db.database import is_postgres, reading
from models.db.rows import columns_of
from models.jobs.corrections import of_same_submission
from models.service_tables import DirectBill
from models.tables import Attempt, Document, Job


def record_job(job: Job, *, cost_change: int, prices: Prices | None, now: datetime) -> None:
    """Enter a change of a job's cost, its completion, or both. Call it in the transaction that changes the job.

    Args:
        job: as it is after the change.
        prices: those of the day of the request if the job has just completed, and otherwise None.
    """
    earlier_jobs = _earlier_jobs(job)
    if delivered := next(filter(_has_reported_saving, earlier_jobs), None):
        # A direct caller would also pay to parse failed pages again, but not for pages that were local at first.
        if cost_change and job.local_pages < delivered.local_pages:
            _enter(job, now, cost_change, delivered=delivered)
    elif prices is not None and _has_full_result(job):
        _enter(job, now, cost_change, prices, earlier_jobs)
    elif cost_change:
        _enter(job, now, cost_change)


def predict_saving(request: Request, pages: PageOrigins, count: PageCount | None, prices: Prices) -> Saving:
    """What the job for a request would report if it were submitted now. For `count`, see `price_of_free_pages`."""
    with reading():
        bill, _ = _find_bill(request, request.sent_at, lock=False)
        if bill.job_id is not None:
            return Saving()
        return _price_of_free_pages(request, pages, count, prices).less(bill.spent)


def is_repeat(request: Request, tenant: str) -> bool:
    """Whether the provider's cache would serve a request now, after a job of the tenant that is not private."""
    with reading():
        bill, _ = _find_bill(request, request.sent_at, lock=False)
        first = None if bill.job_id is None else Job.get_or_none(Job.job_id == bill.job_id)
    return first is not None and first.tenant == tenant and not first.is_private


def _enter(
    payer: Job,
    now: datetime,
    cost_change: int,
    prices: Prices | None = None,
    earlier_jobs: Sequence[Job] = (),
    delivered: Job | None = None,
) -> None:
    """Add a cost, and with `prices` the job's result, to the bill that covers the job's request.

    A retry or redo of a job that has `delivered` a result belongs to that job's request.
    """
    job = delivered or payer
    if job.document.raw_sha256 is None:
        return  # A restored job may adopt a result before its file is fetched.
    request = _request_of(job)

    def add_to(bill: DirectBill, *, is_stored: bool) -> bool:
        before = columns_of(bill) if is_stored else None
        bill.spent += cost_change
        if bill.job_id == job.job_id:
            bill.own_cost += cost_change
        elif bill.job_id is None and prices is not None:
            _claim(bill, job, earlier_jobs, prices)
        if bill.may_be_uncached and not request.disables_cache and request.sent_at >= bill.sent_at:
            bill.may_be_uncached = False
            bill.cached_until = max(bill.cached_until, request.cached_until(now))
        _record_excess(bill, payer)
        return _save(bill, before)

    # Most requests are the first of their kind and save nothing. They take one statement.
    has_free_pages = job.copied_pages or job.local_pages
    is_done = not has_free_pages and add_to(_new_bill(request, now), is_stored=False)
    while not is_done:
        bill, is_stored = _find_bill(request, now, lock=True)
        is_done = add_to(bill, is_stored=is_stored)


def _claim(bill: DirectBill, job: Job, earlier_jobs: Sequence[Job], prices: Prices) -> None:
    """Make a job that has just delivered its result the one that reports a bill's saving."""
    on_this_bill = [other for other in earlier_jobs if other.tier == job.tier and other.created_at >= bill.sent_at]
    bill.job_id = job.job_id
    bill.own_cost = min(bill.spent, job.cost + sum(other.cost for other in on_this_bill))
    pages = _origins_of(job, earlier_jobs)
    count = None if job.page_count is None else PageCount(**job.page_count)
    # Pages that a retry took over from a cheaper tier are worth no more than they were there.
    requests = [_request_of(one) for one in (job, *earlier_jobs) if one is job or one.paid_pages]
    try:
        free = min((_price_of_free_pages(request, pages, count, prices) for request in requests), key=sum)
        bill.bought_price = highest_price(requests[0], pages.bought, count, prices)
    except RequestRejected:
        return  # The tier has lost its price while the job ran.
    bill.copied_price = free.reuse
    bill.local_price = free.routing


def _record_excess(bill: DirectBill, payer: Job) -> None:
    """Put a change of the bill's excess on the job that caused it. A new bill has one job, and so no excess."""
    bill.has_private_job = bill.has_private_job or payer.is_private
    bill.highest_cost = max(bill.highest_cost, payer.cost)
    if bill.job_id is None:
        return
    # Free pages count at their lowest price, so a job that bought them may show that the direct bill is higher.
    direct = max(bill.own_cost + bill.copied_price + bill.local_price, bill.highest_cost)
    change = max(0, bill.spent - direct) - bill.excess
    if not change:
        return
    # Without a private job, a request for only some of the pages has missed the provider's cache.
    column = Attempt.privacy_cost if bill.has_private_job else Attempt.routing_cost
    settled = Attempt.select(Attempt.attempt_id).where(Attempt.job == payer.job_id, Attempt.settled_at.is_null(False))
    last_settled = settled.order_by(Attempt.number.desc()).limit(1)
    if Attempt.update({column: column + change}).where(Attempt.attempt_id == last_settled).execute():
        bill.excess += change


def _save(bill: DirectBill, before: dict[str, Any] | None) -> bool:
    """Write a bill with its saving. Returns False if it is new, and another transaction has added it meanwhile."""
    overpaid = bill.spent - min(bill.own_cost, bill.bought_price)
    saving = Saving(bill.copied_price, bill.local_price).less(max(0, overpaid))
    bill.reuse_saved = saving.reuse
    bill.routing_saved = saving.routing
    if before is None:
        return create_once(DirectBill, **columns_of(bill)) is not None
    if changes := {name: value for name, value in columns_of(bill).items() if value != before[name]}:
        _UPDATE.run(changes, bill.request_key, bill.number)
    return True


# Finding a request's bill


def _find_bill(request: Request, now: datetime, *, lock: bool) -> tuple[DirectBill, bool]:
    """The bill that covers a request, and whether it is stored already. Only a quote needs no `lock`."""
    bill = last = (_LOCK_LAST if lock else _LAST).first(request.key)
    if last is None:
        return _new_bill(request, now), False
    if lock and request.sent_at < last.sent_at:  # A later request has overtaken this one.
        bill = (_LOCK_OPENED_AT if request.disables_cache else _LOCK_CACHED_AT).first(request.key, request.sent_at)
    if bill is not None and _covers(bill, request):
        return bill, True
    return _new_bill(request, now, last), False


def _covers(bill: DirectBill, request: Request) -> bool:
    if request.disables_cache:
        return request.sent_at == bill.sent_at  # It is always billed, so only its own bill does.
    return request.sent_at < bill.cached_until


def _new_bill(request: Request, now: datetime, last: DirectBill | None = None) -> DirectBill:
    bill = DirectBill(
        request_key=request.key,
        number=1,
        sent_at=request.sent_at,
        cached_until=request.cached_until(now),
        may_be_uncached=request.disables_cache,
        job_id=None,
    )
    if last is not None:
        bill.number = last.number + 1
        bill.cached_until = max(bill.cached_until, last.cached_until)
    return bill


def _last(key: Any) -> Any:
    return DirectBill.select().where(DirectBill.request_key == key).order_by(DirectBill.number.desc()).limit(1)


def _lock_cached_at(key: Any, at: Any) -> Any:
    query = DirectBill.select().where(DirectBill.request_key == key, DirectBill.cached_until > at)
    return _locked(query.order_by(DirectBill.number).limit(1))


def _lock_opened_at(key: Any, at: Any) -> Any:
    return _locked(DirectBill.select().where(DirectBill.request_key == key, DirectBill.sent_at == at))


def _locked(query: Any) -> Any:
    return query.for_update() if is_postgres() else query


_UPDATE: Final = PreparedUpdate(
    DirectBill,
    lambda key, number: (DirectBill.request_key == key) & (DirectBill.number == number),
    DirectBill.request_key,
    DirectBill.number,
)
_LAST: Final[Prepared[DirectBill]] = Prepared(_last, DirectBill.request_key)
_LOCK_LAST: Final[Prepared[DirectBill]] = Prepared(lambda key: _locked(_last(key)), DirectBill.request_key)
_LOCK_CACHED_AT: Final[Prepared[DirectBill]] = Prepared(_lock_cached_at, DirectBill.request_key, DirectBill.sent_at)
_LOCK_OPENED_AT: Final[Prepared[DirectBill]] = Prepared(_lock_opened_at, DirectBill.request_key, DirectBill.sent_at)


# What a job asked for and got


def _request_of(job: Job) -> Request:
    content_sha256 = str(job.document.raw_sha256)
    return Request(content_sha256=content_sha256, tier=job.tier, options=job.options, sent_at=job.created_at)


def _has_full_result(job: Job) -> bool:
    """True if a job delivered what the provider would have. A fallback or a truncated result is not that."""
    return job.state == JobState.COMPLETED and not has_mock_pages(job) and not job.truncated


def _has_reported_saving(job: Job) -> bool:
    """True if a job has had its turn to report a saving. Earlier releases stored one for any result."""
    has_stored_saving = job.state == JobState.COMPLETED and job.reuse_saved + job.routing_saved > 0
    return has_stored_saving or _has_full_result(job)


def _earlier_jobs(job: Job) -> list[Job]:
    """The jobs that a retry or redo continues, oldest first."""
    if job.redoes is None:
        return []
    query = Job.select(Job, Document).join(Document).where(of_same_submission(job), Job.created_at < job.created_at)
    return list(query.order_by(Job.created_at))


def _origins_of(job: Job, earlier_jobs: Sequence[Job]) -> PageOrigins:
    """Where a job's pages came from. A hit in the provider's own cache counts as bought, so it saves nothing."""
    copied = job.copied_pages
    if copied and job.parsed_pages is None and not job.pages_guessed:
        return PageOrigins(copied=job.pages or copied)  # The result is one text for all of the counted pages.
    if earlier_jobs:
        job_ids = [one.job_id for one in (job, *earlier_jobs)]
        delivered = Attempt.select(fn.coalesce(fn.sum(Attempt.parsed_pages), 0))
        bought = delivered.where(Attempt.job.in_(job_ids), Attempt.provenance != Provenance.STAND_IN).scalar()
        copied = max(0, min(copied, job.paid_pages - int(bought)))
    local = max(0, job.local_pages - job.blank_pages)
    return PageOrigins(bought=max(0, job.paid_pages - copied), copied=copied, local=local)


def _price_of_free_pages(request: Request, pages: PageOrigins, count: PageCount | None, prices: Prices) -> Saving:
    last_bill = None
    if (pages.copied or pages.local) and has_uncertain_price(request, count):
        assumed = Attempt.select().where(Attempt.job == DirectBill.job_id, Attempt.assumed)
        bought_in_full = DirectBill.select(DirectBill.own_cost).where(
            DirectBill.request_key == request.key,
            DirectBill.own_cost > 0,
            DirectBill.copied_price + DirectBill.local_price == 0,
            ~fn.EXISTS(assumed),
        )
        last_bill = bought_in_full.order_by(DirectBill.number.desc()).limit(1).scalar()
    return price_of_free_pages(request, pages, count, prices, last_bill=last_bill)
