"""Prices the documents that a run is about to submit."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any, Final

from domain.job.page_sets import PageSet
from domain.job.states import Provenance
from domain.money.amounts import format_usd
from parsegate.cli.parse.inputs import Input
from parsegate.cli.parse.plan import Task
from parsegate.cli.parse.records import Job
from parsegate.cli.parse.report import count, format_time
from parsegate.cli.quote_notes import price_notes, rate_note
from parsegate.cli.submission_options import form_fields, without_page_selection
from parsegate_client import APIError, Client, ConnectionFailed

BATCH_FILES: Final = 25
BATCH_BYTES: Final = 20_000_000
MAX_DOCUMENTS: Final = 10_000
"""The most that one request can price together."""
UPLOAD_TIMEOUT_S: Final = 120.0
_COUNT_FIELDS: Final = ("pages", "pages_guessed", "kind", "estimated_pages", "sheets", "local_pages", "reused_pages")


def check_fields(client: Client, fields: Mapping[str, Any]) -> None:
    """Raise the client's error for invalid options, once instead of for every file."""
    # With two documents, a selection of pages that they lack is not an error of the request.
    price_counts(client, [{"pages": 1}] * 2, fields)


def same_routings(client: Client, fields: Mapping[str, Any]) -> list[str | None]:
    """The values of `routing` that mean the same as the request's: naming the server's default changes nothing."""
    default = "auto" if "paid_pages" in price_counts(client, [{"pages": 1}], {}) else "provider"
    return [None, default] if fields.get("routing", default) == default else []


def quote_lines(client: Client, tasks: Sequence[Task], fields: Mapping[str, Any]) -> Iterator[str]:
    """Yield the price, and what happens if it exceeds the budget."""
    sample = price_counts(client, [{"pages": 1}] * 2, fields)
    if sample["mode"] == "mock":
        yield f"Quote: {count(len(tasks), 'document')}, at no cost."
        return
    priced, pages, usd, tier = 0, 0, Decimal(0), ""
    counts: list[dict[str, Any]] = []
    unbounded: list[dict[str, Any]] = []
    local_pages, notes = 0, Counter[str]()
    saved_usd = routing_saved_usd = Decimal(0)
    reused_pages = 0
    for batch in _batches([task for task in tasks if not task.input.is_url]):
        for file in _quote_files(client, batch, fields):
            priced, pages, usd, tier = priced + 1, pages + file["pages"], usd + Decimal(str(file["usd"])), file["tier"]
            local_pages += file.get("local_pages", 0)
            reused_pages += file.get("reused_pages", 0)
            saved_usd += Decimal(str(file.get("saved_usd", 0)))
            routing_saved_usd += _routing_saved_usd(file)
            notes.update([file["routing_note"]] if "routing_note" in file else [])
            if not file["is_upper_bound"]:
                unbounded.append(file)
            if len(counts) < MAX_DOCUMENTS:
                # `pages` is the page limit, which the budget may have reduced.
                counts.append({name: file[name] for name in _COUNT_FIELDS if name in file})
    if priced:
        pages_word = "about" if any(file["pages_guessed"] for file in unbounded) else "up to"
        price_word = "about" if unbounded else "at most"
        yield (
            f"Quote: {count(priced, 'document')}, {pages_word} {count(pages, 'page')} on {tier}, "
            f"{price_word} {format_usd(usd)}."
        )
        free_pages = local_pages + reused_pages
        if local_pages:
            yield (
                f"Routing parses {count(local_pages, 'page')} locally and pays for {pages - free_pages:,}, "
                f"which saves {_describe_saving(routing_saved_usd)}."
            )
        if reused_pages:
            yield (
                f"Earlier results already have {count(reused_pages, 'page')}, "
                f"which saves {_describe_saving(saved_usd - routing_saved_usd)}."
            )
        yield from (f"{count(number, 'document')}: {note}" for note, number in notes.items())
        yield from price_notes(unbounded)
        yield rate_note(sample)
        yield from budget_lines(price_counts(client, counts, without_page_selection(fields)))
    if unpriced := len(tasks) - priced:
        yield (
            f"No quote for {count(unpriced, 'document')}: URLs and files whose pages could not be counted "
            "are priced when they are submitted. The budget applies to them too."
        )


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


def _routing_saved_usd(file: Mapping[str, Any]) -> Decimal:
    if not file.get("routing_saved_credits"):
        return Decimal(0)
    share = Decimal(str(file["routing_saved_credits"])) / Decimal(str(file["saved_credits"]))
    return Decimal(str(file["saved_usd"])) * share


def _describe_saving(usd: Decimal) -> str:
    return format_usd(usd) if usd else "nothing over going straight to LlamaParse"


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


def _quote_files(client: Client, batch: Sequence[Task], fields: Mapping[str, Any]) -> list[dict[str, Any]]:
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
        return [file for half in halves for file in _quote_files(client, half, fields)]
    return [file for file in response.json()["files"] if "error" not in file]
