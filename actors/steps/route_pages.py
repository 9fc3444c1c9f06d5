"""`routing=auto`: parses a PDF's easy pages locally before the job is admitted, so that it pays only for the others.

Classifying holds no transaction and records nothing. Its outcome is committed in one step, so after a crash the job
either has its local pages or is classified again.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace

from actors.context import LEASE, Context
from actors.results.merging import NO_PAGES, merged, read_stored
from actors.results.parts import keep_pages
from actors.steps.parse_locally import lease_renewer, with_items
from actors.steps.reuse import outdated_duplicate, work_key_of
from actors.transitions import apply
from domain.errors import ResultLost
from domain.job import events
from domain.job.coverage import awaits_routing
from domain.job.documents import PageCount, ParsedDocument, ParsedPage
from domain.job.page_sets import PageSet
from domain.job.routing import Unrouted, routing_note, why_unrouted
from domain.job.states import Provenance
from domain.money.amounts import ZERO
from domain.money.page_limits import PagePlan
from domain.settings import Mode
from models.jobs.duplicates import find_duplicates
from models.jobs.redo import job_with_result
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
    easy, reasons = classify_pages(context, job, selected)
    if not easy and not reasons:
        return _skip(context, snapshot, Unrouted.UNREADABLE)
    with suppress(ResultLost):
        if (paid := _paid_pages_of_duplicate(context, job)).pages:
            return _keep(context, snapshot, plan, selected, easy, reasons, paid)
    return _keep(context, snapshot, plan, selected, easy, reasons, NO_PAGES)


def classify_pages(context: Context, job: Job, numbers: PageSet) -> tuple[tuple[ParsedPage, ...], dict[int, str]]:
    """Return the easy pages, parsed, and the reason of each hard one. Both are empty if the PDF cannot be read."""
    with context.parser_bulkhead.permit(job.tenant), context.store.open(job.document.raw_path) as content:
        on_wait = lease_renewer(context, job, LEASE.total_seconds())
        classified = context.parsers.classify(content, pages=list(numbers), on_wait=on_wait)
    reasons = {page.page_number: page.reason.value for page in classified.classes}
    easy = tuple(
        replace(page, provenance=Provenance.LOCAL, reason=reasons.pop(page.page_number)) for page in classified.pages
    )
    return easy, reasons


def _paid_pages_of_duplicate(context: Context, job: Job) -> ParsedDocument:
    """The provider's pages in a result that cannot be copied whole, because its local pages are outdated."""
    source = None if context.mode_of(job) is Mode.MOCK else outdated_duplicate(context, job)
    if source is None:
        return NO_PAGES
    stored = read_stored(context.store, job_with_result(source))
    paid = (page for page in stored.pages if page.provenance in {Provenance.REAL, Provenance.CACHED})
    return replace(stored, pages=tuple(replace(page, provenance=Provenance.CACHED) for page in paid))


def _keep(
    context: Context,
    snapshot: Snapshot,
    plan: PagePlan,
    selected: PageSet,
    easy: Sequence[ParsedPage],
    reasons: Mapping[int, str],
    paid: ParsedDocument,
) -> Snapshot:
    job = snapshot.job
    copied = PageSet.of(page.page_number for page in paid.pages)
    local = ParsedDocument(tuple(page for page in easy if page.page_number not in copied))
    remaining = selected - copied - PageSet.of(page.page_number for page in local.pages)
    saved = ZERO if context.mode_of(job) is Mode.MOCK else plan.amount(len(local.pages))
    why = f"{len(local.pages):,} of {len(selected):,} pages parsed locally"
    with ExitStack() as stack:
        parsed = stack.enter_context(with_items(context, job, local))
        if copied:
            parsed = stack.enter_context(merged(context.store, job.job_id, paid, parsed, PageSet()))
            why += f", {len(copied):,} copied from an earlier job"
        return keep_pages(context, snapshot, parsed, remaining, why=why, reasons=reasons, saved=saved)


def _skip(context: Context, snapshot: Snapshot, reason: Unrouted) -> Snapshot:
    note = routing_note(reason, snapshot.job.options, snapshot.job.reader_format)
    return apply(context, snapshot, events.RoutingSkipped(reason=reason, note=note)).snapshot


def _has_provider_result(context: Context, job: Job) -> bool:
    """True if the job can copy an unrouted result, which is better than its own would be, and free."""
    if context.mode_of(job) is Mode.MOCK:
        return False
    return find_duplicates(work_key_of(context, job), context.settings, context.clock(), job=job).result_id is not None
