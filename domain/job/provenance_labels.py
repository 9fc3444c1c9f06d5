"""Names a provenance for people. JSON has the codes, in which `local` means routing and `mock` has several meanings."""

from typing import Final

from domain.job.states import Provenance

# Short, because a job list drops its provenance column if it does not fit the terminal.
ROUTED: Final = "routed"
LOCAL_MODE: Final = "local mode"
ENCODED: Final = "encoded text"
NOT_A_DOCUMENT: Final = "non-document"
WITH_LONG_SHEET: Final = "long sheet"
FALLBACK: Final = "fallback"
LOCAL_MODE_OR_FALLBACK: Final = "local mode or fallback"


def provenance_label(
    code: str,
    *,
    is_fallback: bool | None = None,
    is_encoded_text: bool = False,
    is_non_document: bool = False,
    has_long_sheet: bool = False,
) -> str:
    """Say why the local parser made a result or a page. Any other provenance keeps its code.

    Args:
        is_fallback: None if that is unknown, as for a row of a usage report, which has both kinds.
    """
    if code == Provenance.ROUTED.value:
        return ROUTED
    if code != Provenance.STAND_IN.value:
        return code
    if is_encoded_text:
        return ENCODED
    if is_non_document:
        return NOT_A_DOCUMENT
    if has_long_sheet:
        return WITH_LONG_SHEET
    if is_fallback is None:
        return LOCAL_MODE_OR_FALLBACK
    return FALLBACK if is_fallback else LOCAL_MODE
