"""Prices a document and queues it for admission against the budgets."""

from dataclasses import asdict, replace
from typing import Final

from actors.admission.admit import admit_jobs_ahead, admit_waiting
from actors.admission.at_once import admit_at_once
from actors.admission.reservations import min_reservation, must_end_truncated, plan_job, price_above_quote
from actors.admission.waiting import queue_priced, review
from actors.context import LEASE, Context
from actors.crashes import attribute_errors_to
from actors.results.free_pages import take_free_pages
from actors.results.parts import finish_with_stored_pages
from actors.transitions import apply
from domain.errors import FileArchived, NotFound, Permanent, RequestRejected, Waiting
from domain.job import events
from domain.job.coverage import awaits_first_pages
from domain.job.documents import PageCount
from domain.job.duplicates import WorkKeys
from domain.job.failure_advice import ABOVE_QUOTE
from domain.job.local_kinds import LOCAL_KINDS
from domain.job.local_only import own_mode
from domain.job.options import check_options
from domain.job.states import WAITING, JobState
from domain.money.amounts import Millicredits, format_cost
from domain.money.page_limits import plan_pages
from domain.money.pricing import pricing_terms
from domain.ratelimit.parser_bulkhead import retry_delay_s
from domain.settings import Mode
from models.db.rows import build_row, columns_of
from models.jobs import queue, records
from models.jobs.duplicates import work_keys_of
from models.jobs.local_kinds import count_for_job
from models.jobs.schedule import claim_waiting
from models.jobs.snapshot import Snapshot
from models.leases import ADMISSION_ENQUEUED
from models.storage.document_file import open_document
from models.tables import Job
from parsegate_local.examined_file import ExaminedFile

MAX_PAGES: Final = 1_000_000
"""A higher page count indicates a broken or hostile file."""
WAITING_BATCH: Final = 200
"""How many waiting jobs one message rechecks."""


def check_budget(context: Context, snapshot: Snapshot) -> None:
    """Price a new job and admit or queue it, or review a job that is already queued."""
    job = snapshot.job
    if job.state not in WAITING:
        return
    if job.document.raw_sha256 is None:
        if job.state == JobState.DEFERRED:  # requeued without its document; see `events.Retried`
            context.enqueue("fetch_source", job_id=job.job_id)
        return
    if job.queue_rank is not None:
        review(context, job)
        return
    try:
        if must_end_truncated(context, snapshot):
            finish_with_stored_pages(context, snapshot, why="no budget for more pages")
        else:
            _prepare_and_admit(context, snapshot)
    except Waiting as error:
        records.postpone(job, context.after(retry_delay_s(error)), message=str(error), counts=False)
    except Permanent as error:
        apply(context, snapshot, events.PricingFailed(error=error))


def check_waiting(context: Context) -> None:
    """Admit the jobs that can start, and recheck the waiting jobs that are due.

    One message covers all of them: otherwise ten thousand messages about waiting jobs would delay another tenant's new
    document.
    """
    ADMISSION_ENQUEUED.release()
    started_at = context.clock()
    admission_pass = admit_waiting(context)
    for _ in range(WAITING_BATCH):
        # Claim one at a time, so that a job that causes an error does not block the others.
        claimed = claim_waiting(started_at, context.clock() + LEASE, 1)
        if not claimed:
            return
        for job_id in claimed:
            with attribute_errors_to(job_id):
                review(context, records.get_job(job_id), admission_pass, started_at)


