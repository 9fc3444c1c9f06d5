"""Jobs that a signed event has named, and that no attempt is known to have made.

The provider tells only once. Where the answer to the paid call was lost and the list lags, that is all there is: so the
id is kept, and asked for before the attempt is given up, and before its document is paid for again.
"""

from __future__ import annotations

from collections.abc import Sequence

from domain.errors import CallRefused, NotFound
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job as ProviderJob
from models import attempts
from models.tables import Attempt


def remember(known: Sequence[Attempt], provider_job_id: str | None) -> None:
    """Keep the job that an event names with the latest attempt that may have made it.

    Args:
        known: all attempts of the job that the event is signed for, in their order.
    """
    if not provider_job_id or not provider_job_id.isprintable():
        return
    if any(provider_job_id in (attempt.provider_job_id, attempt.told_of) for attempt in known):
        return
    unanswered = [attempt for attempt in known if attempt.submitted_at is not None and attempt.provider_job_id is None]
    if unanswered:
        attempts.record_told(unanswered[-1], provider_job_id)


def find_told(provider: LlamaParseClient, attempt: Attempt, instance: str) -> ProviderJob | None:
    """The job that was told of for an attempt; None unless it is there, and was made for the attempt's own job.

    Raises:
        Transient, Misconfigured: the provider can't be asked now.
    """
    if attempt.told_of is None or attempt.provider_job_id is not None or attempt.base_url != provider.base_url:
        return None
    try:
        made = provider.get_job(attempt.told_of).job
    except (CallRefused, NotFound):
        return None
    said = made.user_metadata or {}
    is_ours = said.get("parsegate_instance") == instance and said.get("parsegate_job") == str(attempt.job_id)
    return made if is_ours else None
