"""Prices the documents that a run is about to submit."""

import contextlib
import itertools
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any, Final

from domain.job.documents import ENCODED_TEXT, LONG_SHEET, NON_DOCUMENT
from domain.job.encoded_text import WHY_NOT_UPLOADED
from domain.job.long_sheets import WHY_NOT_BOUGHT
from domain.job.page_sets import PageSet
from domain.job.routing import provider_option
from domain.job.states import Provenance
from domain.money.amounts import format_usd, from_credits, to_usd
from domain.money.prices import Prices
from domain.money.upper_bounds import MayCostMore
from domain.settings import Routing, Settings, read_settings
from parsegate.cli.budget_time import format_budget_time
from parsegate.cli.parse.decisions.actions import Action, Decision, Reason
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.plan.planner import Task
from parsegate.cli.parse.pricing.file_prices import (
    FileQuote,
    Price,
    Quotes,
    distinct_documents,
    price_with_routing,
    price_without_routing,
)
from parsegate.cli.parse.report.progress import Report, count
from parsegate.cli.parse.server.full_disk import is_store_error
from parsegate.cli.parse.server.interface import Server
from parsegate.cli.parse.server.joined_server import PlanPrice
from parsegate.cli.parse.server.records import Job, JobPrice
from parsegate.cli.quote_notes import credit_notes, files_over_budget, rate_note, read_rate
from parsegate.cli.savings.files import describe_too_large
from parsegate.cli.submission_options import form_fields, without_page_selection
from parsegate_client import APIError, Client, ConnectionFailed
from parsegate_client._uploads import part_name
from parsegate_local.estimates.upper_bounds import SPREADSHEET_SUFFIXES
from parsegate_local.file_types.file_kind import file_suffix
from parsegate_local.file_types.size_limit import size_refusal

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
_COUNT_FIELDS: Final = ("pages", "pages_guessed", "kind", "estimated_pages", "sheets", "reused_pages")


def check_fields(client: Client, fields: Mapping[str, Any]) -> Any:
    """Raise the client's error for invalid options, once instead of for every file.

    Return a sample quote, which shows the mode and the rate, and has `local_pages` if routing is in effect.
    """
    # With two documents, a selection of pages that they lack is not an error of the request.
    return price_counts(client, [{"pages": 1}] * 2, fields)


def quote_lines(
    server: Server,
    decisions: Mapping[Task, Decision],
    continued: Sequence[JobPrice | None],
    fields: Mapping[str, Any],
    sample: Mapping[str, Any],
    report: Report,
    *,
    dry_run: bool,
) -> Iterator[str]:
    """Say what the run is about to pay for. Only a dry run classifies pages.

    Args:
        continued: the price of each earlier job that goes on.
        sample: from `check_fields`.
    """
    parsed = [task for task, decision in decisions.items() if _needs_quote(task, decision)]
    billable = [task for task in parsed if not task.stays_local]
    yield from _reason_lines(decisions)
    is_free = server.mode.is_local
    with report.progress("Pricing"):
        quotes = {} if is_free else _quote_without_routing(server.client, billable, fields)
    # The plan has left out every other non-document, so these are of an unknown type, and have no pages to count.
    quotes = {task: file for task, file in quotes.items() if file["kind"] != NON_DOCUMENT}
    earlier = [price for price in continued if price is not None]
    files, duplicates = distinct_documents(quotes, fields.get("options", {}), reuses_pages=_reuses_pages(sample))
    unpriced = continued.count(None) + (0 if is_free else len(billable) - len(files) - duplicates)
    encoded = {item for item, file in files.items() if file["kind"] == ENCODED_TEXT}
    local = [task.input for task in parsed if is_free or task.stays_local or task.input in encoded]
    refusals = _too_large_for_parser(local) | _too_large_for_server(server, parsed)
    if files:
        price = _price(server.client, files, fields, sample, dry_run=dry_run)
        not_counted = f" Not counted: {count(duplicates, 'free duplicate')}." if duplicates else ""
        yield _describe_price(price, list(files.values()), earlier, sample) + not_counted
        if readable := len(encoded.difference(refusals)):
            yield f"The local parser reads {readable:,} of them for free, because {WHY_NOT_UPLOADED}."
        if long_sheets := sum(file["kind"] == LONG_SHEET for file in files.values()):
            yield f"The local parser reads {long_sheets:,} of them for free, because {WHY_NOT_BOUGHT}."
        yield from _saving_lines(price, files, fields, sample)
        yield from _budget_forecast(server.client, price, files, fields, sample)
    elif earlier:
        bound = "at most" if all(price.is_upper_bound for price in earlier) else "about"
        yield f"Quote: {_count_earlier(earlier)}, {bound} {_describe_earlier_usd(earlier, sample)}."
    yield from assumed_bill_lines(earlier, read_rate(sample).usd_per_credit)
    if unpriced:
        yield (
            f"No quote for {count(unpriced, 'document')}: the price is unknown for a URL, a file whose pages could not "
            "be counted, and the rest of a file that is longer than estimated. The budget applies to them too."
        )
    if billable and is_free:
        yield f"Quote: {count(len(billable), 'document')}, at no cost."
        yield f"Documents are parsed by {server.parser}."
    elif billable or earlier:
        yield f"Documents are parsed by {server.parser}. {rate_note(sample)}"
    yield from _local_lines(parsed)  # Last, because scripts take the first quote for the price.
    if reread := sum(decision.reason is Reason.FAILED_LOCAL_PAGES for decision in decisions.values()):
        yield f"Quote: the failed pages of {count(reread, 'local result')}, at no cost."
    if free := sum(_is_free_renewal(task, decision, server) for task, decision in decisions.items()):
        yield f"Quote: {count(free, 'result')} of an earlier local parser to renew, at no cost."
    yield from (f"{item.shown}: {refusal}" for item, refusal in refusals.items())


