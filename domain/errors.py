"""Parsegate's errors, grouped by how the caller should react.

    ParsegateError
    ├── Waiting                       postpone the job; no retry is used
    │   └── RestartNeeded             Parsegate's files were replaced under the running process
    ├── Transient                     retry with backoff
    │   ├── ProviderUnavailable       no response, or 5xx, 408, 409 or 425; safe to repeat
    │   │   └── ProviderResponseLost  the request may have taken effect; check before repeating it
    │   ├── ProviderBusy              429; may say how long to wait
    │   ├── InvalidResponse           unexpected response (a proxy's HTML, truncated JSON, an unknown status)
    │   ├── SourceUnavailable         a document's source or a callback receiver is not responding
    │   └── StoreUnavailable          the database, broker or file store is unavailable
    │       ├── StoreRefused          access denied; start-up fails, running processes wait
    │       ├── ParserUnavailable     no local parser could be started
    │       └── EventQueueFull        one consumer's queue rejected an event; the others received it
    ├── Permanent                     retrying cannot help; the job fails
    │   ├── RequestRejected           invalid request: malformed, empty, too large, unreadable source
    │   │   ├── RequestConflict       the id is already in use, or the job has finished
    │   │   └── StorageQuotaExceeded  the tenant must delete documents first
    │   ├── DocumentRefused           the provider or the local parser cannot read the document
    │   ├── ProviderRejected          the provider rejected the request (400, 404, 413, 415, 422; 403 for one file)
    │   └── NotFound                  no such job, document or result
    │       ├── FileArchived          an object is in an archive storage class and must be restored first
    │       └── ResultLost            the result file is missing or damaged; the provider may still have it
    └── Misconfigured                 an operator must act; sending stops
        ├── BadSetting                a setting is missing or invalid
        ├── WrongSchema               the database schema does not match this version
        ├── CredentialRefused         401, or 403 for the API key itself
        └── CreditsExhausted          402; the provider account has no credits until its plan renews

`reason` is a stable code (``PDF_IS_BROKEN``, ``http_422``). The message is for people and may change.
"""

import re
from functools import partial
from uuid import UUID

MAX_EVIDENCE_CHARS = 200
NO_CREDITS = "The provider account has no credits left"
ADD_CREDITS = "buy credits or raise the credit limit in LlamaCloud"
"""The advice for a 402. The limit that an organization sets for itself probably gives the same response."""


class ParsegateError(Exception):
    """The base class of all Parsegate errors."""

    reason = "error"

    def __init__(self, message: str, *, reason: str | None = None) -> None:
        super().__init__(message)
        if reason is not None:
            self.reason = reason


class Waiting(ParsegateError):
    """The job must wait. Waiting does not use a retry."""

    reason = "waiting"


class RestartNeeded(Waiting):
    """Parsegate's files were replaced while it was running. Jobs that need the local parser wait for a restart."""

    reason = "restart_needed"

    def __init__(self) -> None:
        super().__init__(
            "Parsegate's files were replaced or removed while it was running, so it needs a restart before it can use "
            "its local parser."
        )


class Transient(ParsegateError):
    """A temporary failure that is retried with backoff."""

    reason = "transient"


class ProviderUnavailable(Transient):
    """The provider is unreachable or temporarily unavailable."""

    reason = "provider_unavailable"


class ProviderResponseLost(ProviderUnavailable):
    """The request was at least partly sent, but no usable response arrived. It may have taken effect."""

    reason = "answer_lost"


class ProviderBusy(Transient):
    """The provider's rate limit was hit (429).

    Args:
        retry_after_s: seconds to wait, from `Retry-After`. LlamaCloud does not send that header.
    """

    reason = "provider_busy"

    def __init__(self, message: str, *, retry_after_s: float | None = None) -> None:
        super().__init__(message)
        self.retry_after_s = retry_after_s


class InvalidResponse(Transient):
    """An unexpected response, such as a proxy's error page or truncated JSON.

    Args:
        evidence: the response body, truncated to 200 characters.
    """

    reason = "odd_answer"

    def __init__(self, message: str, *, evidence: str = "") -> None:
        self.evidence = evidence[:MAX_EVIDENCE_CHARS]
        super().__init__(f"{message}: {self.evidence!r}" if evidence else message)


class SourceUnavailable(Transient):
    """A document's source or a callback receiver is not responding."""

    reason = "source_unavailable"


class StoreUnavailable(Transient):
    """Parsegate's database, broker or file store is unavailable."""

    reason = "store_unavailable"


class StoreRefused(StoreUnavailable):
    """The database or broker denied access. Jobs wait until an operator fixes the cause."""

    reason = "store_refused"


class ParserUnavailable(StoreUnavailable):
    """No local parser could be started, as on an overloaded machine. Jobs that need one wait."""

    reason = "parser_unavailable"


class EventQueueFull(StoreUnavailable):
    """A queue bound to the events exchange rejected an event. The other queues received it."""

    reason = "listener_full"


class Permanent(ParsegateError):
    """A failure that retrying cannot fix."""

    reason = "permanent"


class RequestRejected(Permanent):
    """The request is invalid."""

    reason = "order_refused"


class RequestConflict(RequestRejected):
    """The id was already used for a different request, or the job has already finished."""

    reason = "order_conflict"


class StorageQuotaExceeded(RequestRejected):
    """The file does not fit in the tenant's storage quota."""

    reason = "storage_quota_exceeded"


