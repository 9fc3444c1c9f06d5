"""Builds the request that creates a provider job."""

from __future__ import annotations

from actors.context import Context
from actors.recovery.orphans import job_fingerprint
from domain.job.coverage import options_for_range
from domain.job.page_sets import PageSet
from domain.wire.signatures import EVENT_ROUTE, job_secret
from llamaparse.provider import JobRequest, Tags
from models.tables import Attempt, Job


def build_request(context: Context, job: Job, attempt: Attempt, *, bypass_cache: bool = False) -> JobRequest:
    """Build the create request for an attempt whose document is counted and uploaded."""
    assert job.pages is not None
    assert attempt.file_id is not None
    settings, url, secret = context.settings, None, None
    if settings.public_url is not None and settings.secret_key:
        url = f"{settings.public_url}{EVENT_ROUTE.format(job_id=job.job_id)}"
        secret = job_secret(settings.secret_key_bytes[0], str(job.job_id))
    options, pages = job.options, PageSet.parse(attempt.target_pages) or None
    if pages:
        options = options_for_range(job, pages)
        # The provider's cache would return a page that failed before as failed again.
        bypass_cache = bypass_cache or bool(pages & PageSet.of(job.failed_pages or ()))
    return JobRequest(
        file_id=attempt.file_id,
        tier=job.tier,
        options=options,
        page_limit=attempt.page_limit or job.pages,
        tags=Tags(context.instance, job.job_id, attempt.attempt_id, job.document_id, job_fingerprint(job), pages=pages),
        webhook_url=url,
        webhook_secret=secret,
        bypass_cache=bypass_cache,
    )
