"""Generates the error reference: what each error means and what to do about it."""

from collections.abc import Iterator, Mapping
from typing import Final

from domain import errors
from domain.errors import ParsegateError
from tests.support.docs.reasons import Reason, reasons
from tests.support.docs.reference_tables import NOTE, first

FIX_REQUEST: Final = "Fix the request"
FIX_DOCUMENT: Final = "Fix the document, and submit it again"
FIX_SENDER: Final = "Fix the service that sends the webhook"
CHECK_ACCESS: Final = "Check the token and the id"
TRY_LATER: Final = "Try again later, after any `Retry-After`"
RETRY_JOB: Final = "Fix any cause in the message, then retry the job"
RUN_DOCTOR: Final = "Run `parsegate doctor`, and fix what it reports"
WAIT: Final = "Wait, because Parsegate retries by itself"
HEADINGS: Final = (FIX_REQUEST, FIX_DOCUMENT, CHECK_ACCESS, TRY_LATER, RETRY_JOB, RUN_DOCTOR, WAIT, FIX_SENDER)
"""Advice that many reasons share. Each is a section of the page."""
OTHERS: Final = "Other reasons"

ADVICE_BY_CLASS: Final[Mapping[str, str]] = {
    "Waiting": WAIT,
    "Transient": WAIT,
    "StoreRefused": RUN_DOCTOR,
    "Permanent": RETRY_JOB,
    "RequestRejected": FIX_REQUEST,
    "RequestConflict": "Use the existing job, or another `document_id`.",
    "DocumentRefused": FIX_DOCUMENT,
    "ProviderRejected": FIX_DOCUMENT,
    "NotFound": CHECK_ACCESS,
    "FileArchived": RETRY_JOB,
    "ResultLost": "Try again in a minute. If it is still missing, submit with a new `document_id`.",
    "Misconfigured": RUN_DOCTOR,
}
"""The advice for each branch of the error hierarchy."""

BY_STATUS: Final[Mapping[str, str]] = {
    **dict.fromkeys(("400", "413", "415", "416", "422"), FIX_REQUEST),
    **dict.fromkeys(("401", "403", "404"), CHECK_ACCESS),
    **dict.fromkeys(("409", "429", "503"), TRY_LATER),
    "402": "Raise the budget, or wait for the next day or month.",
    "410": "",
}
"""The advice for each HTTP status."""

ADVICE_BY_REASON: Final[Mapping[str, str]] = {
    **dict.fromkeys(
        ("cancelled_at_provider", "gone_at_provider", "never_taken", "sent_elsewhere", "stuck", "internal_error"),
        RETRY_JOB,
    ),
    **dict.fromkeys(("UNKNOWN", "JOB_EXPIRE", "TIMEOUT", "failed_003", "no_result", "dead_letter"), RETRY_JOB),
    **dict.fromkeys(
        ("digest_mismatch", "document_mismatch", "job_mismatch", "job_missing", "malformed_event", "event_refused"),
        FIX_SENDER,
    ),
    "bad_signature": FIX_SENDER,
    "lfs_pointer": FIX_DOCUMENT,
    **dict.fromkeys(
        ("malformed_limit", "unknown_limit", "field_ignored", "token_name_taken", "invalid_base64", "message_refused"),
        FIX_REQUEST,
    ),
    **dict.fromkeys(("idempotency_key_reused", "not_in_result", "tenant_being_deleted"), FIX_REQUEST),
    **dict.fromkeys(("client_disconnected", "wait_timed_out", "attempt_open", "sent_just_now", "too_soon"), TRY_LATER),
    **dict.fromkeys(("no_slot", "closed_attempt"), WAIT),
    **dict.fromkeys(("no_secret_key", "setting_missing"), RUN_DOCTOR),
    # These messages need no advice.
    **dict.fromkeys(("cancelled", "nothing_to_retry", "not_deleted", "job_has_ended", "no_preview", "body_gone"), ""),
    **dict.fromkeys(("foreign_origin", "link_refused", "document_deleted", "not_local", "stays_local"), ""),
    "storage_quota_exceeded": "Delete documents, or raise the quota.",
    "product_not_served": "See [LlamaCloud's clients](../compatibility.md).",
    "foreign_form": "Reload the page.",
    "job_was_sent": "Wait for it, or cancel it at the provider too.",
    "job_has_not_ended": "Cancel it, or wait.",
    "endpoint_disabled": "See [Callbacks](../callbacks.md#retries-and-disabled-endpoints).",
    "budget_exhausted": BY_STATUS["402"],
    "over_a_whole_window": "Raise the budget, or use `split`, fewer pages or a cheaper tier.",
    "above_quote": "Retry the job. Its quote now has the true price.",
    "differs": "See [Go live](../guides/go-live.md).",
}
"""Advice for reasons that need other advice than their error class's."""

