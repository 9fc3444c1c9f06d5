"""Polls many known provider jobs at once, by listing their ids. The list only saves calls: no result depends on it."""

from collections.abc import Sequence
from datetime import datetime

from actors.context import Context, log
from actors.crashes import attribute_errors_to
from actors.recovery.deadlines import schedule_poll, start_timeout
from actors.recovery.in_doubt import postpone
from domain.errors import Misconfigured, ProviderBusy, ProviderRejected, Transient
from llamaparse.provider import Provider, ProviderJob
from models.leases import LEASE, LIST_FAILED, renewing
from models.tables import Attempt


def poll_batch(context: Context, provider: Provider, sent: Sequence[Attempt]) -> None:
    """Poll the provider jobs of sent attempts. Each one that the list does not answer for is polled by its id."""
    unanswered = list(sent)
    if len(sent) > 1 and not LIST_FAILED.is_held(context.clock()):
        unanswered = _poll_by_list(context, provider, sent)
    for attempt in unanswered:
        context.enqueue("ingest_result", job_id=attempt.job_id)


def _poll_by_list(context: Context, provider: Provider, sent: Sequence[Attempt]) -> list[Attempt]:
    """Act on the listed jobs, and return the attempts that still need a poll now."""
    missing = {str(attempt.provider_job_id): attempt for attempt in sent}

    def renew_claims(now: datetime) -> None:
        for attempt in missing.values():
            postpone(attempt, now + LEASE)

    try:
        for provider_job in renewing(provider.iter_jobs_by_id(list(missing)), context.clock, renew_claims):
            _handle_status(context, missing[provider_job.id], provider_job)
            del missing[provider_job.id]
    except ProviderBusy as error:
        # A call for each job would only add to the calls that are refused.
        for attempt in missing.values():
            due_at = context.retry_at(attempt.job.tries)
            schedule_poll(context, attempt.job, attempt, f"Will poll again: {error}", due_at=due_at)
        return []
    except (Transient, Misconfigured, ProviderRejected) as error:
        log.warning("could not list the provider's jobs, polling them by id", asked=len(missing), error=str(error))
        LIST_FAILED.acquire(context.clock())
    return list(missing.values())


def _handle_status(context: Context, attempt: Attempt, provider_job: ProviderJob) -> None:
    job = attempt.job
    with attribute_errors_to(job.job_id):
        if provider_job.status.is_final:
            context.enqueue("ingest_result", job_id=job.job_id)
        else:
            start_timeout(context, job, attempt, provider_job.status)
            schedule_poll(context, job, attempt, None)
