"""A job's message for people. The stored one may be only the provider's own words, which the SDK's routes return."""

from typing import Final

from domain.errors import SIMULATOR_NO_OCR, TRANSIENT_FAILURES, is_unlisted_failure

ABOVE_QUOTE: Final = "above_quote"
RETRY_LATER: Final = "Retry it later."
CHECK_AND_RETRY: Final = "Check the file, then retry the job."
"""A stored message may end with one of these two."""
_FOR_ABOVE_QUOTE: Final = "Retry the job to pay that price."
_FOR_UNLISTED: Final = "Retry the job. If LlamaParse fails it again, try another tier, or save the file again as a PDF."
_FOR_TRANSIENT: Final = "Retry the job later. If it happens again, split the file."


def with_advice(message: str | None, reason: str | None, *, is_retried: bool = False) -> str | None:
    """Add what to do to a failure that does not say so, such as the provider's ``INTERNAL_ERROR``.

    A job that `is_retried` loses the advice to retry it instead.
    """
    if message is None or SIMULATOR_NO_OCR in message:
        return message
    if is_retried:
        return message.removesuffix(RETRY_LATER).removesuffix(CHECK_AND_RETRY).rstrip()
    if reason == ABOVE_QUOTE:
        return f"{message} {_FOR_ABOVE_QUOTE}"
    if is_unlisted_failure(reason):
        return f"{message.rstrip('.')}. {_FOR_UNLISTED}"
    if reason in TRANSIENT_FAILURES:
        return f"{message.rstrip('.')}. {_FOR_TRANSIENT}"
    return message