DESCRIPTIONS: Final[Mapping[str, str]] = {
    "UNSUPPORTED_FILE_TYPE": errors.PERMANENT_FAILURES["UNSUPPORTED_FILE_TYPE"],
    "bad_parameter": "A query parameter is invalid or repeated. The response names it.",
    "file_missing": "The form has no part named 'file', or that part holds a file's name or a file encoded as text.",
    "foreign_form": "The dashboard form belongs to another session.",
    "foreign_tenant": "The request concerns another tenant, which requires the admin scope.",
    "foreign_user": "The token is bound to a user, and the request would submit or change data of another.",
    "malformed_form": "The form cannot be decoded, or repeats a field.",
    "no_result": "The job ended without a result, or its result could not be fetched in time.",
    "not_in_result": "The result does not include the requested format.",
    "nothing_to_retry": "The job is running, completed or replaced, or its request was malformed.",
    "not_local": "The request has `only_if_local`, but its job would go to the provider.",
    "sent_just_now": "The event is already on its way, or was resent less than a minute ago.",
    "stays_local": "A retry or redo would upload a file that is never uploaded, or the server is in local mode.",
    "field_ignored": "A field that can change the price was sent where it has no effect.",
    "over_a_whole_window": "The document costs more than a budget's entire limit for a day or month.",
    "above_quote": "A retry costs more than its `quoted_credits`.",
    "event_refused": 'A "003" webhook is invalid. `parsegate webhooks rejected` shows why.',
    "cancelled": "The job was cancelled.",
    "job_has_not_ended": "A running job cannot be deleted.",
    "dead_letter": "The submit message was never processed. `parsegate dead-letters list` shows why.",
    "failed_003": 'A "003" webhook reported that parsing failed.',
    "budget_exhausted": "A budget is exhausted, and `PARSEGATE_ON_BUDGET_EXHAUSTED` is `reject`.",
    "idempotency_key_reused": "The `Idempotency-Key`, or the `document_id` sent with it, was used for another request.",
    "malformed_limit": "A rate limit must be COUNT/SECONDS, such as 50/10.",
    "lfs_pointer": "The file is a pointer of Git LFS, not the document. Run `git lfs pull`.",
    "not_priced": "The file is audio or video, an option has no known price, or the tier is unknown.",
    "http_404, http_422, ...": "The provider rejected the call with this status. The message has its explanation.",
    "source_http_404, ...": "The `source_url` server responded with this status.",
    "source_is_web_page": "`source_url` led to a web page, such as a sign-in page, in place of the document.",
    "source_too_many_redirects": "`source_url` redirects more than five times. Submit its final URL.",
    "unsupported_media_type": "The route does not accept this `Content-Type`. The response lists the accepted types.",
    "malformed_limits": "A rate limit must be COUNT/SECONDS, such as 50/10.",
}
"""Descriptions for reasons whose message is built elsewhere or is too terse."""

