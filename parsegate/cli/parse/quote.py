"""Prices the documents that a run is about to submit."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any, Final

from domain.job.page_sets import PageSet
from domain.job.states import Provenance
from domain.money.amounts import format_usd
from domain.money.upper_bounds import MayCostMore
from parsegate.cli.parse.decision import Decision, Reason
from parsegate.cli.parse.inputs import Input
from parsegate.cli.parse.plan import Task
from parsegate.cli.parse.records import Job
from parsegate.cli.parse.report import count, format_time
from parsegate.cli.parse.server import Server
from parsegate.cli.quote_notes import rate_note
from parsegate.cli.submission_options import form_fields, without_page_selection
from parsegate_client import APIError, Client, ConnectionFailed

BATCH_FILES: Final = 25
BATCH_BYTES: Final = 20_000_000
MAX_DOCUMENTS: Final = 10_000
"""The most that one request can price together."""
UPLOAD_TIMEOUT_S: Final = 120.0
_COST_CAUSES: Final = {
    MayCostMore.CONTINUES: "files that are longer than estimated (unless you pass --max-pages)",
    MayCostMore.SPREADSHEET: "spreadsheets",
    MayCostMore.UNKNOWN_OPTION: "options that Parsegate does not know",
    MayCostMore.PRICE_CHANGE: "documents that wait until the prices change",
}
"""The word "about" is warning enough that routing or reuse can fail."""
_COUNT_FIELDS: Final = ("pages", "pages_guessed", "kind", "estimated_pages", "sheets", "local_pages", "reused_pages")


def check_fields(client: Client, fields: Mapping[str, Any]) -> Any:
    """Raise the client's error for invalid options, once instead of for every file.

    Return a sample quote, which shows the mode and the rate, and has `local_pages` if routing is in effect.
    """
    # With two documents, a selection of pages that they lack is not an error of the request.
    return price_counts(client, [{"pages": 1}] * 2, fields)


def quote_lines(
    server: Server, decisions: Mapping[Task, Decision], fields: Mapping[str, Any], sample: Mapping[str, Any]
) -> Iterator[str]:
    """Say what the run is about to pay for. `sample` is from `check_fields`."""
    parsed = [task for task, decision in decisions.items() if decision.is_new_parse]
    billable = [task for task in parsed if not task.is_local_only]
    reasons = Counter(decision.reason for decision in decisions.values())
    if lost := reasons[Reason.LOST]:
        yield f"The server no longer has {count(lost, 'document')}, which must be parsed again."
    if incomplete := reasons[Reason.MISSING_PAGES]:
        yield (
            f"No quote for the missing pages of {count(incomplete, 'incomplete result')}. "
            "Only those pages are billed, and the budget applies."
        )
    if local_only := len(parsed) - len(billable):
        yield f"Quote: {count(local_only, 'local-only document')}, at no cost."
    if billable and sample["mode"] == "mock":
        yield f"Quote: {count(len(billable), 'document')}, at no cost."
        yield f"Documents are parsed by {server.parser}."
    elif billable:
        yield from _price_lines(server.client, billable, fields)
        yield f"Documents are parsed by {server.parser}. {rate_note(sample)}"


def _price_lines(client: Client, tasks: Sequence[Task], fields: Mapping[str, Any]) -> Iterator[str]:
    quotes: dict[Task, Mapping[str, Any]] = {}
    for batch in _batches([task for task in tasks if not task.input.is_url]):
        quotes |= _quote_files(client, batch, fields)
    if files := list(quotes.values()):
        yield _describe_price(files)
        yield from _saving_lines(quotes)
        # `pages` is the page limit, which the budget may have reduced.
        counts = [{name: file[name] for name in _COUNT_FIELDS if name in file} for file in files[:MAX_DOCUMENTS]]
        yield from budget_lines(price_counts(client, counts, without_page_selection(fields)))
    if unpriced := len(tasks) - len(files):
        yield (
            f"No quote for {count(unpriced, 'document')}: URLs and files whose pages could not be counted "
            "are priced when they are submitted. The budget applies to them too."
        )


def _describe_price(files: Sequence[Mapping[str, Any]]) -> str:
    unbounded = [file for file in files if not file["is_upper_bound"]]
    pages_word = "about" if any(file["pages_guessed"] for file in unbounded) else "up to"
    pages = count(sum(file["pages"] for file in files), "page")
    price_word = "about" if unbounded else "at most"
    price = format_usd(_total(files, "usd"))
    line = f"Quote: {count(len(files), 'document')}, {pages_word} {pages} on {files[0]['tier']}, {price_word} {price}."
    notes = {file.get("price_note") for file in unbounded}
    if causes := [cause for note, cause in _COST_CAUSES.items() if note in notes]:
        return f"{line} It can be more for {' and '.join(causes)}."
    return line


def _saving_lines(quotes: Mapping[Task, Mapping[str, Any]]) -> Iterator[str]:
    files = list(quotes.values())
    parts = []
    if local_pages := int(_total(files, "local_pages")):
        parts.append(f"routing parses {count(local_pages, 'page')} locally")
    elif notes := Counter(file["routing_note"] for file in files if "routing_note" in file):
        [(note, number)] = notes.most_common(1)
        yield f"{count(number, 'document')}: {note}"
    if reused_pages := int(_total(files, "reused_pages")):
        parts.append(f"earlier results already have {count(reused_pages, 'page')}")
    if parts:
        # LlamaParse would serve a copy for free, so only the first of equal files saves anything.
        originals = {task.fingerprints.request: file for task, file in reversed(list(quotes.items()))}
        saved = _total(originals.values(), "saved_usd")
        saving = format_usd(saved) if saved else "nothing over going straight to LlamaParse"
        yield f"{' and '.join(parts).capitalize()}, which saves {saving}."


def _total(files: Iterable[Mapping[str, Any]], name: str) -> Decimal:
    return sum((Decimal(str(file.get(name, 0))) for file in files), Decimal(0))


def price_counts(client: Client, counts: Sequence[Mapping[str, Any]], fields: Mapping[str, Any]) -> Any:
    """Quote documents by their page counts, without uploading them."""
    return client.request("POST", "/v1/quote", json={"documents": counts, **fields}).json()


def budget_lines(quote: Mapping[str, Any]) -> Iterator[str]:
    """Yield what happens to the quoted documents that exceed the budget."""
    over = [file for file in quote["files"] if not file["fits"]]
    if not over:
        return
    starts = [file["starts_at"] for file in over if file["starts_at"] != "never"]
    outcome = {"mock": "parsed locally", "reject": "rejected"}.get(quote["on_budget_exhausted"])
    if outcome is None and starts:
        yield f"The remaining budget may not cover {len(starts):,} of them until {format_time(min(starts))}."
    if lost := len(over) - (0 if outcome else len(starts)):
        yield f"The budget does not cover {lost:,} of them, which will be {outcome or 'rejected'}."


def is_renewal_free(client: Client, job: Job, item: Input) -> bool:
    """Whether routing still keeps every page that it kept for a job, so that a retry pays for nothing."""
    if item.is_url or not job.local_pages or job.remaining_pages or job.has_failed_pages:
        return False
    pages = client.request("GET", f"/v1/documents/{job.job_id}/result", params={"format": "json"}).json()["pages"]
    kept = PageSet.of(page["page_number"] for page in pages if page["provenance"] == Provenance.LOCAL)
    # A file without fixed pages was kept whole, and a page selection would send it to the provider.
    options = {} if job.pages_guessed else {"page_ranges": {"target_pages": str(kept)}}
    fields = {"routing": "auto", "options": options}
    try:
        with open(item.location, "rb") as file:
            files = {"file": (item.filename, file)}
            quote = client.request("POST", "/v1/quote", files=files, data=form_fields(fields), timeout=UPLOAD_TIMEOUT_S)
    except OSError:
        return False
    return bool(quote.json().get("local_pages") and not quote.json()["paid_pages"])


def _batches(tasks: Sequence[Task]) -> Iterator[list[Task]]:
    batch: list[Task] = []
    size = 0
    for task in tasks:
        file_size = task.signature[0] if task.signature else 0
        if batch and (len(batch) == BATCH_FILES or size + file_size > BATCH_BYTES):
            yield batch
            batch, size = [], 0
        batch.append(task)
        size += file_size
    if batch:
        yield batch


def _quote_files(client: Client, batch: Sequence[Task], fields: Mapping[str, Any]) -> dict[Task, Mapping[str, Any]]:
    """Return the quotes of the files that can be priced. Submitting the others reports what is wrong with them."""
    try:
        with contextlib.ExitStack() as stack:
            files = [
                ("file", (task.input.filename, stack.enter_context(open(task.input.location, "rb")))) for task in batch
            ]
            data = form_fields(fields)
            response = client.request("POST", "/v1/quote", files=files, data=data, timeout=UPLOAD_TIMEOUT_S)
    except (OSError, APIError, ConnectionFailed) as error:
        if isinstance(error, ConnectionFailed):
            client.request("GET", "/healthz")
        halves = (batch[: len(batch) // 2], batch[len(batch) // 2 :]) if len(batch) > 1 else ()
        return {task: file for half in halves for task, file in _quote_files(client, half, fields).items()}
    return {task: file for task, file in zip(batch, response.json()["files"], strict=True) if "error" not in file}