def _prepare_and_admit(context: Context, snapshot: Snapshot) -> None:
    """Count a job's pages, give it those that are free, and have it admitted for the others."""
    job = snapshot.job
    prices = context.settings.prices_at(context.clock())
    check_options(job.tier, job.options, prices.tiers)
    count = _count_pages(context, job)
    limits = plan_pages(count, pricing_terms(job.tier, job.options, prices))
    keys = WorkKeys()  # A local kind neither copies nor retires what the provider made of the same bytes.
    if count.kind not in LOCAL_KINDS:
        keys = work_keys_of(job, context.settings, context.upload_name_of(job.document))
    is_local = context.mode_of(job) is Mode.LOCAL
    pricing = events.Pricing(
        pages=limits.wanted,
        pages_guessed=count.guessed,
        page_count=asdict(count) if count.guessed else None,
        estimate=limits.amount(limits.minimum),
        work_key=keys.own,
        retired_key=None if is_local else keys.retired,
        shared_key=keys.shared,
    )

    def with_free_pages(waiting: Snapshot) -> Snapshot | None:
        counted = apply(context, waiting, events.Counted(pricing=pricing))
        return take_free_pages(context, counted.snapshot, count, limits) if counted else None

    # Most jobs get no free pages, and their count is written together with their admission.
    current = with_free_pages(snapshot) if awaits_first_pages(job) else snapshot
    while current is not None and not _admit(context, current, pricing):
        current = with_free_pages(current)


def _admit(context: Context, snapshot: Snapshot, pricing: events.Pricing, *, may_clear_queue: bool = True) -> bool:
    """Admit or queue a job. Returns False, and leaves it unchanged, if other jobs provide some of its pages."""
    job = build_row(Job, columns_of(snapshot.job) | vars(pricing), document=snapshot.job.document)
    job.estimate = min_reservation(context, job)
    pricing = replace(pricing, estimate=Millicredits(job.estimate))
    if (price := price_above_quote(context, job)) is not None:
        _stop_at_quote(context, snapshot, pricing, price)
        return True
    priced = Snapshot(job, snapshot.attempts)
    if admit_at_once(context, priced, pricing):
        return True
    if not plan_job(context, job).is_ready_to_parse:
        return False
    backlog = queue.backlog()
    if may_clear_queue and admit_jobs_ahead(context, job, backlog):
        return _admit(context, snapshot, pricing, may_clear_queue=False)
    queue_priced(context, priced, pricing, backlog)
    return True


def _stop_at_quote(context: Context, snapshot: Snapshot, pricing: events.Pricing, price: Millicredits) -> None:
    """End a retry that costs more than was confirmed. It keeps the pages that it has bought."""
    if any(attempt.parsed_pages for attempt in snapshot.attempts):
        finish_with_stored_pages(context, snapshot, why="more pages would cost more than was quoted")
        return
    usd_per_credit = context.settings.prices_at(context.clock()).usd_per_credit
    quoted = format_cost(snapshot.job.quoted_price or 0, usd_per_credit)
    message = f"The job costs {format_cost(price, usd_per_credit)}, but was confirmed at a guess of {quoted}."
    apply(context, snapshot, events.PricingFailed(error=RequestRejected(message, reason=ABOVE_QUOTE), pricing=pricing))


def _count_pages(context: Context, job: Job) -> PageCount:
    """Count or estimate the pages that a job's stored document is priced for.

    Raises:
        RequestRejected: the document cannot be priced.
        NotFound: the document is missing from the store.
        Waiting: every parser is busy.
    """
    document = job.document
    try:
        with context.counter_bulkhead.permit(job.tenant), open_document(context.store, job) as content:
            file = ExaminedFile(context.parsers, content, document.filename)
            counted = file.pages
            count = count_for_job(job, file)
            if count.kind not in LOCAL_KINDS and own_mode(job) is not Mode.LOCAL:
                count = replace(count, has_unstated_encoding=file.has_unstated_encoding)
    except FileArchived:
        raise
    except NotFound as error:
        raise NotFound(
            f"The document is missing from the file store. Submit it with a new document_id. {error}"
        ) from error
    if counted.pages > MAX_PAGES:
        raise RequestRejected(
            f"The document declares {counted.pages:,} pages, and the limit is {MAX_PAGES:,}. Split it.",
            reason="TOO_MANY_PAGES",
        )
    return count
