"""`routing=auto`: parses the easy pages locally before the job is admitted, so that it pays only for the others.

A file that is not a PDF is easy as a whole or not at all, so its local pages never join those of the provider.

Classifying holds no transaction and records nothing. Its outcome is committed in one step, so after a crash the job
either has its local pages or is classified again.
"""

from dataclasses import replace

from actors.admission.reservations import plan_job
from actors.context import Context
from actors.results.parse_lease import parse_lease
from actors.results.parse_locally import with_items
from actors.results.parts import store_part
from actors.transitions import apply
from domain.job import events
from domain.job.columns import JobColumns
from domain.job.documents import PageCount, ParsedDocument, ParsedPage
from domain.job.page_classes import ClassifiedPages, PageReason
from domain.job.page_sets import PageSet
from domain.job.parts import Part
from domain.job.routing import Unrouted, easy_pages, routing_note, why_not_kept, why_unrouted
from domain.job.states import Provenance
from domain.money.amounts import ZERO
from domain.money.page_limits import PagePlan
from models.jobs.snapshot import Snapshot
from models.lifecycle import Outcome
from models.storage.document_file import open_document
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
    if (unrouted := why_unrouted(count, job.options, job.reader_format)) is not None:
        return _skip(context, snapshot, count, unrouted)
    if not missing:
        return _skip(context, snapshot, count, Unrouted.DUPLICATE)

    classified = classify_pages(context, job, None if count.guessed else missing)
    if (reason := why_not_kept(classified)) is not None:
        return _skip(context, snapshot, count, reason)
    plan = plan_job(context, job, easy=easy_pages(classified))
    if classified.pages and not plan.easy:
        return _skip(context, snapshot, count, Unrouted.DUPLICATE)  # Another job has stored the pages meanwhile.
    easy, reasons = divide(classified)
    remaining = missing - plan.easy
    columns: JobColumns = {
        "blank_pages": len(easy) - classified.saved_pages,
        "estimate": limits.amount(len(remaining)) if remaining else ZERO,
    }
    if classified.is_whole_file:
        columns["pages"] = len(easy)  # It was a page limit for the provider, with headroom.
    with with_items(context, job, ParsedDocument(easy, warnings=classified.warnings)) as parsed:
        part = Part(
            parsed=parsed,
            provenance=Provenance.ROUTED,
            why=f"{len(easy):,} of {len(classified.classes):,} pages parsed locally",
            remaining=remaining,
            reasons=reasons,
            job_columns=columns,
        )
        return store_part(context, snapshot, part)


def classify_pages(context: Context, job: Job, numbers: PageSet | None) -> ClassifiedPages:
    """Classify these pages of a job's PDF or, without `numbers`, the whole of any other file."""
    document = job.document
    with (
        context.parser_permit(job),
        open_document(context.store, job) as content,
        parse_lease(context, job) as on_wait,
    ):
        return context.parsers.classify(
            content,
            filename=document.filename,
            pages=None if numbers is None else list(numbers),
            charset=document.charset,
            encoding=document.encoding,
            on_wait=on_wait,
        )


def divide(classified: ClassifiedPages) -> tuple[tuple[ParsedPage, ...], dict[int, str]]:
    """Return the easy pages, each with its provenance and reason, and the reason of each hard one."""
    reasons = {page.page_number: page.reason.value for page in classified.classes}
    easy = tuple(
        replace(page, provenance=Provenance.ROUTED, reason=reasons.pop(page.page_number)) for page in classified.pages
    )
    return easy, reasons


def _skip(context: Context, snapshot: Snapshot, count: PageCount, reason: Unrouted | PageReason) -> Outcome:
    note = routing_note(reason, count, snapshot.job.options, snapshot.job.reader_format)
    return apply(context, snapshot, events.RoutingSkipped(reason=reason, note=note))
