"""Builds the request that creates a provider job."""

from __future__ import annotations

from typing import Any, Final
from uuid import UUID

from actors.context import Context
from actors.recovery.orphans import job_fingerprint
from domain.job.page_ranges import take_target_pages
from domain.wire.signatures import EVENT_ROUTE, job_secret
from llamaparse.schemas import ParseRequest, WebhookConfiguration
from models.tables import Attempt, Job

WEBHOOK_EVENTS: Final = ("parse.success", "parse.error", "parse.partial_success", "parse.cancelled")


def build_parse_request(context: Context, job: Job, attempt: Attempt) -> ParseRequest:
    """Build the create request. It never asks for more pages than were reserved, and its metadata carries our ids."""
    assert job.pages is not None, "only what was counted is sent"
    options: dict[str, Any] = dict(job.options)
    ranges = options.pop("page_ranges", None) or {}
    target, page_limit = ranges.get("target_pages"), attempt.page_limit or job.pages
    disable_cache = options.pop("disable_cache", None)
    if target is not None:
        target = take_target_pages(target, page_limit)
    return ParseRequest(
        tier=job.tier,
        version=str(options.pop("version", None) or "latest"),
        file_id=attempt.file_id,
        user_metadata={
            "parsegate_instance": context.instance,
            "parsegate_job": str(job.job_id),
            "parsegate_attempt": str(attempt.attempt_id),
            "parsegate_document": str(job.document_id),
            "parsegate_order": job_fingerprint(job) or "",
        },
        target_pages=target,
        max_pages=page_limit if target is None else None,
        webhook_configurations=_webhooks(context, job.job_id),
        disable_cache=disable_cache,
        options=options,
    )


def _webhooks(context: Context, job_id: UUID) -> tuple[WebhookConfiguration, ...]:
    settings = context.settings
    if settings.public_url is None or not settings.secret_key:
        return ()
    return (
        WebhookConfiguration(
            url=f"{settings.public_url}{EVENT_ROUTE.format(job_id=job_id)}",
            signing_secret=job_secret(settings.secret_key_bytes[0], str(job_id)),
            events=WEBHOOK_EVENTS,
        ),
    )
