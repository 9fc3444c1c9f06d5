"""Checks an empty result of the provider against the document. `domain.result.empty_results` has the rule."""

from actors.context import Context, log
from actors.results.parse_locally import parse_pages
from domain.errors import Permanent, ProviderBusy, Waiting
from domain.job.documents import ParsedDocument
from domain.job.page_sets import EMPTY, PageSet
from domain.job.parts import numbers_of
from domain.ratelimit.parser_bulkhead import retry_delay_s
from domain.result.empty_results import is_empty, leaves_out_text, pages_with_text, with_failed_pages, words_of
from llamaparse.provider import ProviderResult
from models.tables import Job
from parsegate_local.pool import ParserInternalError


def fail_empty_pages(context: Context, job: Job, result: ProviderResult, parsed: ParsedDocument) -> ParsedDocument:
    """Return the pages to store. If all are empty, those that should have text are failed.

    Args:
        parsed: the pages of `result`, with their numbers in the document.

    Raises:
        ProviderBusy: every parser is busy. Fetch again after `retry_after_s`.
    """
    margin_words = words_of(result.margins)
    if len(parsed.failed_pages) == len(parsed.pages) or not is_empty(parsed, margin_words):
        return parsed
    if leaves_out_text(job.options):
        return parsed
    returned = numbers_of(parsed)
    if not job.pages_guessed:
        return with_failed_pages(parsed, _read_locally(context, job, returned, margin_words))
    # The parsers number such a document's pages differently, so only a result of all of it can be judged.
    everything = PageSet.selected_by({})
    is_whole = not job.parsed_pages and PageSet.selected_by(job.options) == everything
    if is_whole and _read_locally(context, job, everything, margin_words):
        return with_failed_pages(parsed, returned)
    return parsed


def _read_locally(context: Context, job: Job, pages: PageSet, margin_words: set[str]) -> PageSet:
    """Those of the pages that have text. None has if the document cannot be read, so the paid result is stored."""
    try:
        return pages_with_text(parse_pages(context, job, str(pages)), margin_words)
    except Waiting as error:
        raise ProviderBusy(str(error), retry_after_s=retry_delay_s(error)) from error
    except (Permanent, ParserInternalError) as error:
        log.info("an empty result was kept", job_id=str(job.job_id), error=type(error).__name__)
        return EMPTY
