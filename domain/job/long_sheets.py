"""The rule that a spreadsheet or CSV file is parsed locally if the provider would cut one of its sheets.

A sheet is one page, and the provider drops a page's text beyond 64 KB. `parsegate_local.estimates.long_sheets` finds
such files, and `domain.job.local_kinds` has them parsed locally.
"""

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from domain.job.documents import ENCODED_TEXT, LONG_SHEET, PageCount
from domain.job.routing import provider_option
from domain.job.rows import JobRow
from domain.settings import Mode

WHY_NOT_BOUGHT: Final = "LlamaParse would cut a sheet that has over 64 KB of text"
_HOW_TO_SEND: Final = (
    "To send it to LlamaParse, set the option max_rows_per_table, or name it as the only input, with --mode real."
)
_NOT_BOUGHT: Final = f"The file is parsed locally and is not uploaded, because {WHY_NOT_BOUGHT}."
LONG_SHEET_WARNING: Final = f"{_NOT_BOUGHT} {_HOW_TO_SEND}"
LONG_SHEET_WARNINGS: Final = frozenset(
    {
        LONG_SHEET_WARNING,
        f"{_NOT_BOUGHT} To send it to LlamaParse, set the option max_rows_per_table, or use --mode real.",
    }
)
"""Every wording that stored results and output folders have."""
LONG_SHEET_NOT_UPLOADED: Final = f"It was not uploaded, because {WHY_NOT_BOUGHT}. {_HOW_TO_SEND}"
"""Ends a refusal."""

_NOT_SPREADSHEETS: Final = frozenset({"pdf", "image", ENCODED_TEXT})
"""A file of these kinds that cannot be counted is estimated by its name, which may be a spreadsheet's."""


class RequestTerms(NamedTuple):
    """The fields of a request that say whether such a file is uploaded. `mode` is the one that the submitter chose."""

    mode: Mode | None
    documents_only: bool
    options: Mapping[str, Any]
    reader_format: Mapping[str, Any] | None = None


def has_sheets(count: PageCount) -> bool:
    """True if a count is that of a spreadsheet or CSV file."""
    return count.sheets > 0 and count.kind not in _NOT_SPREADSHEETS


def keeps_long_sheets(terms: RequestTerms) -> bool:
    """True if the rule applies to a request. The mode `real` lifts it, unless the request has `documents_only`.

    So does an option that the local parser cannot honour. `max_rows_per_table` is one, and so is a page selection,
    because the two parsers may number the sheets differently.
    """
    if terms.mode is Mode.REAL and not terms.documents_only:
        return False
    options = terms.options if terms.reader_format is None else _without_reader_default(terms.options)
    return provider_option(options, terms.reader_format, kind=LONG_SHEET) is None


def _without_reader_default(options: Mapping[str, Any]) -> Mapping[str, Any]:
    """A request of LlamaIndex's reader gets `tables_as_spreadsheet` without asking, in case it calls `get_xlsx`."""
    output = dict(options.get("output_options") or {})
    if output.get("tables_as_spreadsheet") == {"enable": True}:
        del output["tables_as_spreadsheet"]
    return {**options, "output_options": output}


def has_long_sheet(job: JobRow) -> bool:
    """True if a job was priced by the rule."""
    return job.page_count is not None and job.page_count.get("kind") == LONG_SHEET
