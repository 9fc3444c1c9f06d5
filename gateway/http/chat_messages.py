"""The error messages of ``PUT /process``, which Open WebUI shows to the person who attached the file.

That person cannot change a setting or look up an id. So each message is one sentence that says what they can do. The
response's `code` and the job have the details for the operator.
"""

from collections.abc import Mapping
from typing import Final

CHAT_MESSAGE: Final = "chat_message"
"""The member of a `Problem` whose wording depends on more than its reason."""

UNREADABLE: Final = "This document cannot be read, so please convert it, for example to PDF, or ask your administrator."
_TOO_LARGE: Final = "This document is too large to read, so please split it into smaller files."
_NO_TEXT: Final = "No text could be read from this document, so please send a clearer copy or ask your administrator."
_TOKEN: Final = "The document service did not accept this app's token, so please ask your administrator to check it."
_STILL_RUNNING: Final = "This document is still being read, so please send it again in a few minutes, at no extra cost."
_BY_REASON: Final[Mapping[str, str]] = {
    **dict.fromkeys(("file_too_large", "DOCUMENT_TOO_LARGE", "TOO_MANY_PAGES"), _TOO_LARGE),
    **dict.fromkeys(("NO_DATA_FOUND_IN_FILE", "no_result"), _NO_TEXT),
    **dict.fromkeys(("token_refused", "scope_missing"), _TOKEN),
    **dict.fromkeys(("wait_timed_out", "stopping"), _STILL_RUNNING),
    "UNSUPPORTED_FILE_TYPE": "This file is damaged or of a type that cannot be read, so please save it again as PDF.",
    "not_priced": "This type of file cannot be read, so please convert it, for example to PDF.",
    "file_empty": "This file is empty, so there is nothing to read.",
    "lfs_pointer": "This file is only a Git LFS pointer, so please run `git lfs pull` and send the document itself.",
    "PDF_IS_PROTECTED": "This PDF is protected by a password, so please send a copy without one.",
    "PDF_IS_BROKEN": "This PDF is damaged and cannot be opened, so please export or download it again.",
    "storage_quota_exceeded": "The storage for documents is full, so please ask your administrator to make room.",
    "cancelled": "The reading of this document was cancelled, so please send it again if you still need it.",
    "document_deleted": "This document was deleted while it was being read.",
    "body_incomplete": "The file did not arrive completely, so please send it again.",
}

_BUSY: Final = "The document service is busy or unavailable, so please try again in a few minutes."
_FAILED: Final = "This document could not be read, so please try again later, and tell your administrator if it fails."
_NOT_RETRIED: Final = "This document could not be read, and trying again now will not help; ask your administrator."
_BY_STATUS: Final[Mapping[int, str]] = {424: _NOT_RETRIED, 429: _BUSY, 500: _FAILED, 502: _FAILED, 503: _BUSY}


def chat_message(status: int, reason: str) -> str | None:
    """Return the sentence for an error. None for a wrong request, whose own message says how to set up the app."""
    # `no_result` is also the reason of a job that the provider never answered.
    if reason == "no_result" and status in _BY_STATUS:
        return _BY_STATUS[status]
    return _BY_REASON.get(reason) or _BY_STATUS.get(status)
