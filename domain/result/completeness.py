"""Whether a result is complete, and the warnings that tell a user what is missing and how to get it."""

from collections.abc import Sequence
from typing import Final, TypedDict

from domain.job.page_sets import PageSet

MAX_LISTED_RANGES: Final = 20
"""Page ranges named in a warning. `failed_pages` always has every number."""
_REPLACED: Final = "A later job has replaced this result."


class Completeness(TypedDict):
    """What a result lacks.

    `truncated` is true if pages may be missing at its end. `failed_pages` has the numbers of the pages that could not
    be parsed; it is null if a result stored by release 0.1 has such pages, since only their count was recorded.
    `warnings` describes each gap and how to fill it, and is empty if the result is complete.
    """

    truncated: bool
    failed_pages: list[int] | None
    warnings: list[str]


def completeness(
    *,
    truncated: bool,
    parsed_pages: int | None,
    failed_pages: Sequence[int] | int,
    stored_warnings: Sequence[str] = (),
    remaining: PageSet | None = None,
    failed_locally: bool = False,
    is_replaced: bool = False,
) -> Completeness:
    """What a result lacks, in numbers and in words.

    Args:
        failed_pages: their numbers, or their count if the numbers are unknown.
        stored_warnings: those recorded with the result, about parts that could not be fetched.
        remaining: the pages that a job which runs in ranges has not parsed.
        failed_locally: the failed pages were read by the local parser, not by the provider.
        is_replaced: a retry has completed, so there is nothing to advise.
    """
    warnings = []
    if truncated and is_replaced:
        warnings.append(f"The result was truncated. {_REPLACED}")
    elif truncated:
        warnings.append(remaining_pages_warning(remaining) if remaining else _truncation_warning(parsed_pages))
    if failed_pages and is_replaced:
        count = failed_pages if isinstance(failed_pages, int) else len(failed_pages)
        warnings.append(f"{_pages(count)} failed to parse. {_REPLACED}")
    elif failed_pages:
        warnings.append(_failed_pages_warning(failed_pages, failed_locally))
    numbers = None if failed_pages else list[int]()
    if not isinstance(failed_pages, int):
        numbers = list(failed_pages)
    return {"truncated": truncated, "failed_pages": numbers, "warnings": [*warnings, *stored_warnings]}


def remaining_pages_warning(remaining: PageSet) -> str:
    """The warning for a truncated result whose missing pages a retry would add."""
    verb, pronoun = ("is", "this") if len(remaining) == 1 else ("are", "these")
    return (
        f"The result is truncated: {remaining.describe_with_noun()} {verb} not parsed. If the job has ended, retry it "
        f"to pay for only {pronoun}."
    )


def page_ranges(numbers: Sequence[int]) -> list[str]:
    """Page numbers as the ranges that `target_pages` takes: 1, 2, 3 and 7 become ``["1-3", "7"]``."""
    pages = PageSet.joining((number, number) for number in numbers)
    return [str(PageSet((span,))) for span in pages.spans]


def _truncation_warning(parsed_pages: int | None) -> str:
    extent = "" if parsed_pages is None else f" after {_pages(parsed_pages)}"
    return (
        f"The result is truncated{extent}, and the document may have more. To get the rest, submit it as a new "
        "document through the API or a command, with a higher page limit or with only the missing pages."
    )


def _failed_pages_warning(failed_pages: Sequence[int] | int, failed_locally: bool) -> str:
    if isinstance(failed_pages, int):
        count, ranges = failed_pages, []
    else:
        count, ranges = len(failed_pages), page_ranges(failed_pages)
    if failed_locally:
        return (
            f"{_pages(count)} failed in the local parser; the JSON result has each page's error. To re-parse fallback "
            "pages with LlamaParse, run 'parsegate jobs redo --provenance mock'. If the job was submitted with "
            "--mode local or is local-only, 'parsegate parse --retry-failed' tries them again for free."
        )
    if 0 < len(ranges) <= MAX_LISTED_RANGES:
        target = f'the pages "{",".join(ranges)}"'
    else:
        target = "the pages that the result marks as failed"
    return (
        f"{_pages(count)} failed to parse. Retry the job, on a higher tier if you like, to pay for only what failed. "
        f"For other options, submit it again through the API or a command, and select only {target}."
    )


def _pages(count: int) -> str:
    return "1 page" if count == 1 else f"{count} pages"