def price_plan(
    client: Client,
    decisions: Mapping[Task, Decision],
    fields: Mapping[str, Any],
    sample: Mapping[str, Any],
    with_routing: bool,
) -> PlanPrice:
    """Price what a run submits, without the earlier jobs. `sample` is from `check_fields`."""
    billable = [task for task, decision in decisions.items() if _needs_quote(task, decision) and not task.stays_local]
    quotes = _quote_without_routing(client, billable, fields)
    files, duplicates = distinct_documents(quotes, fields.get("options", {}), reuses_pages=_reuses_pages(sample))
    usd = _price(client, files, fields, sample, dry_run=with_routing).usd if files else Decimal(0)
    buys_missing_pages = any(decision.reason is Reason.MISSING_PAGES for decision in decisions.values())
    return PlanPrice(usd, has_unpriced=buys_missing_pages or len(billable) > len(files) + duplicates)


def _local_lines(tasks: Sequence[Task]) -> Iterator[str]:
    """Count the inputs that stay local whatever the run's mode, by their reason."""
    untagged = [task for task in tasks if not task.is_local_only]
    if tagged := len(tasks) - len(untagged):
        yield f"Quote: {count(tagged, 'local-only document')}, at no cost."
    kept = [task for task in untagged if task.is_kept_local and not task.is_non_document]
    if chosen := sum(not task.is_guessed for task in kept):
        yield f"Quote: {count(chosen, 'document')} for which local mode was chosen, at no cost."
    if guessed := len(kept) - chosen:
        yield f"Quote: {count(guessed, 'document')} that may have to stay local, at no cost."
    if others := sum(task.is_non_document for task in untagged):
        yield f"Quote: {count(others, 'non-document file')}, read locally at no cost."


def _too_large_for_server(server: Server, tasks: Sequence[Task]) -> dict[Input, str]:
    """Return a sentence for each file that the server does not accept. Only the limit of the command's own is known."""
    max_bytes = server.host.max_file_bytes
    if max_bytes is None:
        return {}
    too_large = [task.input for task in tasks if _file_size(task) > max_bytes]
    return {item: f"The file will be refused. {describe_too_large(item, max_bytes)}" for item in too_large}


def _too_large_for_parser(inputs: Sequence[Input]) -> dict[Input, str]:
    """Return a sentence for each file that is too large for the local parser. URLs and unreadable files get none."""
    refusals = {}
    for item in inputs:
        with contextlib.suppress(OSError), open(item.location, "rb") as content:
            if refusal := size_refusal(content, item.filename):
                refusals[item] = refusal
    return refusals


