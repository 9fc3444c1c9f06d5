"""The price of a run's files: the server's quote without routing, which knows the pages that are already paid for.

Only a dry run with routing lowers it, by ``quote``'s estimate of the local pages.
"""

import sys
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from domain.job.document_extensions import has_document_extension
from domain.job.duplicates import work_key
from domain.job.local_kinds import LOCAL_KINDS
from domain.job.page_sets import PageSet
from domain.money.amounts import from_credits, to_usd
from domain.money.prices import CreditRate, Prices
from domain.money.pricing import pricing_terms
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.plan.planner import Task
from parsegate.cli.savings.estimate import TIME_LIMIT_S, estimate_inputs
from parsegate.cli.savings.files import name_for_provider
from parsegate.cli.savings.pages import LOCAL
from parsegate.cli.savings.prices import price_saving
from parsegate.cli.savings.readers import Readers
from parsegate.cli.savings.report import describe_sample, round_dollars
from parsegate_local.pool import ParserPool

FileQuote = Mapping[str, Any]
"""One of the `files` that ``POST /v1/quote`` returns."""
Quotes = Mapping[Input, FileQuote]


@dataclass(frozen=True)
class Price:
    """What some files are expected to cost. It never includes a reservation's headroom.

    Args:
        saved_usd: by routing and reuse, over going straight to the provider.
        local_pages: those that routing keeps local. None if that was not examined. Otherwise the price is an estimate.
        local_pages_by_file: the same for each file. None unless every page was classified.
        notes: about the sample that the price comes from.
    """

    pages: int
    usd: Decimal
    saved_usd: Decimal
    local_pages: int | None = None
    local_pages_by_file: Mapping[Input, int] | None = None
    notes: Sequence[str] = ()


def distinct_documents(
    quotes: Mapping[Task, FileQuote], options: Mapping[str, Any], *, reuses_pages: bool
) -> tuple[Quotes, int]:
    """Return the documents that ``quote`` would count, and the number of their duplicates, which get their pages free.

    The others are damaged or of an unknown type, so the server could only guess from their size.
    """
    by_work: dict[object, list[Task]] = {}
    with closing(ParserPool(max_children=1)) as parsers:
        for task, file in quotes.items():
            if file["kind"] in LOCAL_KINDS:
                by_work[task] = [task]  # It is not uploaded, so it pays for no duplicate.
                continue
            name = name_for_provider(parsers, task.input)
            is_unreadable_pdf = file["kind"] == "pdf" and file["pages_guessed"]
            if has_document_extension(name) and not is_unreadable_pdf:
                work = work_key(task.fingerprints.content, name, file["tier"], options, base_url="", tenant=None)
                is_shared = reuses_pages and work is not None
                by_work.setdefault(work if is_shared else task, []).append(task)
    duplicates = sum(len(tasks) - 1 for tasks in by_work.values())
    return {first.input: quotes[first] for first, *_ in by_work.values()}, duplicates


def price_without_routing(files: Iterable[FileQuote], rate: CreditRate) -> Price:
    """Add up the server's quotes."""
    pages = 0
    amount = 0
    saved_usd = Decimal(0)
    for file in files:
        pages += file.get("estimated_pages", file["pages"])
        amount += from_credits(str(file.get("estimated_credits", file["credits"])))
        saved_usd += Decimal(str(file.get("saved_usd", 0)))
    return Price(pages, to_usd(amount, rate.usd_per_credit), saved_usd)


def price_with_routing(
    quotes: Quotes, tier: str, options: Mapping[str, Any], prices: Prices, *, reuses_pages: bool, encoding: str | None
) -> Price:
    """Price the pages that the server lacks as ``parsegate quote`` would."""
    terms = pricing_terms(tier, options, prices)
    inputs = [item for item, file in quotes.items() if file.get("paid_pages") != 0]
    stored = {item: PageSet.parse(file.get("reused_page_ranges")) for item, file in quotes.items()}
    deadline = time.monotonic() + TIME_LIMIT_S
    with closing(Readers(encoding=encoding)) as readers:
        # The server has accepted the files' sizes, and would bill each of them.
        estimate = estimate_inputs(
            readers,
            inputs,
            options,
            [terms],
            prices.rate,
            sys.maxsize,
            deadline,
            stored,
            reuses_pages=reuses_pages,
            documents_only=False,
        )
    verdicts = estimate.division.verdicts
    _, routed_usd, routing_saved_usd = round_dollars(estimate, estimate.total)
    first_requests = {file: one for file, one in verdicts.items() if not quotes[file.input].get("is_repeat")}
    if len(first_requests) < len(verdicts):
        routing_saved_usd = price_saving(first_requests, terms, prices.rate).saved_usd

    unrouted = price_without_routing(quotes.values(), prices.rate)
    # The files of a local kind among the inputs are billed, because the run's mode is real.
    left_out = {*estimate.inventory.left_out, *estimate.inventory.parsed_locally}
    unread = (quotes[item] for item in inputs if item.shown in left_out)
    by_file = {file.input: round(one.get(LOCAL, 0)) for file, one in verdicts.items()}
    return Price(
        unrouted.pages,
        routed_usd + price_without_routing(unread, prices.rate).usd,
        routing_saved_usd + unrouted.saved_usd,
        local_pages=estimate.total.local_pages,
        local_pages_by_file=by_file if estimate.division.margin is None else None,
        notes=list(describe_sample(estimate)),
    )
