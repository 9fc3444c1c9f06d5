"""Gives a job its own copy of the pages that other jobs have paid for, so that no page is paid for twice."""

from contextlib import ExitStack
from dataclasses import replace
from hashlib import sha256
from typing import Final

from actors.context import Context, log
from actors.results.carry_over import pages_parsed_on
from actors.results.fetch import with_archive
from actors.results.parts import store_part
from actors.transitions import apply
from domain.errors import NotFound, ResultLost
from domain.job import events
from domain.job.columns import JobColumns
from domain.job.coverage import needed_pages, offer_of
from domain.job.documents import ParsedDocument, StagedArchive
from domain.job.offers import Offer, Sharing
from domain.job.page_sets import PageSet
from domain.job.parts import Part
from domain.job.plan import Plan
from domain.job.sharing import has_same_selection
from domain.job.states import JobState, Provenance
from domain.job.submission import result_paths
from domain.result.lasting_warnings import gaps
from domain.result.stored import markdown_chunks, pages_of
from models.jobs import records
from models.jobs.redo import job_with_result
from models.jobs.snapshot import Snapshot
from models.storage.cutting import CannotCut, cut_pages
from models.storage.merging import NO_PAGES, read_stored
from models.storage.result_archive import open_archive
from models.storage.results import read_pages
from models.storage.store import staged_path
from models.tables import Job

PAGES_ONLY_WARNING: Final = (
    "This is a copy of a result that was stored with Markdown and text only. Parsegate is fetching the rest from the "
    "provider; if this warning stays, submit the document again with the option disable_cache."
)


def copy_pages(context: Context, snapshot: Snapshot, plan: Plan) -> Snapshot | None:
    """Copy the pages of one other job, or correct its offer if that does not hold. None if the job has moved on."""
    job = snapshot.job
    source_id, pages = next(iter(plan.copy.items()))
    source = records.get_job(source_id)
    offer = offer_of(source)
    if offer.sharing is not Sharing.UNDIVIDED and pages - offer.pages:
        return snapshot  # The offer has changed since the plan was made.
    with ExitStack() as stack:
        try:
            holder = _holder_of(source)
            if (kept := _still_stored(context, source, holder)) != offer:
                _correct_offer(context, source, kept)
                return snapshot
            part = _read_part(context, stack, job, source, holder, pages)
        except (CannotCut, ResultLost, NotFound) as error:
            log.warning("pages cannot be reused", job_id=str(job.job_id), error=str(error))
            if isinstance(error, CannotCut) and not has_same_selection(job, source):
                _correct_offer(context, source, replace(offer, sharing=Sharing.SAME_SELECTION))
            else:
                _correct_offer(context, source, replace(offer, is_lost=True))
            return snapshot
        outcome = store_part(context, snapshot, part)
    if outcome and outcome.snapshot.job.state == JobState.COMPLETED and gaps(part.parsed.warnings):
        context.enqueue("refetch_result", job_id=job.job_id)
    return outcome.applied


def _correct_offer(context: Context, source: Job, offer: Offer) -> None:
    event = events.OfferCorrected(offer=offer, parsed_path=source.parsed_path, archive_bytes=source.archive_bytes)
    apply(context, source.job_id, event)


def _holder_of(source: Job) -> Job:
    """The job whose files have `source`'s pages now: itself, or the retry that took them over. Raises `NotFound`."""
    if source.document.deleted_at is not None:
        raise NotFound("The document was deleted.")
    return job_with_result(source)


def _still_stored(context: Context, source: Job, holder: Job) -> Offer:
    """`source`'s offer without the pages that a retry has replaced. Raises `ResultLost`."""
    offer = offer_of(source)
    if holder is source:
        return offer
    if offer.sharing is Sharing.UNDIVIDED:
        return Offer()
    return offer.only(pages_parsed_on(source.tier, holder, read_stored(context.store, holder)) | offer.absent)


def _read_part(context: Context, stack: ExitStack, job: Job, source: Job, holder: Job, pages: PageSet) -> Part:
    """The `pages` of `source` as a part for `job`. `stack` keeps its archive."""
    offer = offer_of(source)
    existing = pages - offer.absent
    has_no_others = holder is source and source.state == JobState.COMPLETED and len(existing) == source.parsed_pages
    is_entire = offer.sharing is Sharing.UNDIVIDED or has_no_others
    if is_entire:
        parsed = _entire_result(context, stack, job, source)
    elif existing:
        same_selection = has_same_selection(job, source)
        cut = cut_pages(context.store, holder, existing, job.job_id, same_selection=same_selection)
        parsed = stack.enter_context(cut)
    else:
        parsed = NO_PAGES
    count = len(parsed.pages)
    columns: JobColumns = {"copied_pages": job.copied_pages + count}
    if count:
        columns["copied_from"] = list(dict.fromkeys([*(job.copied_from or ()), str(source.job_id)]))
    remaining = needed_pages(job) - pages
    why = f"reusing {count:,} of the pages of job {source.job_id}"
    if not remaining and not job.paid_pages:
        columns["reused_from"] = source.job_id
        why = f"reusing the result of job {source.job_id}"
    # The source's reasons are about its own routing.
    copied = tuple(replace(page, provenance=None, reason=None) for page in parsed.pages)
    return Part(
        parsed=replace(parsed, pages=copied),
        provenance=Provenance.CACHED,
        why=why,
        remaining=remaining,
        is_paged=source.parsed_pages is not None,
        offer=offer.only(pages),
        job_columns=columns,
    )


def _entire_result(context: Context, stack: ExitStack, job: Job, source: Job) -> ParsedDocument:
    """A completed job's result as it is. On a local disk, the copy of its archive takes no further space."""
    parsed = pages_of(read_pages(context.store, source))
    if source.parsed_pages is None:
        _verify_unpaged(source, parsed)
    if source.archive_bytes is None:
        is_from_release_0_1 = source.warnings is None
        return replace(parsed, warnings=(PAGES_ONLY_WARNING,) if is_from_release_0_1 else ())
    with open_archive(context.store, source) as archive:
        assert archive is not None
        archive.verify()
    path = staged_path(job.job_id)
    context.store.link(result_paths(str(source.parsed_path)).archive, path)
    staged = StagedArchive(path, source.archive_bytes, tuple(source.warnings or ()))
    return stack.enter_context(with_archive(context, parsed, staged))


def _verify_unpaged(source: Job, parsed: ParsedDocument) -> None:
    if sha256(b"".join(markdown_chunks(parsed, is_paged=False))).hexdigest() != source.parsed_sha256:
        raise ResultLost("The stored result does not match its checksum.", job_id=source.job_id)