class DocumentRefused(Permanent):
    """The document cannot be parsed."""

    reason = "document_refused"


class ProviderRejected(Permanent):
    """The provider rejected the request.

    Args:
        status: the HTTP status of the response.
    """

    reason = "call_refused"

    def __init__(self, message: str, *, status: int) -> None:
        super().__init__(message, reason=f"http_{status}")
        self.status = status


class NotFound(Permanent):
    """The requested resource does not exist."""

    reason = "not_found"


class FileArchived(NotFound):
    """An object cannot be read until it is restored from an archive storage class, such as S3 Glacier."""

    reason = "file_archived"


class ResultLost(NotFound):
    """A completed job's stored result is missing or damaged."""

    reason = "result_gone"

    def __init__(self, message: str, *, job_id: UUID, reason: str | None = None) -> None:
        super().__init__(message, reason=reason)
        self.job_id = job_id

    def __reduce__(self) -> tuple[object, ...]:
        return partial(ResultLost, job_id=self.job_id, reason=self.reason), self.args


class Misconfigured(ParsegateError):
    """A configuration problem. Nothing is sent to the provider until an operator fixes it."""

    reason = "misconfigured"


class BadSetting(Misconfigured):
    """A setting is missing or invalid."""

    reason = "bad_setting"


class WrongSchema(Misconfigured):
    """The database schema does not match this version of Parsegate."""

    reason = "wrong_schema"


class CredentialRefused(Misconfigured):
    """The provider rejected the API key (401, 403).

    Args:
        status: the HTTP status, if a response is the cause. A 403 may be about one resource instead of the key.
    """

    reason = "credential_refused"

    def __init__(self, message: str, *, reason: str | None = None, status: int | None = None) -> None:
        super().__init__(message, reason=reason)
        self.status = status


class CreditsExhausted(Misconfigured):
    """The provider account is out of credits (402)."""

    reason = "credits_exhausted"


PERMANENT_FAILURES = {
    "UNSUPPORTED_FILE_TYPE": "The file is damaged, or of a type that cannot be read. Save it again, or convert it.",
    "PDF_IS_PROTECTED": "The PDF is password-protected. Remove the password and submit it again.",
    "PDF_IS_BROKEN": "The PDF is damaged and cannot be opened. Repair it or export it again.",
    "NO_DATA_FOUND_IN_FILE": "The file has no readable content.",
    "DOCUMENT_TOO_LARGE": "The document is too large for the provider. Split it into smaller files.",
    "TOO_MANY_PAGES": "The document has too many pages for the provider. Split it into smaller files.",
}
"""Provider failure reasons that a retry cannot fix."""

FAILURES_BEFORE_PARSING = frozenset(
    {"UNSUPPORTED_FILE_TYPE", "PDF_IS_PROTECTED", "PDF_IS_BROKEN", "DOCUMENT_TOO_LARGE", "TOO_MANY_PAGES"}
)
"""Failure reasons that mean the provider parsed no pages."""

TRANSIENT_FAILURES = {
    "TIMEOUT": "The job timed out at the provider.",
    "JOB_EXPIRE": "The job expired at the provider before it was parsed.",
}
"""Failure reasons that allow one more attempt."""

SIMULATOR_NO_OCR = "the simulator does not OCR"
"""Part of the simulator's error for a page or a job that failed because it is a scan."""


_PROVIDER_CODE = re.compile("[A-Z][A-Z0-9_]{0,63}")
"""Parsegate's own reasons are in lower case, so a provider's code is never taken for one of them."""


def failure_reason(text: str | None, code: str | None = None) -> str:
    """Return a failed provider job's `error_code`, else the known reason in its `error_message`, else ``UNKNOWN``."""
    if code and _PROVIDER_CODE.fullmatch(code):
        return code
    for reason in (*PERMANENT_FAILURES, *TRANSIENT_FAILURES):
        if text and reason in text:
            return reason
    return "UNKNOWN"


def is_unlisted_failure(reason: str | None) -> bool:
    """Whether the provider failed a job without a code, or with one that is not listed here.

    Such a job is not sent again by itself, because it could fail and be billed again.
    """
    is_listed = reason in PERMANENT_FAILURES or reason in TRANSIENT_FAILURES
    return not is_listed and _PROVIDER_CODE.fullmatch(reason or "") is not None


def error_for_status(
    status: int, detail: str, *, retry_after_s: float | None = None, paid_call: bool = False
) -> ParsegateError:
    """Return the error for a provider response with an HTTP status of 300 or above.

    Args:
        detail: the provider's error message.
        retry_after_s: the `Retry-After` header, if present.
        paid_call: the call creates a job, which may exist despite a 5xx, 408, 409 or 425.
    """
    text = f"the provider returned HTTP {status}: {detail[:MAX_EVIDENCE_CHARS]}"
    if status == 401:
        text += " (check LLAMA_CLOUD_API_KEY, and that LLAMA_CLOUD_BASE_URL is its region)"
    if status in {401, 403}:
        return CredentialRefused(text, status=status)
    if status == 402:
        return CreditsExhausted(text)
    if status == 429:
        return ProviderBusy(text, retry_after_s=retry_after_s)
    if status in {408, 409, 425} or status >= 500:
        return ProviderResponseLost(text) if paid_call else ProviderUnavailable(text)
    if status >= 400:
        return ProviderRejected(text, status=status)
    return InvalidResponse(f"the provider returned an unexpected HTTP {status}", evidence=detail)
