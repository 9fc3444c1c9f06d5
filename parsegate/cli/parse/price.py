"""The price of a run's files: without routing for a real run, and by ``quote``'s estimator for a dry run.

Both start from the server's quote without routing, which knows the pages that are already paid for.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from domain.job.duplicates import work_key
from domain.job.page_sets import PageSet
from domain.money.amounts import from_credits, to_usd
from domain.money.prices import CreditRate, Prices
from domain.money.pricing import has_mixed_prices, pricing_terms
from llamaparse.file_names import upload_name
from parsegate.cli.parse.inputs import Input
from parsegate.cli.parse.plan import Task
from parsegate.cli.savings.estimate import TIME_LIMIT_S, estimate_inputs
from parsegate.cli.savings.pages import LOCAL
from parsegate.cli.savings.prices import price_saving
from parsegate.cli.savings.readers import Readers
from parsegate.cli.savings.report import describe_sample, round_dollars

FileQuote = Mapping[str, Any]
"""One of the `files` that ``POST /v1/quote`` returns."""
Quotes = Mapping[Input, FileQuote]


@dataclass(frozen=True)
class Price:
    """What some files are expected to cost. It never includes a reservation's headroom.

    Args:
        saved_usd: by routing and reuse, over going straight to the provider.
        is_estimate: it comes from the estimator, and so is no upper bound.
        local_pages: those that routing keeps local. None if that was not examined.
        local_pages_by_file: the same for each file. None unless every page was classified.
        left_out: the files that the price does not cover, because they cannot be read.
        notes: about the sample that the price comes from.
    """

    pages: int
    usd: Decimal
    saved_usd: Decimal
    is_estimate: bool = False
    local_pages: int | None = None
    local_pages_by_file: Mapping[Input, int] | None = None
    left_out: Collection[Input] = ()
    notes: Sequence[str] = ()


def without_duplicates(quotes: Mapping[Task, FileQuote], options: Mapping[str, Any]) -> Quotes:
    """Keep the first of the files that are the same work, because the others get its pages for free."""
    firsts: dict[object, Task] = {}
    for task, file in quotes.items():
        name = upload_name(task.input.filename, lambda: file["kind"])  # noqa: B023 - called at once
        work = work_key(task.fingerprints.content, name, file["tier"], options, base_url="", tenant=None)
        firsts.setdefault(work or task, task)
    return {task.input: quotes[task] for task in firsts.values()}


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


def depends_on_content(quotes: Quotes, options: Mapping[str, Any]) -> bool:
    """Whether the estimator may price these files lower than the server does, even without routing."""
    return has_mixed_prices(options) or any(file["pages_guessed"] for file in quotes.values())


def estimate_price(quotes: Quotes, tier: str, options: Mapping[str, Any], prices: Prices, *, is_routed: bool) -> Price:
    """Price the pages that the server lacks as ``parsegate quote`` would."""
    terms = pricing_terms(tier, options, prices)
    inputs = [item for item, file in quotes.items() if file.get("paid_pages") != 0]
    stored = {item: PageSet.parse(file.get("reused_page_ranges")) for item, file in quotes.items()}
    deadline = time.monotonic() + TIME_LIMIT_S
    with closing(Readers()) as readers:
        # The server has accepted the files' sizes.
        estimate = estimate_inputs(readers, inputs, options, [terms], prices.rate, sys.maxsize, deadline, stored)
    verdicts = estimate.division.verdicts
    full_usd, routed_usd, routing_saved_usd = round_dollars(estimate, estimate.total)

    # The estimator takes equal bytes for duplicates, but these are other work, such as a.txt beside a.md.
    copies = price_without_routing(
        (quotes[item] for item in inputs if item.shown in estimate.inventory.copies), prices.rate
    )
    pages = estimate.total.pages + copies.pages + sum(file.get("reused_pages", 0) for file in quotes.values())
    reuse_saved_usd = price_without_routing(quotes.values(), prices.rate).saved_usd
    left_out = {item for item in inputs if item.shown in estimate.inventory.left_out}
    if not is_routed:
        notes = list(describe_sample(estimate)) if estimate.inventory.unread else []
        return Price(pages, full_usd + copies.usd, reuse_saved_usd, is_estimate=True, left_out=left_out, notes=notes)

    first_requests = {file: one for file, one in verdicts.items() if not quotes[file.input].get("is_repeat")}
    if len(first_requests) < len(verdicts):
        routing_saved_usd = price_saving(first_requests, terms, prices.rate).saved_usd
    by_file = {file.input: round(one.get(LOCAL, 0)) for file, one in verdicts.items()}
    return Price(
        pages,
        routed_usd + copies.usd,
        routing_saved_usd + reuse_saved_usd,
        is_estimate=True,
        local_pages=estimate.total.local_pages,
        local_pages_by_file=by_file if estimate.division.margin is None else None,
        left_out=left_out,
        notes=list(describe_sample(estimate)),
    )
