"""Gives a retry or redo the pages that its document already has. A renewal parses the local ones again."""

from contextlib import suppress
from dataclasses import replace
from typing import Final

from actors.context import Context, log
from actors.results.parse_locally import parse_pages, with_items
from actors.results.parts import store_part
from actors.results.route_pages import classify_pages, divide
from actors.transitions import apply
from domain.errors import DocumentRefused, FileArchived, ResultLost
from domain.job import events
from domain.job.columns import JobColumns
from domain.job.coverage import needed_pages, offer_of, pages_from, sources_of, wanted_pages
from domain.job.documents import ParsedDocument
from domain.job.local_version import has_earlier_version, has_outdated_pages
from domain.job.offers import Offer
from domain.job.page_sets import PageSet
from domain.job.parts import Part
from domain.job.states import FROM_LOCAL_PARSER, FROM_PROVIDER, Provenance
from domain.result.page_warnings import with_current_summary
from models.jobs.redo import last_job_with_pages
from models.jobs.snapshot import Snapshot
from models.lifecycle import Outcome
from models.storage.merging import NO_PAGES, merged, read_stored
from models.storage.results import read_markdown, read_reasons
from models.tables import Job

_TIER_REASON: Final = "parsed_on_"


def carry_over(context: Context, snapshot: Snapshot, keep: PageSet) -> Outcome:
    """Give a retry or redo its own copy of the document's earlier result. It is then done with the pages to `keep`.

    Raises:
        ResultLost: the pages are archived. They can be restored, so they must not be paid for again.
        Waiting: every parser is busy, or the job has moved on.
    """
    job = snapshot.job
    source = last_job_with_pages(job)
    # An earlier release may have left the simulator's pages in live data.
    if source is not None and not source.simulated:
        try:
            return _take_over(context, snapshot, source, keep)
        except ResultLost as error:
            if error.reason == FileArchived.reason:
                raise
            log.error("earlier pages are lost", job_id=str(job.job_id), source_job_id=str(source.job_id))
    # Before anything is paid, the job still looks for the earlier results at the provider.
    return apply(context, snapshot, events.PagesLost())


def _take_over(context: Context, snapshot: Snapshot, source: Job, keep: PageSet) -> Outcome:
    job = snapshot.job
    remaining = needed_pages(job) - keep
    is_renewal = _is_renewal(source, remaining)
    stored = _read_source(context, source, is_renewal=is_renewal)
    reasons = read_reasons(context.store, source)
    renewed = NO_PAGES
    # Pages from another tier must not be given to a job that asks for this one.
    offer = offer_of(source) if source.tier == job.tier else Offer()
    has_bought_pages = source.tier == job.tier and source.reused_from is None
    columns: JobColumns = {
        "copied_pages": source.copied_pages if has_bought_pages else source.paid_pages,
        "copied_from": [str(job_id) for job_id in sources_of(source)] or None,
        "parsed_at": source.parsed_at,
    }
    if is_renewal:
        outdated = pages_from(stored.pages, FROM_LOCAL_PARSER, default=Provenance.REAL)
        renewed, new_reasons = _parse_again(context, job, stored, remaining)
        current = tuple(page for page in stored.pages if page.page_number not in outdated)
        stored = with_current_summary(replace(stored, pages=current), [stored.pages])
        remaining |= outdated - PageSet.of(page.page_number for page in renewed.pages)
        reasons |= new_reasons
    elif has_earlier_version(source):
        columns["local_version"] = source.local_version  # The copied pages are no newer than they were.
    why = f"{len(stored.pages):,} pages taken over from job {source.job_id}"
    with (
        with_items(context, job, renewed) as local,
        merged(context.store, job.job_id, stored, local, PageSet()) as parsed,
    ):
        kept = parsed if source.tier == job.tier else _with_tier(parsed, source.tier)
        part = Part(
            parsed=kept,
            provenance=Provenance.ROUTED,
            why=why,
            remaining=remaining,
            offer=offer,
            reasons=reasons,
            job_columns=columns,
        )
        return store_part(context, snapshot, part)


