"""Asking for a job that only a signed event has named (`models.recovery.webhook_hints`).

That is done before its attempt is given up, and before its document is paid for again.
"""

from __future__ import annotations

from domain.errors import CallRefused, NotFound
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job as ProviderJob
from models.tables import Attempt


def fetch_hinted_job(provider: LlamaParseClient, attempt: Attempt, instance: str) -> ProviderJob | None:
    """The job that was told of for an attempt; None unless it is there, and was made for the attempt's own job.

    Raises:
        Transient, Misconfigured: the provider can't be asked now.
    """
    if attempt.told_of is None or attempt.provider_job_id is not None or attempt.base_url != provider.base_url:
        return None
    try:
        provider_job = provider.get_job(attempt.told_of).job
    except (CallRefused, NotFound):
        return None
    metadata = provider_job.user_metadata or {}
    is_ours = metadata.get("parsegate_instance") == instance and metadata.get("parsegate_job") == str(attempt.job_id)
    return provider_job if is_ours else None