def _needs_quote(task: Task, decision: Decision) -> bool:
    if decision.reason is Reason.OUTDATED:
        return not task.is_renewal_free
    return decision.is_new_parse


def _is_free_renewal(task: Task, decision: Decision, server: Server) -> bool:
    """Whether an outdated result is replaced by a free retry, or by one that has completed already."""
    if decision.reason is Reason.OUTDATED:
        return task.is_renewal_free
    job = decision.job
    if decision.action is not Action.COLLECT or job is None:
        return False
    is_newer_result = job.is_completed and job.job_id != task.entry.job_id
    return is_newer_result and not job.is_outdated and task.entry.may_be_outdated(server.local_version)


def _reason_lines(decisions: Mapping[Task, Decision]) -> Iterator[str]:
    if lost := sum(decision.reason is Reason.LOST for decision in decisions.values()):
        yield f"The server no longer has {count(lost, 'document')}, which must be parsed again."
    renewed = [task for task, decision in decisions.items() if decision.reason is Reason.OUTDATED]
    if outdated := sum(not task.is_renewal_free for task in renewed):
        yield f"Renewing {count(outdated, 'result')} of an earlier local parser may need LlamaParse."
    if incomplete := [decision.result for decision in decisions.values() if decision.reason is Reason.MISSING_PAGES]:
        billed = "Only those pages are billed"
        if any(result is not None and result.is_outdated for result in incomplete):
            billed = "Those pages are billed, with any of an earlier local parser that routing no longer keeps"
        yield (
            f"No quote for the missing pages of {count(len(incomplete), 'incomplete result')}. "
            f"{billed}, and the budget applies."
        )


def assumed_bill_lines(earlier: Sequence[JobPrice], usd_per_credit: Decimal) -> Iterator[str]:
    """Say why the price counts some earlier jobs twice, if it does."""
    if amounts := [price.assumed for price in earlier if price.assumed]:
        usd = format_usd(to_usd(sum(amounts), usd_per_credit))
        yield (
            f"The price includes {usd} for the first attempt of {count(len(amounts), 'job')} in doubt. After 48 hours, "
            "LlamaParse may no longer list an attempt. It is then assumed to be billed, and the document is sent again."
        )


def is_routed(sample: Mapping[str, Any]) -> bool:
    """Whether routing is in effect, by a flag or by the server's setting. `sample` is from `check_fields`."""
    return "local_pages" in sample


def _reuses_pages(sample: Mapping[str, Any]) -> bool:
    """Whether the server gives a file's copies its pages for free. `sample` is from `check_fields`."""
    return not sample.get("is_reuse_off")


def _price(
    client: Client, files: Quotes, fields: Mapping[str, Any], sample: Mapping[str, Any], *, dry_run: bool
) -> Price:
    if dry_run and is_routed(sample):
        prices = server_prices(client, read_settings(), sample["tier"])
        return price_with_routing(
            files,
            sample["tier"],
            fields.get("options", {}),
            prices,
            reuses_pages=_reuses_pages(sample),
            encoding=fields.get("encoding"),
        )
    return price_without_routing(files.values(), read_rate(sample))


def _count_earlier(earlier: Sequence[JobPrice]) -> str:
    return f"{count(len(earlier), 'unfinished job')} of earlier runs"


def _earlier_usd(earlier: Sequence[JobPrice], sample: Mapping[str, Any]) -> Decimal:
    return to_usd(sum(price.amount for price in earlier), read_rate(sample).usd_per_credit)


def _describe_earlier_usd(earlier: Sequence[JobPrice], sample: Mapping[str, Any]) -> str:
    return format_usd(_earlier_usd(earlier, sample)) + (" without routing" if is_routed(sample) else "")


def _describe_price(
    price: Price, files: Sequence[FileQuote], earlier: Sequence[JobPrice], sample: Mapping[str, Any]
) -> str:
    has_guessed_pages = any(file["pages_guessed"] for file in files)
    is_upper_bound = all(file["is_upper_bound"] for file in files) and not has_guessed_pages
    is_upper_bound &= price.local_pages is None and all(job.is_upper_bound for job in earlier)
    pages = f"{'about' if has_guessed_pages else 'up to'} {count(price.pages, 'page')}"
    amount = f"{'at most' if is_upper_bound else 'about'} {format_usd(price.usd + _earlier_usd(earlier, sample))}"
    if is_routed(sample) and price.local_pages is None:
        amount += " without routing"
    line = f"Quote: {count(len(files), 'document')}, {pages} on {sample['tier']}, {amount}."
    if earlier:
        line += f" That includes {_describe_earlier_usd(earlier, sample)} for {_count_earlier(earlier)}."
    notes = {file.get("price_note") for file in files}
    if causes := [cause for note, cause in _COST_CAUSES.items() if note in notes]:
        return f"{line} It can be more for {' and '.join(causes)}."
    return line


