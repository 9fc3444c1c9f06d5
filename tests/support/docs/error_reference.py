"""Generates the error reference: what each error means and what to do about it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from domain import errors
from domain.errors import ParsegateError
from tests.support.docs.reasons import Reason, reasons
from tests.support.docs.reference_tables import NOTE, first, table

ADVICE_BY_CLASS: Final[Mapping[str, str]] = {
    "Waiting": "Nothing. The job resumes automatically, and waiting does not count as a retry.",
    "Transient": "Nothing. Parsegate retries with backoff.",
    "ProviderResponseLost": "Nothing. Parsegate checks whether the call took effect, and repeats it only if not.",
    "StoreRefused": "Fix the address, credentials or permissions. Work then resumes automatically.",
    "Permanent": "Fix the cause given in the message, then run `parsegate jobs retry`.",
    "RequestRejected": "Fix the request and submit it with a new `document_id`.",
    "RequestConflict": "Use the existing job, or submit with a different `document_id`.",
    "DocumentRefused": "Fix the document and submit it again.",
    "ProviderRejected": "Fix the problem that the provider reports, and submit the document again.",
    "NotFound": "Check the id and the token's tenant.",
    "FileArchived": "Restore the object that the message names. Then repeat the request, or retry the job.",
    "ResultLost": "Try again in a minute. If the result is still missing, submit with a new `document_id`.",
    "Misconfigured": "Run `parsegate doctor`, and fix the setting, key or account that it reports.",
}
"""The advice for each branch of the error hierarchy."""

BY_STATUS: Final[Mapping[str, str]] = {
    "400": "Fix the request.",
    "401": "Send a valid API token.",
    "402": "Raise the budget, or wait for the next day or month.",
    "403": "Use a token with the required access.",
    "404": "Check the id and the token's tenant.",
    "409": "Try again later.",
    "410": "Nothing. The data was deleted.",
    "413": "Send a smaller request.",
    "415": "Fix the request.",
    "416": "Request a different range, or the whole result.",
    "422": "Fix the request.",
    "429": "Retry after the delay in `Retry-After`.",
    "503": "Retry after the delay in `Retry-After`.",
}
"""The advice for each HTTP status."""

RETRY_ADVICE: Final = "Run `parsegate jobs retry`. The retry may be billed."
ADVICE_BY_REASON: Final[Mapping[str, str]] = {
    **dict.fromkeys(
        ("cancelled_at_provider", "gone_at_provider", "never_taken", "sent_elsewhere", "stuck"), RETRY_ADVICE
    ),
    **dict.fromkeys(
        ("digest_mismatch", "document_mismatch", "job_mismatch", "job_missing", "malformed_event", "event_refused"),
        "Fix the service that sends the event.",
    ),
    **dict.fromkeys(("malformed_limit", "unknown_limit"), "Fix the request."),
    "storage_quota_exceeded": "Delete documents or raise the quota. Then submit again, or retry the failed job.",
    "field_ignored": "Send the field where the message says, or leave it out.",
    "product_not_served": "Follow the advice in the message. See [Compatibility](../compatibility.md).",
    "token_name_taken": "Choose another name.",
    **dict.fromkeys(("client_disconnected", "wait_timed_out"), "Repeat the request. It joins the same job."),
    "invalid_base64": "Fix the request.",
    "attempt_open": "Try again later.",
    "no_slot": "Nothing. The job resumes automatically.",
    "nothing_to_retry": "Nothing.",
    "sent_just_now": "Wait a minute.",
    "UNKNOWN": RETRY_ADVICE,
    "JOB_EXPIRE": "Parsegate retries once. If that fails too, run `parsegate jobs retry`.",
    "TIMEOUT": "Parsegate retries once. If that fails too, run `parsegate jobs retry`.",
    "internal_error": "Check the log, then run `parsegate jobs retry`.",
    "cancelled": "Nothing, or run `parsegate jobs retry`.",
    "dead_letter": "Fix the reported cause, then run `parsegate dead-letters replay`.",
    "message_refused": "Fix the publisher. The message is now a dead letter.",
    "failed_003": "Run `parsegate jobs retry` to parse the document with the provider.",
    "no_result": "Run `parsegate jobs retry`. It first looks for a result that was already paid for.",
    "foreign_form": "Reload the page.",
    "foreign_origin": "Submit the form from the dashboard.",
    "job_has_not_ended": "Cancel the job, or wait for it to finish.",
    "not_deleted": "Nothing. The document still exists.",
    "not_in_result": "Use another format, or submit the document as the response describes.",
    "link_refused": "Request a new link.",
    "body_gone": "Nothing. The data was deleted.",
    "document_deleted": "Nothing, or submit the document with a new `document_id`.",
    "job_has_ended": "Nothing. The job has finished.",
    "bad_signature": "Check the secret, and sign the exact bytes that are sent.",
    "no_secret_key": "Set `PARSEGATE_SECRET_KEY`.",
    "setting_missing": "Set the setting named in the message.",
    "endpoint_disabled": "Fix the receiver, run `parsegate webhooks enable`, then `redeliver` the missed events.",
    "closed_attempt": "Nothing. The next attempt gets its own reservation.",
    "budget_exhausted": "Raise the budget, or wait for the next day or month.",
    "over_a_whole_window": "Raise the budget, or request fewer pages or a cheaper tier.",
    "idempotency_key_reused": "Use a new key, or a new `document_id`.",
    "differs": "Follow the advice in the message. See [Go live](../guides/go-live.md).",
    "too_soon": "Wait until the time given in the message.",
}
"""Advice for reasons that need more than their error class's."""

