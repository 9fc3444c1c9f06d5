"""Estimates what routing would save on each tier, for ``quote`` without a server and for ``parse --dry-run``."""

import time
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any, Final

from domain.errors import RequestRejected
from domain.job.options import check_options
from domain.job.page_sets import EMPTY, PageSet
from domain.job.routing import Unrouted
from domain.money.prices import CreditRate
from domain.money.pricing import Terms, pricing_terms
from domain.settings import Settings
from parsegate.cli.parse.inputs.finder import Finder, Input
from parsegate.cli.savings.files import Inventory, count_files
from parsegate.cli.savings.margins import Observation, total_margin
from parsegate.cli.savings.pages import LOCAL, LOCAL_CELLS, Division, divide_pages
from parsegate.cli.savings.prices import Saving, price_saving
from parsegate.cli.savings.readers import Readers

TIME_LIMIT_S: Final = 50.0
"""Leaves ten seconds of a minute for starting and for the pages in progress."""
READ_LIMIT_S: Final = 20.0
"""Enough to count several thousand files. The rest of the time is for classifying pages."""


@dataclass(frozen=True)
class Estimate:
    """What routing would save on some files.

    Args:
        savings: by tier.
        notes: about files and folders that were skipped.
    """

    inventory: Inventory
    division: Division
    savings: Mapping[str, Saving]
    notes: Sequence[str] = ()

    @property
    def total(self) -> Saving:
        """The saving on one tier, for what all tiers have in common."""
        return next(iter(self.savings.values()))

    @property
    def pages_margin(self) -> float | None:
        """The margin of the number of pages and of the prices, as a share of them. None if every file was read."""
        if not self.inventory.unread:
            return None
        return total_margin([Observation(file.pages, weight=file.weight) for file in self.inventory.files])

    @property
    def paid_pages(self) -> dict[str, int]:
        """The number of paid pages for each reason, largest first. They add up to the pages that are not local."""
        total = self.division.total()
        verdicts = {reason: pages for reason, pages in total.items() if reason not in {LOCAL, LOCAL_CELLS}}
        rounded = {reason: int(pages) for reason, pages in verdicts.items()}
        missing = self.total.pages - self.total.local_pages - sum(rounded.values())
        for reason in sorted(verdicts, key=lambda reason: rounded[reason] - verdicts[reason])[: max(missing, 0)]:
            rounded[reason] += 1
        ordered = sorted(rounded, key=lambda reason: (-rounded[reason], reason))
        return {str(reason): rounded[reason] for reason in ordered if rounded[reason]}

    @property
    def image_pages(self) -> int:
        """How many of the paid pages with the reason `not_pdf` are those of image files."""
        unrouted = (file for file in self.inventory.files if file.unrouted is Unrouted.NOT_PDF)
        pages = sum(file.weight * file.pages for file in unrouted if file.count.kind == "image")
        return min(round(pages), self.paid_pages.get(Unrouted.NOT_PDF, 0))


def estimate_savings(
    paths: Sequence[str],
    fields: Mapping[str, Any],
    settings: Settings,
    *,
    exclude: Sequence[str] = (),
    logs_progress: bool,
    warns_of_patterns: bool = True,
) -> Estimate:
    """Price the files below `paths` on the tier in `fields`, or on every tier that allows its options.

    Raises:
        RequestRejected: the options are invalid.
    """
    deadline = time.monotonic() + TIME_LIMIT_S
    options = fields.get("options", {})
    prices = settings.prices_at(datetime.now(UTC))
    tiers = _tiers_for(options, [fields["tier"]] if "tier" in fields else list(prices.tiers))
    terms = [pricing_terms(tier, options, prices) for tier in tiers]
    reuses_pages = settings.reuse_seconds != 0
    not_found: dict[str, str] = {}
    notes: list[str] = []
    with closing(Readers(logs_progress=logs_progress, encoding=fields.get("encoding"))) as readers:
        with readers.progress("Finding files"):
            finder = Finder(
                None,
                settings.data_dir,
                not_found.__setitem__,
                notes.append,
                exclude,
                warns_of_patterns=warns_of_patterns,
            )
            inputs = finder.find(paths)
        estimate = estimate_inputs(
            readers,
            inputs,
            options,
            terms,
            prices.rate,
            settings.max_file_bytes,
            deadline,
            {},
            reuses_pages=reuses_pages,
        )
    estimate.inventory.left_out |= not_found
    estimate.inventory.other_types = finder.other_types
    estimate.inventory.private_keys = finder.private_keys
    return replace(estimate, notes=notes)


def estimate_inputs(
    readers: Readers,
    inputs: Sequence[Input],
    options: Mapping[str, Any],
    terms: Sequence[Terms],
    rate: CreditRate,
    max_bytes: int,
    deadline: float,
    stored: Mapping[Input, PageSet],
    *,
    reuses_pages: bool,
    documents_only: bool = True,
) -> Estimate:
    """Price files on each of the `terms`.

    Args:
        deadline: a `time.monotonic` value.
        stored: the pages to leave out, because they are already paid for.
        reuses_pages: a file's copies are free.
        documents_only: as the field of a submission.
    """
    inventory = count_files(
        readers, inputs, options, max_bytes, READ_LIMIT_S, reuses_pages=reuses_pages, documents_only=documents_only
    )
    unpaid = (replace(file, selected=file.selected - stored.get(file.input, EMPTY)) for file in inventory.files)
    inventory.files = [file for file in unpaid if file.selected]
    division = divide_pages(readers, inventory.files, deadline)
    return Estimate(inventory, division, {one.tier: price_saving(division.verdicts, one, rate) for one in terms})


def _tiers_for(options: Mapping[str, Any], tiers: Sequence[str]) -> list[str]:
    """Return the tiers that allow the options. If none does, raise the last one's error."""
    errors = {}
    for tier in tiers:
        try:
            check_options(tier, options)
        except RequestRejected as error:
            errors[tier] = error
    if len(errors) == len(tiers):
        raise errors[tiers[-1]]
    return [tier for tier in tiers if tier not in errors]
