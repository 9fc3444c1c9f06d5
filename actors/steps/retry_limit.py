"""Documents that the provider never takes, though it takes others: they fail in the end.

That happens: something between us and the provider dislikes a file's bytes, or the service fails at one request each
time. While nobody gets through it is the provider that is ill, and everybody waits.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

from actors.context import Context
from actors.steps.reuse import find_duplicate
from domain.errors import CredentialRefused, DocumentRefused, OddAnswer, ParsegateError, ProviderUnavailable
from models.jobs import attempts
from models.recovery.sent_attempts import any_created_between, failed_since_last_accepted
from models.tables import Job

NEVER_TAKEN: Final = "never_taken"
MAX_CALLS: Final = 20
"""How often it is tried while others are taken, with the waits between about an hour, if nothing was made each time."""
MAX_ATTEMPTS: Final = 6
"""How many attempts may turn out never to have been made: each was in doubt before."""
RECENT: Final = timedelta(minutes=10)
"""An outage begins with half of `MOST_CALLS` within this time: those alone end nothing."""
MAX_FORBIDDEN: Final = 5
"""After so many documents in a row have failed with 403, the key is the likelier cause."""


def blame_api_key(context: Context, error: ParsegateError) -> CredentialRefused | None:
    """Blame the key for a 403 if the provider keeps forbidding documents and accepts none.

    A key may be allowed to read and not to parse. Documents then wait instead of failing one after another.
    """
    if error.reason != "http_403" or failed_since_last_accepted(error.reason, context.clock()) < MAX_FORBIDDEN:
        return None
    return CredentialRefused(
        f"The provider returned HTTP 403 for {MAX_FORBIDDEN} documents in a row. Check the API key's permissions."
    )


def is_document_fault(context: Context, error: ParsegateError) -> bool:
    """True for what is probably a document's own trouble, though it looks like the provider's: others are taken."""
    return isinstance(error, (OddAnswer, ProviderUnavailable)) and _accepted_others(context.clock())


def apply_call_limit(context: Context, job: Job, error: ParsegateError) -> ParsegateError:
    """The error of a call that made nothing, or a final one if that was the document's own trouble too often.

    `Job.tries` counts how often.
    """
    if job.tries + 1 < MAX_CALLS or not is_document_fault(context, error):
        return error
    return _limit_error(f"{job.tries + 1} tries. Last error: {error}")


def attempt_limit_error(context: Context, job: Job) -> DocumentRefused | None:
    """Why a job gets no further attempt, if too many were never made. Call it where the last one was closed."""
    count = sum(map(_accepted_others, attempts.never_made_at(job.job_id)))
    if count < MAX_ATTEMPTS or find_duplicate(context, job) is not None:
        return None
    return _limit_error(f"{count} attempts. Check the file, then retry the job.")


def _accepted_others(at: datetime) -> bool:
    return any_created_between(at - RECENT, at)


def _limit_error(detail: str) -> DocumentRefused:
    return DocumentRefused(
        f"The provider accepts other documents, but did not accept this one in {detail}", reason=NEVER_TAKEN
    )