def _saving_lines(price: Price, files: Quotes, fields: Mapping[str, Any], sample: Mapping[str, Any]) -> Iterator[str]:
    parts = []
    if price.local_pages:
        about = "about " if price.local_pages_by_file is None else ""
        parts.append(f"routing parses {about}{count(price.local_pages, 'page')} locally")
    if reused_pages := sum(file.get("reused_pages", 0) for file in files.values()):
        parts.append(f"earlier results already have {count(reused_pages, 'page')}")
    if parts:
        saving = format_usd(price.saved_usd) if price.saved_usd else "nothing over going straight to LlamaParse"
        is_estimate = price.local_pages and any(file["pages_guessed"] for file in files.values())
        caveat = (
            " Where pages are estimated, that can be too high, and the run may report far less." if is_estimate else ""
        )
        yield f"{' and '.join(parts).capitalize()}, which saves {saving}.{caveat}"
    yield from price.notes
    if not is_routed(sample):
        return
    if (option := provider_option(fields.get("options", {}))) is not None:
        yield f"Routing is off because only the provider can honour the option {option!r}."
    elif price.local_pages is None:
        yield "Routing will lower the price by every page that it parses locally. --dry-run estimates how many."
    elif not price.local_pages and price.local_pages_by_file:
        yield "Routing parses none of the new pages locally."


def _budget_forecast(
    client: Client, price: Price, files: Quotes, fields: Mapping[str, Any], sample: Mapping[str, Any]
) -> Iterator[str]:
    counts = []
    for item, file in itertools.islice(files.items(), MAX_DOCUMENTS):
        # `pages` is the page limit, which the budget may have reduced.
        counts.append({name: file[name] for name in _COUNT_FIELDS if name in file})
        if price.local_pages_by_file is not None:
            counts[-1]["local_pages"] = price.local_pages_by_file.get(item, 0)
    quote = price_counts(client, counts, without_page_selection(fields))
    may_keep_pages = is_routed(sample) and provider_option(fields.get("options", {})) is None
    if not may_keep_pages or price.local_pages_by_file is not None:
        yield from budget_lines(quote)
        return
    yield from credit_notes(quote)
    if over := len(files_over_budget(quote)):
        yield f"Without routing, {over:,} of them would exceed the remaining budget. With it, they may fit."


def server_prices(client: Client, settings: Settings, tier: str) -> Prices:
    """Return the configured prices, with the server's price for a credit and for a page on the tier."""
    prices = settings.prices_at(datetime.now(UTC))
    page = price_counts(client, [{"pages": 1}], {"tier": tier})
    return replace(prices, tiers={**prices.tiers, tier: from_credits(str(page["credits"]))}, rate=read_rate(page))


def price_counts(client: Client, counts: Sequence[Mapping[str, Any]], fields: Mapping[str, Any]) -> Any:
    """Quote documents by their page counts, without uploading them."""
    return client.request("POST", "/v1/quote", json={"documents": counts, **fields}).json()


def budget_lines(quote: Mapping[str, Any]) -> Iterator[str]:
    """Yield what happens to the quoted documents that lack budget or the provider's credits."""
    yield from credit_notes(quote)
    over = files_over_budget(quote)
    if not over:
        return
    starts = [file["starts_at"] for file in over if file["starts_at"] != "never"]
    outcome = {"mock": "parsed locally", "reject": "rejected"}.get(quote["on_budget_exhausted"])
    if outcome is None and starts:
        yield f"The remaining budget may not cover {len(starts):,} of them until {format_budget_time(min(starts))}."
    if lost := len(over) - (0 if outcome else len(starts)):
        yield f"The budget does not cover {lost:,} of them, which will be {outcome or 'rejected'}."


