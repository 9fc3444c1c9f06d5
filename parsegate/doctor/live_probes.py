"""Live checks of provider behaviour that is undocumented or disputed. Parsegate handles most outcomes either way."""

import time
from contextlib import closing
from http import HTTPStatus
from typing import Final

from domain.errors import ParsegateError, ProviderBusy, ProviderRejected, failure_reason
from domain.job.long_polling import MAX_HOLD_S, was_cut_short
from domain.money.amounts import format_credits, format_credits_with_unit
from domain.money.pricing import Terms
from llamaparse.provider import DownloadFailed, JobStatus
from llamaparse.schemas import Job
from parsegate.doctor.live_session import LiveRun, Observation, Sample, UnexpectedBehaviour
from parsegate.doctor.sample_xlsx import build_xlsx
from parsegate.egress.address_guard import AddressGuard

SHEETS: Final = 2
CELLS_PER_SHEET: Final = 3
REPORT_ADVICE: Final = "report it with this output"
_INVALID: Final = (HTTPStatus.BAD_REQUEST, HTTPStatus.UNSUPPORTED_MEDIA_TYPE, HTTPStatus.UNPROCESSABLE_ENTITY)


def spreadsheet_estimate(terms: Terms) -> int:
    """The millicredits that Parsegate expects the sample workbook to cost."""
    return SHEETS * (terms.sheet_price + terms.cells_price)


def spreadsheet_allowance(terms: Terms) -> int:
    """The maximum that the spreadsheet probe may cost.

    A page limit may not cap a spreadsheet's bill, so allow a whole page's price for every sheet and every cell.
    """
    return max(spreadsheet_estimate(terms), SHEETS * (1 + CELLS_PER_SHEET) * terms.page_price)


def probe_metadata(session: LiveRun, created: Job, listed: Job | None) -> Observation:
    """Whether Parsegate's five metadata entries are accepted, and which responses return them."""
    if session.metadata_refusal is not None:
        message = f"one entry is accepted, but not the five that Parsegate sends: {session.metadata_refusal}"
        raise UnexpectedBehaviour(message, f"do not go live: every job would be refused; {REPORT_ADVICE}", "refused")
    sent = session.requests[created.id].user_metadata
    jobs = {"create": created, "get": session.get(created.id).job} | ({"list": listed} if listed else {})
    returned = {name: job.user_metadata for name, job in jobs.items() if job.user_metadata}
    if altered := [name for name, entries in returned.items() if not sent.items() <= entries.items()]:
        message = f"entries are missing or changed in the responses to {', '.join(altered)}"
        raise UnexpectedBehaviour(
            message, f"do not go live: jobs could not be matched after a lost response; {REPORT_ADVICE}", "altered"
        )
    message = f"all five entries are accepted, and returned by {', '.join(returned)}"
    if omitted := [name for name in jobs if name not in returned]:
        return Observation(f"omitted_by_{'_'.join(omitted)}", f"{message}, but not by {', '.join(omitted)}")
    return Observation("returned", message)


def probe_long_poll(session: LiveRun, job_id: str) -> Observation:
    """Whether the provider holds a request until a job ends. Parsegate polls if it does not."""
    fallback = "without webhooks, results are polled, and come a few seconds later"
    hold_s = min(MAX_HOLD_S, session.wait_s)
    started = time.monotonic()
    try:
        answer = session.call(lambda: session.provider.wait_for_end(job_id, hold_s), ProviderBusy)
    except ParsegateError as error:
        return Observation("refused", f"the request failed ({error}); {fallback}")
    elapsed_s = time.monotonic() - started
    has_ended = answer.job.status.is_final
    if answer.was_skipped or (not has_ended and was_cut_short(elapsed_s, hold_s)):
        return Observation("not_held", f"the provider did not hold the request; {fallback}")
    if has_ended:
        return Observation("met", f"answered after {elapsed_s:.1f} s, with the job's end")
    return Observation("held", f"held for {elapsed_s:.1f} s, in which the job did not end")


def probe_fast_markdown(session: LiveRun, job_id: str) -> Observation:
    """Whether the latest version of ``fast`` has Markdown."""
    try:
        pages = session.get(job_id, "markdown").markdown_pages
    except ProviderRejected as error:
        if error.status not in _INVALID:
            raise
        return Observation("refused", f"refused with {error.status}; Parsegate falls back to the text")
    if not any(page.markdown for page in pages or ()):
        return Observation("empty", "accepted, but the response has no Markdown")
    return Observation("available", "the latest version of fast has Markdown")


