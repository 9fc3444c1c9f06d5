"""The live check of a routed job, which sends a whole PDF but must pay only for its hard page."""

from typing import Final
from uuid import UUID

from domain.errors import InvalidResponse, ProviderRejected
from domain.job.coverage import document_numbers
from domain.job.page_sets import PageSet
from domain.money.amounts import format_credits, format_credits_with_unit
from domain.money.prices import Prices
from domain.money.pricing import DEFAULT_TIER, pricing_terms
from parsegate.doctor.live_probes import REPORT_ADVICE, require_completed
from parsegate.doctor.live_session import LiveRun, Observation, Sample, UnexpectedBehaviour
from parsegate.doctor.sample_pdf import build_pdf

PAGES: Final = 3
HARD_PAGE: Final = 2
"""Between two easy pages, so that a range which is counted from 0, or renumbered, shows."""
HARD_PAGE_WORD: Final = "Apricots"
_TABLE: Final = f"Fruit\tCrates\tPrice\n{HARD_PAGE_WORD}\t12\t30.50\nPears\t7\t18.25\nPlums\t20\t41.00\nFigs\t3\t9.75"
_OPTIONS: Final = {"processing_control": {"job_failure_conditions": {"allowed_page_failure_ratio": 1.0}}}
"""What routing adds for one hard page of a long document. This one is too short for that."""
LEAVE_ROUTING_OFF: Final = "leave routing off (PARSEGATE_ROUTING=provider), and do not split jobs or select pages"


def max_cost(prices: Prices) -> int:
    """Return the millicredits that the job costs if the provider bills the whole file."""
    return PAGES * pricing_terms(DEFAULT_TIER, {}, prices).page_price


def routed_sample(check_id: UUID) -> Sample:
    """Return a PDF with a table between two pages of prose. The id keeps it out of the provider's cache."""
    pages = [f"This is the live check {check_id}.", _TABLE, "This page has only plain text."]
    return Sample("live-check-routed.pdf", build_pdf(pages), PAGES, HARD_PAGE, DEFAULT_TIER, _OPTIONS)


def check_routed_job(session: LiveRun) -> Observation:
    """Check that a routed job is accepted, pays for one page, and gets that page."""
    if session.metadata_refusal is not None:
        return Observation("skipped", "its metadata would be refused")
    try:
        job = session.submit(routed_sample(session.check_id))
    except ProviderRejected as error:
        message = f"a job on {DEFAULT_TIER} with a page range and a sixth metadata entry is refused: {error}"
        raise UnexpectedBehaviour(message, f"{LEAVE_ROUTING_OFF}; {REPORT_ADVICE}", "refused") from None
    require_completed(session, job.id, "a job with a page range", f"try again, or {LEAVE_ROUTING_OFF}")
    billed = session.cost(job.id, session.wait_s)
    page = _check_page(session, job.id)
    _check_bill(session, billed)
    message = f"only page {HARD_PAGE} of {PAGES} was billed on {DEFAULT_TIER}, and {page.message}"
    return Observation(page.observed, message)


def _check_page(session: LiveRun, job_id: str) -> Observation:
    """Read the result as a worker does, and check that it is the hard page under its own number."""
    try:
        result = session.call(lambda: session.provider.fetch_result(job_id, DEFAULT_TIER, _OPTIONS))
        pages = result.document().pages
    except (InvalidResponse, ProviderRejected) as error:
        fix = f"do not go live: results would be paid for, but not read; {REPORT_ADVICE}"
        raise UnexpectedBehaviour(f"the result cannot be read: {error}", fix, "unreadable") from None
    asked, fix = PageSet.of([HARD_PAGE]), f"{LEAVE_ROUTING_OFF}; {REPORT_ADVICE}"
    corrected = document_numbers(asked, pages)
    numbers = [corrected.get(page.page_number, page.page_number) for page in pages]
    if numbers != [HARD_PAGE]:
        raise UnexpectedBehaviour(f"page {HARD_PAGE} was requested, but the result has {numbers}", fix, "wrong_pages")
    if HARD_PAGE_WORD not in pages[0].markdown:
        raise UnexpectedBehaviour(f"page {HARD_PAGE} has another text: {pages[0].markdown[:80]!r}", fix, "wrong_pages")
    if result.job.tags.attempt_id is not None and result.job.tags.pages != asked:
        raise UnexpectedBehaviour("the sixth metadata entry is missing or changed", fix, "altered")
    lacking = f"; the result lacks {', '.join(result.lacking)}" if result.lacking else ""
    if corrected:
        return Observation("renumbered", f"the provider numbers it 1, which Parsegate corrects{lacking}")
    return Observation("as_expected", f"it keeps its number{lacking}")


def _check_bill(session: LiveRun, billed: int | None) -> None:
    expected = session.terms(DEFAULT_TIER).page_price
    if not billed:
        message = f"the provider has not reported the job's cost after {session.wait_s:g} s"
        raise UnexpectedBehaviour(message, f"try a longer --wait; until it passes, {LEAVE_ROUTING_OFF}", "timeout")
    message = (
        f"one page of {PAGES} on {DEFAULT_TIER} cost {format_credits_with_unit(billed)} "
        f"instead of the expected {format_credits(expected)}"
    )
    if billed > expected:
        fix = f"{LEAVE_ROUTING_OFF}; but if the provider has raised its price, set PARSEGATE_PRICES and try again"
        raise UnexpectedBehaviour(message, fix, "above_estimate")
    if billed < expected:
        raise UnexpectedBehaviour(message, "set PARSEGATE_PRICES to the provider's new prices", "below_estimate")