WEBHOOKS: Final[Mapping[str, str]] = {
    "signature_missing": "The request is unsigned, so it is probably not from the provider.",
    "signature_malformed": "The signature is not in the provider's format.",
    "signature_doubled": "The request has more than one signature header.",
    "signature_wrong": (
        "The signature does not match: it is forged, or `PARSEGATE_SECRET_KEY` differs between processes."
    ),
    "unknown_job": "The signature is valid, but the job was deleted or is missing from a restored database.",
    "no_such_parse": "The event names a provider job that was not created for this document.",
    "other_provider_job": "The event names a different provider job than the one created for this document.",
    "not_this_attempts_job": "According to the provider, the job in the event does not belong to this attempt.",
    "other_parse_job": 'A "003" event names a different parse than the one the job is waiting for.',
}
"""Why a webhook was rejected or ignored."""


def errors_page() -> str:
    """Render `docs/reference/errors.md`, with the reasons grouped by what to do about them."""
    sections: dict[str, list[str]] = {heading: [] for heading in (*HEADINGS, OTHERS)}
    for name, reason in sorted(_all_reasons().items(), key=lambda item: item[0].lower()):
        advice = what_to_do(name, reason.by)
        line = f"- `{name}`: {reason.words}"
        if advice in HEADINGS:
            sections[advice].append(line)
        else:
            sections[OTHERS].append(f"{line} {advice}".rstrip())
    sections["Further reasons in `parsegate webhooks rejected`"] = [
        f"- `{name}`: {words}" for name, words in WEBHOOKS.items()
    ]
    return (
        f"{NOTE}# Errors\n\nEvery error has a stable reason code. A failed job has it in `reason`. Over HTTP, errors "
        "are problem details (RFC 9457) whose `type` is `/problems/<reason>`. Match on the code, because messages may "
        "change. Codes in capitals are the provider's, and `…` stands for a value. A retry may be billed.\n"
        + "".join(f"\n## {heading}\n\n" + "\n".join(lines) + "\n" for heading, lines in sections.items())
        + _classes_section()
    )


def _classes_section() -> str:
    tree = "".join(
        f"{'    ' * (kind.__mro__.index(ParsegateError) - 1)}{kind.__name__}: {kind.reason}\n"
        for kind in _subclasses(ParsegateError)
    )
    return f"\n## Error classes\n\nIn `domain.errors`, these derive from `ParsegateError`:\n\n```text\n{tree}```\n"


def _all_reasons() -> dict[str, Reason]:
    """Collect the reasons of the source, the error classes and the provider."""
    found = reasons()
    del found[ParsegateError.reason]
    for name, words in DESCRIPTIONS.items():
        found[name] = Reason(words, found[name].by if name in found else "")
    for kind in _subclasses(ParsegateError):
        found[kind.reason] = Reason(first(kind.__doc__), kind.__name__)
    for name, words in errors.PERMANENT_FAILURES.items():
        found[name] = Reason(words, "DocumentRefused")
    for name, words in errors.TRANSIENT_FAILURES.items():
        found[name] = Reason(f"{words} Parsegate tries once more before the job fails.", "")
    found["UNKNOWN"] = Reason(
        "The provider failed the job without a code. The job's `message` has its explanation. "
        "Treat a provider's code that is not listed here, such as `WORKER_CRASH`, the same way.",
        "",
    )
    return found


def what_to_do(reason: str, by: str) -> str:
    """Return the advice for a reason. `by` is its error class or HTTP status."""
    if reason in ADVICE_BY_REASON:
        return ADVICE_BY_REASON[reason]
    if by in BY_STATUS:
        return BY_STATUS[by]
    return ADVICE_BY_CLASS[_branch(getattr(errors, by, errors.Permanent)) or "Permanent"]


def _subclasses(kind: type[ParsegateError]) -> Iterator[type[ParsegateError]]:
    """Yield every class below an error in `domain.errors`."""
    for child in kind.__subclasses__():
        if child.__module__ == errors.__name__:
            yield child
            yield from _subclasses(child)


def _branch(kind: type[ParsegateError]) -> str | None:
    """The nearest error above it, or itself, that has a next step."""
    return next((parent.__name__ for parent in kind.__mro__ if parent.__name__ in ADVICE_BY_CLASS), None)