def is_renewal_free(client: Client, job: Job, task: Task) -> bool:
    """Whether a retry pays for nothing: the file has a local kind, or routing still keeps every page it kept."""
    if job.has_local_kind:
        return True
    lacks_pages = job.remaining_pages or job.failed_pages
    if task.input.is_url or not job.local_pages or lacks_pages:
        return False
    try:
        if job.pages_guessed:
            # A file without fixed pages is kept whole, and a page selection would send it to the provider.
            return bool(_quote_local_pages(client, task.input, {}))
        # A retry classifies the whole selection too, because a page's verdict depends on the other pages.
        easy = _quote_local_pages(client, task.input, task.fingerprints.page_ranges)
        now_hard = _kept_pages(client, job) - easy
    except OSError, APIError, ConnectionFailed:
        return False  # One file must not end the run. If the server is lost, the next request shows that.
    return not now_hard


def is_quoted_as_long_sheet(client: Client, task: Task, fields: Mapping[str, Any]) -> bool:
    """Whether the server would parse the file locally because of a long sheet, unless it is sent on purpose."""
    if task.input.is_url or task.stays_local or file_suffix(task.input.filename) not in SPREADSHEET_SUFFIXES:
        return False
    without_mode = {name: value for name, value in fields.items() if name != "mode"}
    quotes = _quote_without_routing(client, [task], without_mode)
    return task in quotes and quotes[task]["kind"] == LONG_SHEET


def _kept_pages(client: Client, job: Job) -> PageSet:
    """Return the pages that routing kept local for a job."""
    pages = client.request("GET", f"/v1/documents/{job.job_id}/result", params={"format": "json"}).json()["pages"]
    return PageSet.of(page["page_number"] for page in pages if page["provenance"] == Provenance.ROUTED)


def _quote_local_pages(client: Client, item: Input, page_ranges: Mapping[str, Any]) -> PageSet:
    """Return the selected pages that today's routing finds easy."""
    options = {"page_ranges": page_ranges} if page_ranges else {}
    fields = {"routing": "auto", "options": options}
    with open(item.location, "rb") as file:
        files = {"file": (part_name(item.filename), file)}
        response = client.request("POST", "/v1/quote", files=files, data=form_fields(fields), timeout=UPLOAD_TIMEOUT_S)
    [quote] = response.json()["files"]
    return PageSet.parse(quote.get("easy_page_ranges"))


def _quote_without_routing(client: Client, tasks: Sequence[Task], fields: Mapping[str, Any]) -> dict[Task, FileQuote]:
    quotes: dict[Task, FileQuote] = {}
    for batch in _batches([task for task in tasks if not task.input.is_url]):
        quotes |= _quote_files(client, batch, {**fields, "routing": Routing.PROVIDER.value})
    return quotes


def _file_size(task: Task) -> int:
    return task.signature[0] if task.signature else 0


def _batches(tasks: Sequence[Task]) -> Iterator[list[Task]]:
    batch: list[Task] = []
    size = 0
    for task in tasks:
        file_size = _file_size(task)
        if batch and (len(batch) == BATCH_FILES or size + file_size > BATCH_BYTES):
            yield batch
            batch, size = [], 0
        batch.append(task)
        size += file_size
    if batch:
        yield batch


def _quote_files(client: Client, batch: Sequence[Task], fields: Mapping[str, Any]) -> dict[Task, FileQuote]:
    """Return the quotes of the files that can be priced. Submitting the others reports what is wrong with them."""
    try:
        with contextlib.ExitStack() as stack:
            files = [
                ("file", (part_name(task.input.filename), stack.enter_context(open(task.input.location, "rb"))))
                for task in batch
            ]
            data = form_fields(fields)
            response = client.request("POST", "/v1/quote", files=files, data=data, timeout=UPLOAD_TIMEOUT_S)
    except (OSError, APIError, ConnectionFailed) as error:
        if is_store_error(error):
            raise
        if isinstance(error, ConnectionFailed):
            client.request("GET", "/healthz")
        halves = (batch[: len(batch) // 2], batch[len(batch) // 2 :]) if len(batch) > 1 else ()
        return {task: file for half in halves for task, file in _quote_files(client, half, fields).items()}
    return {task: file for task, file in zip(batch, response.json()["files"], strict=True) if "error" not in file}
