"""Fails documents that the provider keeps rejecting while it accepts others.

For example, a proxy may block one file's content. If no document gets through, the provider is down and jobs wait
without a limit.
"""

from datetime import datetime, timedelta
from typing import Final

from actors.admission.reservations import plan_before_paying
from actors.context import Context
from domain.errors import CredentialRefused, DocumentRefused, InvalidResponse, ParsegateError, ProviderUnavailable
from domain.job.failure_advice import CHECK_AND_RETRY
from llamaparse.provider import Forbidden
from models.jobs import attempts
from models.jobs.attempts import any_created_between, failed_since_last_accepted
from models.tables import Job

NEVER_ACCEPTED: Final = "never_taken"
MAX_CALLS: Final = 20
"""Failed calls, over about an hour, before the job fails. Only calls made while other documents succeed count."""
MAX_ATTEMPTS: Final = 6
"""In-doubt attempts that turn out to have created nothing, before the job fails."""
RECENT: Final = timedelta(minutes=10)
"""Short enough that the start of an outage uses up at most half of `MAX_CALLS`."""
MAX_FORBIDDEN: Final = 5
"""After this many documents in a row fail with 403, the API key is the likelier cause."""


def blame_api_key(context: Context, error: ParsegateError) -> CredentialRefused | None:
    """Blame the key for a 403 if the provider keeps forbidding documents and accepts none.

    A key may be allowed to read and not to parse. Documents then wait instead of failing one after another.
    """
    if not isinstance(error, Forbidden) or failed_since_last_accepted(error.reason, context.clock()) < MAX_FORBIDDEN:
        return None
    return CredentialRefused(
        f"The provider returned HTTP 403 for {MAX_FORBIDDEN} documents in a row. Check the API key's permissions."
    )


def is_document_fault(context: Context, error: ParsegateError) -> bool:
    """Whether a provider error is probably caused by this document, because other documents were recently accepted."""
    return isinstance(error, (InvalidResponse, ProviderUnavailable)) and _accepted_others(context.clock())


def apply_call_limit(context: Context, job: Job, error: ParsegateError) -> ParsegateError:
    """Return `error`, or a permanent error if the document has caused too many failed calls (`Job.tries`)."""
    if job.tries + 1 < MAX_CALLS or not is_document_fault(context, error):
        return error
    return _limit_error(f"{job.tries + 1} tries. Last error: {error}")


def attempt_limit_error(context: Context, job: Job) -> DocumentRefused | None:
    """Return a permanent error if too many of the job's attempts created nothing. Call it when closing the last one."""
    count = sum(map(_accepted_others, attempts.never_made_at(job.job_id)))
    if count < MAX_ATTEMPTS or not plan_before_paying(context, job)[0].is_ready_to_parse:
        return None
    return _limit_error(f"{count} attempts. {CHECK_AND_RETRY}")


def _accepted_others(at: datetime) -> bool:
    return any_created_between(at - RECENT, at)


def _limit_error(detail: str) -> DocumentRefused:
    return DocumentRefused(
        f"The provider accepts other documents, but did not accept this one in {detail}", reason=NEVER_ACCEPTED
    )