DESCRIPTIONS: Final[Mapping[str, str]] = {
    "bad_parameter": "A query parameter is invalid or repeated. The response names it.",
    "foreign_form": "The dashboard form belongs to another session.",
    "foreign_tenant": "The request concerns another tenant, which requires the admin scope.",
    "foreign_user": "The token is bound to a user, and the request would submit or change data of another.",
    "malformed_form": "The form cannot be decoded, or repeats a field.",
    "no_result": "The job ended without a result, or its result could not be fetched in time.",
    "not_in_result": "The result does not include the requested format.",
    "nothing_to_retry": "The job is running, completed or replaced, or its request was malformed.",
    "field_ignored": "A field that can change the price was sent where it has no effect.",
    "over_a_whole_window": "The document costs more than a budget's entire limit for a day or month.",
    "event_refused": 'A "003" webhook is invalid. `parsegate webhooks rejected` shows why.',
    "cancelled": "The job was cancelled.",
    "dead_letter": "The submit message was never processed. `parsegate dead-letters list` shows why.",
    "failed_003": 'A "003" webhook reported that parsing failed.',
    "budget_exhausted": "A budget is exhausted, and `PARSEGATE_ON_BUDGET_EXHAUSTED` is `reject`.",
    "idempotency_key_reused": "The `Idempotency-Key`, or the `document_id` sent with it, was used for another request.",
    "malformed_limit": "A rate limit must be COUNT/SECONDS, such as 50/10.",
    "not_priced": "The file is audio or video, an option has no known price, or the tier is unknown.",
    "http_404, http_422, ...": "The provider rejected the call with this status. The message has its explanation.",
    "source_http_404, ...": "The `source_url` server responded with this status.",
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
    """Render `docs/reference/errors.md`."""
    tree, rows = [], [("Error", "`reason`", "Meaning", "What to do")]
    for kind, depth in _below(ParsegateError):
        tree.append(f"{'    ' * depth}{kind.__name__}")
        if branch := _branch(kind):
            rows.append((f"`{kind.__name__}`", f"`{kind.reason}`", first(kind.__doc__), ADVICE_BY_CLASS[branch]))
    general = {kind.reason for kind, _ in _below(ParsegateError)}
    known = reasons()
    specific = {name: one for name, one in known.items() if name not in general}
    specific |= {name: Reason(words, known[name].by if name in known else "") for name, words in DESCRIPTIONS.items()}
    own = table(
        ("`reason`", "Message or meaning", "What to do"),
        *(
            (f"`{name}`", specific[name].words, what_to_do(name, specific[name].by))
            for name in sorted(specific, key=str.lower)
        ),
    )
    provider = {**errors.PERMANENT_FAILURES, **errors.TRANSIENT_FAILURES}
    provider["UNKNOWN"] = "Any other failure. The job's `message` has the provider's explanation."
    failures = table(
        ("`reason`", "Meaning", "What to do"),
        *((f"`{name}`", words, what_to_do(name, "DocumentRefused")) for name, words in provider.items()),
    )
    webhooks = table(("`reason`", "Meaning"), *((f"`{name}`", words) for name, words in WEBHOOKS.items()))
    return (
        f"{NOTE}# Errors\n\nEvery error has a stable reason code. A failed job has it in `reason`. Over HTTP, errors "
        "are problem details (RFC 9457) whose `type` is `/problems/<reason>`. Match on the code: messages may change."
        "\n\n## Error classes\n\nThe classes are grouped by how to respond to them.\n\n```text\n"
        + "\n".join(tree) + "\n```\n\n" + table(*rows)
        + f"\nThe names from earlier releases still work: {_aliases()}.\n"
        + f"\n## Specific reasons\n\nIn a message, `…` stands for a value.\n\n{own}\n"
        f"## Provider failures\n\nIf the provider cannot parse a document, the job fails with the provider's code."
        f"\n\n{failures}\n## Rejected webhooks\n\n`parsegate webhooks rejected` lists events that were rejected or "
        f"ignored, with one of these reasons or one from the tables above.\n\n{webhooks}"
    )  # fmt: skip


def what_to_do(reason: str, by: str) -> str:
    """Return the advice for a reason. `by` is its error class or HTTP status."""
    if reason in ADVICE_BY_REASON:
        return ADVICE_BY_REASON[reason]
    if by in BY_STATUS:
        return BY_STATUS[by]
    return ADVICE_BY_CLASS[_branch(getattr(errors, by, errors.Permanent)) or "Permanent"]


def _below(kind: type[ParsegateError], depth: int = 0) -> Iterator[tuple[type[ParsegateError], int]]:
    """An error and those below it in `domain.errors`, and how deep each is."""
    yield kind, depth
    for child in kind.__subclasses__():
        if child.__module__ == errors.__name__:
            yield from _below(child, depth + 1)


def _aliases() -> str:
    classes = {name: kind for name, kind in vars(errors).items() if isinstance(kind, type)}
    return ", ".join(f"`{name}` is `{kind.__name__}`" for name, kind in classes.items() if name != kind.__name__)


def _branch(kind: type[ParsegateError]) -> str | None:
    """The nearest error above it, or itself, that has a next step."""
    return next((parent.__name__ for parent in kind.__mro__ if parent.__name__ in ADVICE_BY_CLASS), None)
