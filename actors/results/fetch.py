"""Fetches a provider job's result and collects its linked files."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from http import HTTPStatus
from typing import Final

from actors.context import LEASE, Context, log
from actors.results.linked_files import stage_archive
from domain.errors import CallRefused, OddAnswer, ProviderBusy, ProviderUnavailable
from domain.job.documents import ParsedDocument, ParsedPage, StagedArchive
from llamaparse.client import LlamaParseClient
from llamaparse.downloads import DownloadFailed
from llamaparse.expansions import ResultRequest
from llamaparse.result_body import FullResult
from llamaparse.schemas import ParseResult
from models.jobs import attempts, records
from models.tables import Attempt, Job

MAX_DOWNLOAD_FAILURES: Final = 5
"""Failed downloads postpone a result this many times, about a minute in all. Then it is stored without those files."""
_MAY_CONCERN_ONE_PART: Final = {HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND, HTTPStatus.UNPROCESSABLE_ENTITY}
FIRST_RENEWAL: Final = timedelta(seconds=1)


def fetch_result(provider: LlamaParseClient, job: Job, provider_job_id: str) -> FullResult:
    """Fetch a provider job with its cost and, if it is completed, its full result."""
    request, expansions = ResultRequest(provider_job_id, job.tier, job.options), provider.expansions
    provider_is_up = False
    while True:
        expand = expansions.choose(request)
        try:
            result = provider.get_result(provider_job_id, sorted(expand))
        except CallRefused as error:
            # A 404 may be about a file that the job never made. If the job is gone, the narrowest request fails too.
            message = "" if error.status == HTTPStatus.NOT_FOUND else str(error)
            if error.status not in _MAY_CONCERN_ONE_PART or not expansions.narrow(request, expand, message):
                raise
        except ProviderUnavailable:
            # One broken part must not cost the whole result, and an outage must not cost any part. So narrow only if
            # the request fails again right after a minimal one has succeeded.
            if not provider_is_up:
                provider_is_up = expansions.count_failure(request) and _has_text(provider, provider_job_id)
                if not provider_is_up:
                    raise
            elif not expansions.narrow(request, expand, ""):
                raise
        else:
            expansions.forget(request)
            return result.model_copy(update={"expand": sorted(expand), "lacking": request.lacking(expand)})


def _has_text(provider: LlamaParseClient, provider_job_id: str) -> bool:
    return provider.get_result(provider_job_id, ["text"]).text is not None


@contextmanager
def collect_result(context: Context, job: Job, attempt: Attempt, result: ParseResult) -> Iterator[ParsedDocument]:
    """Download a completed job's files and yield the result. Call `complete_job` inside the block.

    Args:
        attempt: the job's current attempt, which counts failed downloads.
        result: from `fetch_result`.

    Raises:
        OddAnswer: the response has no usable result.
        ProviderBusy: a linked file could not be downloaded; fetch the result again after `retry_after_s`.
    """
    parsed, failures = to_parsed_document(result, job.tier), attempt.download_failures
    assert isinstance(result, FullResult), "only `fetch_result` asks for pages"
    assert context.provider is not None, "the answer came from it"
    try:
        archive = stage_archive(
            context,
            context.provider,
            job,
            result,
            allow_missing=failures >= MAX_DOWNLOAD_FAILURES,
            on_progress=_lease_renewer(context, job),
        )
    except DownloadFailed as error:
        attempts.set_attempt(attempt, download_failures=failures + 1)
        log.warning("could not download result file", job_id=str(job.job_id), error=str(error))
        wait_s = (context.retry_at(failures) - context.clock()).total_seconds()
        raise ProviderBusy(f"A result file could not be downloaded: {error}", retry_after_s=wait_s) from None
    with with_archive(context, parsed, archive) as complete:
        yield complete


@contextmanager
def with_archive(context: Context, parsed: ParsedDocument, archive: StagedArchive) -> Iterator[ParsedDocument]:
    """Yield the pages with their archive, which is deleted afterwards unless the block has moved it into place."""
    try:
        yield replace(parsed, archive=archive, warnings=archive.warnings)
    finally:
        context.store.delete(archive.path)


def _lease_renewer(context: Context, job: Job) -> Callable[[], None]:
    """A callback that keeps the scheduler from starting a second download while this one makes progress."""
    renew_at = context.clock() + FIRST_RENEWAL

    def renew() -> None:
        nonlocal renew_at
        if (now := context.clock()) >= renew_at:
            records.postpone(job, now + LEASE, counts=False)
            renew_at = now + LEASE / 4

    return renew


def to_parsed_document(result: ParseResult, tier: str) -> ParsedDocument:
    """Convert the provider's pages.

    Raises:
        OddAnswer: there are no pages, a page appears twice, or the requested text or Markdown is missing.
    """
    markdown_pages, text_pages = result.markdown_pages, result.text_pages
    if text_pages is None or (markdown_pages is None and tier != "fast"):
        raise OddAnswer("The provider job completed, but part of its result is missing.")
    texts = {page.page_number: page.text for page in text_pages}
    if not texts and not markdown_pages:
        raise OddAnswer("The provider job completed, but its result has no pages.")
    if markdown_pages is None:
        pages = {number: ParsedPage(number, text=text) for number, text in texts.items()}
    else:
        pages = {
            page.page_number: ParsedPage(
                page.page_number,
                markdown=page.markdown or "",
                text=texts.get(page.page_number, "") if page.success else "",
                success=page.success,
                error=page.error,
            )
            for page in markdown_pages
        }
    if len(pages) != len(text_pages if markdown_pages is None else markdown_pages):
        raise OddAnswer("The provider's result contains the same page twice.")
    return ParsedDocument(tuple(pages[number] for number in sorted(pages)))
