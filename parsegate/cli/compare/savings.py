"""Prices the surveyed files with and without routing, at the server's prices."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Final

from parsegate.cli.compare.survey import SurveyedFile
from parsegate.cli.parse.quote import price_counts
from parsegate.cli.quote_notes import rate_note
from parsegate_client import Client

BATCH_FILES: Final = 1000


@dataclass(frozen=True)
class Saving:
    """The price of some pages without routing, and how much of it routing saves."""

    pages: int
    local_pages: int
    full_usd: Decimal
    saved_usd: Decimal

    @property
    def share(self) -> float:
        return float(self.saved_usd / self.full_usd) if self.full_usd else 0.0


@dataclass(frozen=True)
class Savings:
    """The saving for each file. `rate_note` names the price of a credit."""

    tier: str
    rate_note: str
    files: Sequence[tuple[SurveyedFile, Saving]]

    @property
    def total(self) -> Saving:
        savings = [saving for _, saving in self.files]
        return Saving(
            pages=sum(saving.pages for saving in savings),
            local_pages=sum(saving.local_pages for saving in savings),
            full_usd=sum((saving.full_usd for saving in savings), Decimal(0)),
            saved_usd=sum((saving.saved_usd for saving in savings), Decimal(0)),
        )

    @property
    def is_estimate(self) -> bool:
        return any(file.count.guessed for file, _ in self.files)


def price_savings(client: Client, files: Sequence[SurveyedFile], fields: Mapping[str, Any]) -> Savings:
    """Price every file's page count. No file is uploaded."""
    one_page = price_counts(client, [{"pages": 1}], fields)
    page_usd = Decimal(str(one_page["usd"]))
    priced = []
    for start in range(0, len(files), BATCH_FILES):
        batch = files[start : start + BATCH_FILES]
        counts = [{"pages": file.count.pages, "sheets": file.count.sheets} for file in batch]
        # With a second document, one that cannot be priced is not an error of the request.
        quotes = price_counts(client, [*counts, {"pages": 1}], fields)["files"]
        for file, quote in zip(batch, quotes, strict=False):
            # Only a spreadsheet is not priced by the page.
            is_by_page = not file.count.sheets or "error" in quote
            full_usd = page_usd * file.count.pages if is_by_page else Decimal(str(quote["usd"]))
            priced.append((file, Saving(file.count.pages, file.local_pages, full_usd, page_usd * file.local_pages)))
    return Savings(one_page["tier"], rate_note(one_page), priced)