def probe_link(session: LiveRun, job_id: str) -> Observation:
    """Whether a presigned link can be downloaded as a worker does it: without the key, through the address guard."""
    files = session.get(job_id, "text_content_metadata").raw.get("result_content_metadata")
    entries = files.items() if isinstance(files, dict) else ()
    links = [(key, entry) for key, entry in entries if isinstance(entry, dict) and entry.get("presigned_url")]
    if not links:
        return Observation("none", "the provider offers no link to the text")
    key, entry = links[0]
    guard = AddressGuard(session.settings.private_hosts)
    try:
        with (
            closing(session.client.downloader(guard)) as downloader,
            downloader.open(str(entry["presigned_url"])) as file,
        ):
            size = sum(map(len, file.chunks))
    except DownloadFailed as error:
        if error.permanent:  # its message names the host, which may be a private one
            message, fix = "the link was refused", "if its host is private, add it to PARSEGATE_PRIVATE_HOSTS"
        else:
            message, fix = f"the download failed: {error}", "check that your firewall lets it through, and try again"
        raise UnexpectedBehaviour(f"{message}, so results would lack their files", fix, "failed") from None
    announced = entry.get("size_bytes")
    if announced and announced != size:
        raise UnexpectedBehaviour(f"expected {announced} bytes but received {size}", REPORT_ADVICE, "wrong_size")
    message = f"{size} bytes of {file.content_type or 'no stated type'} downloaded without the key (listed as {key!r})"
    return Observation("downloaded", message)


def probe_same_file(session: LiveRun, sample: Sample, first_id: str, settle_s: float) -> Observation:
    """What the provider's cache does with the same bytes and options under different metadata."""
    job = session.submit(sample)
    if job.id == first_id:
        return Observation("earlier_job", f"the create call returns the earlier job ({job.status}), not a new one")
    require_completed(session, job.id, "the same PDF")
    billed = session.cost(job.id, settle_s)
    if billed is None:
        return Observation("new_job_no_usage", f"a new job; its usage is still null after {settle_s:.0f} s")
    if billed:
        return Observation("billed_again", f"a new job, billed again: {format_credits_with_unit(billed)}")
    details = session.get(job.id, "job_metadata").raw.get("job_metadata")
    if isinstance(details, dict) and details.get("job_is_cache_hit") is True:
        return Observation("free_marked", "a new job at 0 credits, marked as a cache hit")
    return Observation("free_unmarked", "a new job at 0 credits, not marked as a cache hit")


def probe_failed_job(session: LiveRun, settle_s: float) -> Observation:
    """What a broken PDF costs, and how its failure is reported."""
    try:
        job = session.submit(Sample("live-check-broken.pdf", f"%PDF-1.7\n% {session.check_id}\n".encode()))
    except ProviderRejected as error:
        if error.status not in _INVALID:
            raise
        return Observation("refused", f"a broken PDF is refused with {error.status}, before a job exists")
    job = session.wait_until_final(job.id)
    billed = session.cost(job.id, settle_s)
    reason = failure_reason(job.error_message, job.error_code)
    detail = repr((job.error_message or "")[:200]) if reason == "UNKNOWN" else reason
    message = f"a broken PDF ends as {job.status} ({detail})"
    if billed is None:
        return Observation("usage_null", f"{message}; its usage is still null after {settle_s:.0f} s")
    return Observation("billed" if billed else "free", f"{message} and costs {format_credits_with_unit(billed)}")


def probe_spreadsheet(session: LiveRun, settle_s: float) -> Observation:
    """Whether a small workbook costs no more than Parsegate estimates."""
    cells = [[f"{session.check_id} {sheet} {row}" for row in range(CELLS_PER_SHEET)] for sheet in range(SHEETS)]
    allowance = spreadsheet_allowance(session.terms())
    job = session.submit(Sample("live-check.xlsx", build_xlsx(cells), pages=SHEETS, max_cost=allowance))
    require_completed(session, job.id, "a small workbook")
    billed, expected = session.cost(job.id, settle_s), spreadsheet_estimate(session.terms())
    description = f"{SHEETS} sheets of {CELLS_PER_SHEET} cells"
    if billed is None:
        return Observation("usage_null", f"the usage for {description} is still null after {settle_s:.0f} s")
    message = f"{description} cost {format_credits_with_unit(billed)}; Parsegate estimates {format_credits(expected)}"
    if billed > expected:
        raise UnexpectedBehaviour(
            message, f"raise sheet and thousand_cells in PARSEGATE_PRICES, and {REPORT_ADVICE}", "above_estimate"
        )
    return Observation("as_estimated" if billed == expected else "below_estimate", message)


def require_completed(session: LiveRun, job_id: str, description: str, fix: str = REPORT_ADVICE) -> None:
    """Wait for a job to end, and raise `UnexpectedBehaviour` unless it has completed."""
    job = session.wait_until_final(job_id)
    if job.status is not JobStatus.COMPLETED:
        raise UnexpectedBehaviour(f"{description} ended as {job.status}: {job.error_message}", fix, "not_completed")
