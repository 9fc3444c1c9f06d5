"""Reads the entries of record versions up to 4, which kept some facts about a result only in its warnings.

The sentences here are those that these versions stored. They must not follow today's wording.
"""

from collections.abc import Mapping
from typing import Any, Final

from domain.job.documents import ENCODED_TEXT, LONG_SHEET, NON_DOCUMENT
from domain.job.page_sets import LAST_PAGE, PageSet

_NOT_UPLOADED: Final = "The file is parsed locally and is not uploaded, because "
_LOCAL_KINDS: Final = {
    f"{_NOT_UPLOADED}LlamaParse does not read": ENCODED_TEXT,
    f"{_NOT_UPLOADED}it is ": NON_DOCUMENT,
    f"{_NOT_UPLOADED}LlamaParse would cut": LONG_SHEET,
}
_TRUNCATED: Final = "The result is truncated"
_FAILED_PAGES: Final = (" failed to parse.", " failed in the local parser;")


def with_current_fields(stored: dict[str, Any]) -> dict[str, Any]:
    """Add the fields that an entry of an earlier version lacks, as far as it recorded their facts."""
    if "local_kind" in stored:
        return stored
    warnings = stored.get("warnings", ())
    kinds = (kind for start, kind in _LOCAL_KINDS.items() for warning in warnings if warning.startswith(start))
    return stored | {"local_kind": next(kinds, None), "missing_pages": _missing_pages(stored)}


def _missing_pages(stored: Mapping[str, Any]) -> list[int] | None:
    warnings = stored.get("warnings", ())
    if any(words in warning for words in _FAILED_PAGES for warning in warnings):
        return None
    remaining = PageSet.parse(stored.get("remaining_pages"))
    if remaining:
        return list(remaining.first(1) if remaining.last == LAST_PAGE else remaining)
    return None if any(warning.startswith(_TRUNCATED) for warning in warnings) else []
