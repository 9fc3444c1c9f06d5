"""`routing=auto`: parses a PDF's easy pages locally before the job is admitted, so that it pays only for the others.

Classifying holds no transaction and records nothing. Its outcome is committed in one step, so after a crash the job
either has its local pages or is classified again.
"""

from __future__ import annotations

from dataclasses import replace

from actors.context import LEASE, Context
from actors.results.parts import keep_pages
from actors.steps.parse_locally import lease_renewer, with_items
from actors.steps.reuse import work_key_of
from actors.transitions import apply
from domain.job import events
from domain.job.coverage import awaits_routing
from domain.job.documents import PageCount, ParsedDocument
from domain.job.page_sets import PageSet
from domain.job.routing import Unrouted, routing_note, why_unrouted
from domain.job.states import Provenance
from domain.money.amounts import ZERO
from domain.money.page_limits import PagePlan
from domain.settings import Mode
from models.jobs.duplicates import find_duplicates
from models.jobs.snapshot import Snapshot
from models.tables import Job


def route_pages(context: Context, snapshot: Snapshot, count: PageCount, plan: PagePlan) -> Snapshot:
    """Give a new job its easy pages, or record why it goes to the provider whole. Other jobs are left alone.

    Raises:
        Waiting: every parser is busy, or the job has moved on.
        NotFound: the document is missing from the store.
    """
    job = snapshot.job
    if not awaits_routing(job):
        return snapshot
    reason = why_unrouted(count, job.options, job.reader_format)
    if reason is None and _has_provider_result(context, job):
        reason = Unrouted.DUPLICATE
    if reason is not None:
        return _skip(context, snapshot, reason)

    selected = PageSet.selected_by(job.options).up_to(count.pages)
    with context.parser_bulkhead.permit(job.tenant), context.store.open(job.document.raw_path) as content:
        on_wait = lease_renewer(context, job, LEASE.total_seconds())
        classified = context.parsers.classify(content, pages=list(selected), on_wait=on_wait)
    if not classified.classes:
        return _skip(context, snapshot, Unrouted.UNREADABLE)

    reasons = {page.page_number: page.reason.value for page in classified.classes}
    pages = tuple(
        replace(page, provenance=Provenance.LOCAL, reason=reasons.pop(page.page_number)) for page in classified.pages
    )
    remaining = selected - PageSet.of(page.page_number for page in pages)
    saved = ZERO if context.mode_of(job) is Mode.MOCK else plan.amount(len(pages))
    with with_items(context, job, ParsedDocument(pages)) as parsed:
        why = f"{len(pages):,} of {len(selected):,} pages parsed locally"
        return keep_pages(context, snapshot, parsed, remaining, why=why, reasons=reasons, saved=saved)


def _skip(context: Context, snapshot: Snapshot, reason: Unrouted) -> Snapshot:
    note = routing_note(reason, snapshot.job.options, snapshot.job.reader_format)
    return apply(context, snapshot, events.RoutingSkipped(reason, note)).snapshot


def _has_provider_result(context: Context, job: Job) -> bool:
    """True if the job can copy an unrouted result, which is better than its own would be, and free."""
    if context.mode_of(job) is Mode.MOCK:
        return False
    return find_duplicates(work_key_of(context, job), context.settings, context.clock(), job=job).result_id is not None
