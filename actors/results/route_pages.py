"""`routing=auto`: parses a PDF's easy pages locally before the job is admitted, so that it pays only for the others.

Classifying holds no transaction and records nothing. Its outcome is committed in one step, so after a crash the job
either has its local pages or is classified again.
"""

from __future__ import annotations

from dataclasses import replace

from actors.admission.reservations import plan_job
from actors.context import LEASE, Context
from actors.results.parse_locally import lease_renewer, with_items
from actors.results.parts import store_part
from actors.transitions import apply
from domain.job import events
from domain.job.documents import PageCount, ParsedDocument, ParsedPage
from domain.job.page_sets import PageSet
from domain.job.parts import Part, numbers_of
from domain.job.routing import Unrouted, routing_note, why_unrouted
from domain.job.states import Provenance
from domain.money.amounts import ZERO
from domain.money.page_limits import PagePlan
from domain.settings import Mode
from models.jobs.snapshot import Snapshot
from models.lifecycle import Outcome
from models.tables import Job


def route_pages(context: Context, snapshot: Snapshot, missing: PageSet, count: PageCount, limits: PagePlan) -> Outcome:
    """Give a counted job its easy pages, or record why it gets all of them from the provider.

    Args:
        missing: the pages to classify; none if the provider's version of each can be copied.

    Raises:
        Waiting: every parser is busy, or the job has moved on.
        NotFound: the document is missing from the store.
    """
    job = snapshot.job
    if (reason := why_unrouted(count, job.options, job.reader_format)) is not None:
        return _skip(context, snapshot, reason)
    if not missing:
        return _skip(context, snapshot, Unrouted.DUPLICATE)

    easy, reasons = classify_pages(context, job, missing)
    if not easy and not reasons:
        return _skip(context, snapshot, Unrouted.UNREADABLE)
    local = ParsedDocument(easy)
    plan = plan_job(context, job, easy=numbers_of(local))
    if easy and not plan.easy:
        return _skip(context, snapshot, Unrouted.DUPLICATE)  # Another job has stored the pages meanwhile.
    remaining = missing - plan.easy
    saved = ZERO if context.mode_of(job) is Mode.MOCK else limits.amount(len(easy))
    with with_items(context, job, local) as parsed:
        part = Part(
            parsed=parsed,
            provenance=Provenance.LOCAL,
            why=f"{len(easy):,} of {len(missing):,} pages parsed locally",
            remaining=remaining,
            reasons=reasons,
            job_columns={"routing_saved": saved, "estimate": limits.amount(len(remaining))},
        )
        return store_part(context, snapshot, part)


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


def _skip(context: Context, snapshot: Snapshot, reason: Unrouted) -> Outcome:
    note = routing_note(reason, snapshot.job.options, snapshot.job.reader_format)
    return apply(context, snapshot, events.RoutingSkipped(reason=reason, note=note))