def _is_renewal(source: Job, remaining: PageSet) -> bool:
    """Whether the job parses the local pages of `source` again.

    A job that lacks pages was quoted for those alone. So it renews only outdated pages, which the quote warns of.
    """
    return has_outdated_pages(source) if remaining else has_earlier_version(source)


def _read_source(context: Context, source: Job, *, is_renewal: bool) -> ParsedDocument:
    """Read the earlier result. Raises `ResultLost`.

    A renewal that was interrupted before its commit has replaced the files already. They still have the paid pages.
    """
    try:
        return read_stored(context.store, source)
    except ResultLost:
        if not is_renewal:
            raise
    source.accepts_retry_result = True
    stored = read_stored(context.store, source)
    markdown = read_markdown(context.store, source).decode()
    paid = tuple(page for page in stored.pages if page.provenance in FROM_PROVIDER)
    are_intact = all(page.markdown.strip() in markdown for page in paid)
    if len(paid) != source.paid_pages or not are_intact:
        raise ResultLost("The stored result does not have the job's paid pages.", job_id=source.job_id)
    return stored


def _parse_again(
    context: Context, job: Job, stored: ParsedDocument, remaining: PageSet
) -> tuple[ParsedDocument, dict[int, str]]:
    """Return the stored local pages as today's parser reads them, and the reasons of those that the job must pay for.

    A page that routing kept may now be hard. A fallback page that the job is to replace anyway is not parsed.
    """
    routed = pages_from(stored.pages, {Provenance.ROUTED}, default=Provenance.REAL)
    still_easy, reasons = _route_again(context, job, routed)
    pages = list(still_easy.pages)
    warnings = still_easy.warnings
    fallbacks = pages_from(stored.pages, {Provenance.STAND_IN}, default=Provenance.REAL)
    reasons |= {page.page_number: page.reason for page in stored.pages if page.page_number in fallbacks and page.reason}
    if to_parse := fallbacks - remaining:
        with suppress(DocumentRefused):
            parsed = parse_pages(context, job, str(to_parse))
            pages += (replace(page, provenance=Provenance.STAND_IN) for page in parsed.pages)
            warnings += parsed.warnings
    return ParsedDocument(tuple(sorted(pages, key=lambda page: page.page_number)), warnings=warnings), reasons


def _route_again(context: Context, job: Job, routed: PageSet) -> tuple[ParsedDocument, dict[int, str]]:
    """Return those of the `routed` pages that are still easy, with the file's warnings, and each other one's reason.

    The job's whole selection is classified, as for a new submission, because a page's verdict depends on the others.
    For example, only the first page with a running logo is paid for.
    """
    if not routed:
        return NO_PAGES, {}
    selection = None if job.pages_guessed else wanted_pages(job)
    classified = classify_pages(context, job, selection)
    easy, reasons = divide(classified)
    still_easy = tuple(page for page in easy if page.page_number in routed)
    hard_reasons = {number: reason for number, reason in reasons.items() if number in routed}
    return ParsedDocument(still_easy, warnings=classified.warnings), hard_reasons


def pages_parsed_on(tier: str, job: Job, stored: ParsedDocument) -> PageSet:
    """The readable pages of a job's `stored` result that the provider parsed on a tier."""
    numbers = []
    for page in stored.pages:
        reason = page.reason or ""
        page_tier = reason.removeprefix(_TIER_REASON) if reason.startswith(_TIER_REASON) else job.tier
        if page.success and page.provenance in FROM_PROVIDER and page_tier == tier:
            numbers.append(page.page_number)
    return PageSet.of(numbers)


def _with_tier(parsed: ParsedDocument, tier: str) -> ParsedDocument:
    """Name the tier in the reason of each paid page, since it is not the tier of the job that takes the page over."""
    pages = []
    for page in parsed.pages:
        is_paid = page.success and page.provenance not in FROM_LOCAL_PARSER
        is_named = (page.reason or "").startswith(_TIER_REASON)
        pages.append(replace(page, reason=_TIER_REASON + tier) if is_paid and not is_named else page)
    return replace(parsed, pages=tuple(pages))
