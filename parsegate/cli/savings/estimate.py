"""Answers ``parsegate quote`` without a server: what routing would save on each tier."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

from domain.errors import RequestRejected
from domain.money.pricing import check_options, pricing_terms
from domain.settings import Settings
from parsegate.cli.parse.inputs import Finder
from parsegate.cli.savings.files import Inventory, count_files
from parsegate.cli.savings.margins import Observation, total_margin
from parsegate.cli.savings.pages import LOCAL, SURPLUS, Division, divide_pages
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
        savings: by tier. Empty if no file can be priced.
        notes: about files and folders that were skipped.
    """

    inventory: Inventory
    division: Division
    savings: Mapping[str, Saving]
    notes: Sequence[str]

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
        verdicts = {reason: pages for reason, pages in total.items() if reason not in {LOCAL, SURPLUS}}
        rounded = {reason: int(pages) for reason, pages in verdicts.items()}
        missing = self.total.pages - self.total.local_pages - sum(rounded.values())
        for reason in sorted(verdicts, key=lambda reason: rounded[reason] - verdicts[reason])[: max(missing, 0)]:
            rounded[reason] += 1
        ordered = sorted(rounded, key=lambda reason: (-rounded[reason], reason))
        return {str(reason): rounded[reason] for reason in ordered if rounded[reason]}


def estimate_savings(
    paths: Sequence[str],
    fields: Mapping[str, Any],
    settings: Settings,
    *,
    exclude: Sequence[str] = (),
    logs_progress: bool,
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
    not_found: dict[str, str] = {}
    notes: list[str] = []
    with closing(Readers(logs_progress=logs_progress)) as readers:
        with readers.progress("Finding files"):
            finder = Finder(None, settings.data_dir, not_found.__setitem__, notes.append, exclude)
            inputs = finder.find(paths)
        inventory = count_files(readers, inputs, options, settings.max_file_bytes, READ_LIMIT_S)
        division = divide_pages(readers, inventory.files, deadline)
    inventory.left_out |= not_found
    inventory.other_types = finder.other_types
    savings = {one.tier: price_saving(division.verdicts, one, prices.rate) for one in terms if inventory.files}
    return Estimate(inventory, division, savings, notes)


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
