"""Fetch a provider job whose id is known only from a webhook."""

from __future__ import annotations

from domain.errors import CallRefused, NotFound
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job as ProviderJob
from models.tables import Attempt


def fetch_hinted_job(provider: LlamaParseClient, attempt: Attempt, instance: str) -> ProviderJob | None:
    """Return the provider job that a webhook named, if it exists and is tagged with the attempt's job.

    Raises Transient or Misconfigured if the provider is unavailable.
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
