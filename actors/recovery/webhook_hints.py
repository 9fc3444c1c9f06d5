"""Asking for a job that only a signed event has named (`models.recovery.webhook_hints`).

That is done before its attempt is given up, and before its document is paid for again.
"""

from __future__ import annotations

from domain.errors import CallRefused, NotFound
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job as ProviderJob
from models.tables import Attempt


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
