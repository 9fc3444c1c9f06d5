"""Live checks of the text that the provider returns for a long sheet, and for a picture in Markdown.

Parsegate can go live with any answer, so each is an observation with advice, and none fails the check.
"""

from collections.abc import Callable
from typing import Final

from domain.errors import InvalidResponse, ProviderRejected
from domain.job.documents import ParsedDocument
from domain.money.pricing import Terms
from domain.result.long_pages import may_be_cut
from llamaparse.provider import JobStatus
from parsegate.doctor.live_probes import REPORT_ADVICE
from parsegate.doctor.live_session import LiveRun, Observation, Sample, UnexpectedBehaviour
from parsegate.doctor.sample_markdown import LAST_SENTENCE, build_markdown, picture_base64
from parsegate.doctor.sample_xlsx import build_xlsx

LONG_CELLS: Final = 20
"""Few, because the provider bills a sheet by its cells."""
CELL_BYTES: Final = 3_500
"""Together the cells have 70 KB, which is clearly more than the limit of 64 KB."""
SHEET_PAGES: Final = 24
"""Enough if each cell is billed as a page, or each 3,000 characters. A lower page limit could itself cut the sheet."""
MARKDOWN_PAGES: Final = 3
"""The file fits on one page, but a converter may add a title page and a table of contents."""
BASE64_EXCERPT: Final = slice(200, 240)
"""Far enough into the picture that a shortened link does not have it."""

_LONG_SHEET: Final = f"a sheet with {LONG_CELLS * CELL_BYTES // 1000} KB of text"
_MARKDOWN_FILE: Final = "a Markdown file with a picture"
_PARSE_LOCALLY: Final = "parse such files with --mode local, into a separate output folder"


def max_cost(terms: Terms) -> int:
    """The millicredits that both checks may cost."""
    return _sheet_allowance(terms) + MARKDOWN_PAGES * terms.page_price


def _sheet_allowance(terms: Terms) -> int:
    return max(terms.sheet_price + terms.cells_price, SHEET_PAGES * terms.page_price)


def probe_long_sheet(session: LiveRun, settle_s: float) -> Observation:
    """Whether a sheet with more than 64 KB of text comes back whole."""
    filler = f"Parsegate live check {session.check_id}. " * CELL_BYTES
    cells = [f"{filler[: CELL_BYTES - len(end) - 1]} {end}" for end in _cell_ends()]
    sample = Sample(
        "live-check-long.xlsx", build_xlsx([cells]), pages=SHEET_PAGES, max_cost=_sheet_allowance(session.terms())
    )
    return _observe(session, sample, _LONG_SHEET, _judge_sheet, settle_s)


def _cell_ends() -> list[str]:
    """The last word of each cell. It has only letters and digits, which Markdown does not escape."""
    return [f"EndOfCell{number:02}" for number in range(1, LONG_CELLS + 1)]


def _judge_sheet(parsed: ParsedDocument) -> Observation:
    text = _without_whitespace(parsed.text)
    markdown = _without_whitespace(parsed.markdown)
    whole_cells = sum(end in text and end in markdown for end in _cell_ends())
    if whole_cells == LONG_CELLS:
        advice = "if a job warns that a sheet's end may be missing, it is probably whole: check its last row"
        return Observation("whole", f"{_LONG_SHEET} comes back whole", advice)
    message = f"{_LONG_SHEET} is cut: {whole_cells} of its {LONG_CELLS} cells come back whole"
    if any(map(may_be_cut, parsed.pages)):
        return Observation("cut", f"{message}, and its job would get a warning", _PARSE_LOCALLY)
    advice = f"{_PARSE_LOCALLY}, and {REPORT_ADVICE}"
    return Observation("cut_without_warning", f"{message}, and its job would get no warning", advice)


def probe_markdown_picture(session: LiveRun, settle_s: float) -> Observation:
    """Whether an inline picture in Markdown is read as text, which would be billed by its length."""
    content = build_markdown(f"Parsegate live check {session.check_id}.", picture_base64())
    sample = Sample("live-check.md", content, pages=MARKDOWN_PAGES)
    return _observe(session, sample, _MARKDOWN_FILE, _judge_picture, settle_s)


def _judge_picture(parsed: ParsedDocument) -> Observation:
    text = _without_whitespace(parsed.text)
    if picture_base64()[BASE64_EXCERPT] in text:
        message = "a picture's Base64 comes back as text, so it is billed as text"
        return Observation("as_text", message, f"quotes assume this; to avoid the cost, {_PARSE_LOCALLY}")
    if _without_whitespace(LAST_SENTENCE) in text:
        message = "a picture's Base64 is not in the text, so it is not billed as text"
        return Observation("not_as_text", message, f"quotes for such files are too high, so {REPORT_ADVICE}")
    message = "the text has neither the picture's Base64 nor the sentence after it"
    return Observation("text_missing", message, f"{_PARSE_LOCALLY}, and {REPORT_ADVICE}")


def _observe(
    session: LiveRun, sample: Sample, description: str, judge: Callable[[ParsedDocument], Observation], settle_s: float
) -> Observation:
    """Parse a sample, and judge the result as a worker would read it. Without a result, say what happened instead."""
    refusal_advice = f"if that happens again, {_PARSE_LOCALLY}"
    try:
        job = session.wait_until_final(session.submit(sample).id)
        session.cost(job.id, settle_s)
        if job.status is not JobStatus.COMPLETED:
            return Observation("refused", f"{description} ended as {job.status}: {job.error_message}", refusal_advice)
        result = session.call(lambda: session.provider.fetch_result(job.id, sample.tier, sample.options))
        return judge(result.document())
    except (ProviderRejected, InvalidResponse) as error:
        return Observation("refused", f"{description} got no result: {error}", refusal_advice)
    except UnexpectedBehaviour as error:
        return Observation(error.observed, str(error), error.fix)


def _without_whitespace(text: str) -> str:
    """The provider may break a line anywhere."""
    return "".join(text.split())
