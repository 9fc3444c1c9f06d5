"""Decides whether a quoted price is the most that a submission can cost."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Any, Final

from domain.job.coverage import is_spreadsheet
from domain.job.options import options_schema
from domain.job.page_ranges import requested_pages
from domain.job.page_sets import PageSet
from domain.job.rows import JobRow

MAY_BE_SENT_AGAIN: Final = (
    "A document's cost doubles if LlamaParse bills an attempt that fails or times out, "
    "because it is then sent once more."
)
"""This holds for every price, also for an upper bound, which is that of one attempt."""
STOPS_AT_GUESS: Final = "The retry stops before it would cost more than the guess, and you can then decide again."
"""Follows `MayCostMore.GUESSED` where the confirmation passes the price on to the retry."""


class MayCostMore(StrEnum):
    """Why a price is not an upper bound, in words for the caller."""

    SPREADSHEET = "A spreadsheet is priced by sheets and cells at an assumed rate, and no page limit caps its bill."
    CONTINUES = "The page count is an estimate. A longer document continues within the budget, and costs more."
    GUESSED = "A file's pages could not be counted, so its price is a guess, and may be too low."
    UNKNOWN_OPTION = "An option that Parsegate does not know is passed to the provider, which may charge for it."
    ROUTED = "Routing classifies the pages again on submission. If that fails, every page is paid for."
    REUSED = "Reused pages are paid for again if their earlier result is deleted, expires or cannot be divided."
    NEW_FILE = "The source is downloaded again, and its file may be longer now."
    PRICE_CHANGE = "The document may have to wait, and the configured prices change later."


def why_may_cost_more(
    *, pages: int, is_estimate: bool, is_sheet: bool, options: Mapping[str, Any]
) -> MayCostMore | None:
    """Return why a document can cost more than its `pages` quoted pages, or None. `options` must be valid."""
    if is_sheet:
        return MayCostMore.SPREADSHEET
    if is_estimate:
        requested = requested_pages(options.get("page_ranges") or {})
        if requested is None or requested > pages:
            return MayCostMore.CONTINUES
    return None


def covers_job(job: JobRow, quoted_pages: int, needed: PageSet) -> bool:
    """Whether the price of `quoted_pages` is an upper bound for a stored job's `needed` pages (if none: for all)."""
    return why_job_may_cost_more(job, quoted_pages, needed) is None


def why_job_may_cost_more(job: JobRow, quoted_pages: int, needed: PageSet) -> MayCostMore | None:
    """Return why `covers_job` is false, or None."""
    if has_unknown_options(job.options):
        return MayCostMore.UNKNOWN_OPTION
    if needed and len(needed) > quoted_pages:
        return MayCostMore.CONTINUES
    is_estimate = job.pages_guessed and not needed
    return why_may_cost_more(
        pages=quoted_pages, is_estimate=is_estimate, is_sheet=is_spreadsheet(job), options=job.options
    )


def has_unknown_options(options: Mapping[str, Any]) -> bool:
    """Whether the options have a field that is passed to the provider without being priced."""
    return _has_unknown_field(options, options_schema())


def _has_unknown_field(value: Any, schema: Mapping[str, Any]) -> bool:
    # An optional field's schema lists its own type first, and null second.
    schema = schema.get("anyOf", [schema])[0]
    if isinstance(value, list):
        return any(_has_unknown_field(item, schema.get("items", {})) for item in value)
    if not isinstance(value, Mapping):
        return False
    known = schema.get("properties", {})
    # The other fields of an auto-mode rule are triggers, and every rule is priced as if it always matched.
    is_rule = "parsing_conf" in known
    if not is_rule and any(name not in known and item is not None for name, item in value.items()):
        return True
    return any(_has_unknown_field(item, known[name]) for name, item in value.items() if name in known)
