"""The last check before paying: use a result that the provider has already produced for the document."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.context import LEASE, Context
from actors.recovery.orphans import WHO, adopt_unknown, handle_orphan, job_fingerprint
from actors.recovery.webhook_hints import fetch_hinted_job
from actors.results.deadlines import is_overdue
from actors.results.fetch import collect_result, fetch_result, to_parsed_document
from actors.results.settlement import read_bill, settle_or_wait
from actors.results.truncation import adopt_page_limit, is_cut_too_short
from actors.steps.finish import complete_job, notify_webhooks
from domain.errors import CallRefused, NotFound, OddAnswer, ProviderBusy, ProviderUnavailable, Transient
from domain.job.documents import ParsedDocument
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job as ProviderJob
from llamaparse.schemas import JobStatus, ParseResult
from models.admin.audit_log import DuplicateFilter, find_orphans
from models.jobs import attempts, records
from models.money.ledger import release
from models.tables import Attempt, Job

MAX_FAILED_FETCHES: Final = 10
"""Failed fetches of an earlier result before the document is paid for again: about ten minutes with backoff."""


@dataclass
class _Salvage:
    """The state of one check. `errors` collects failed fetches, which do not stop the other candidates."""

    services: Context
    provider: LlamaParseClient
    job: Job
    attempt: Attempt
    errors: list[Transient] = field(default_factory=list)


def salvage_paid_result(
    services: Context, provider: LlamaParseClient, job: Job, attempt: Attempt, abandoned: Sequence[Attempt]
) -> bool:
    """Give a reserved job an unclaimed provider job of its document or of an `abandoned` duplicate.

    Returns False if there is none, so the job must be paid for. Raises Transient or Misconfigured if the provider is
    unavailable.
    """
    salvage = _Salvage(services, provider, job, attempt)
    own = attempts.for_document(job.document_id) if _has_earlier_attempts(job, attempt) else [attempt]
    confirmed = [other.attempt_id for other in (*own, *abandoned) if _confirm_hint(salvage, other)]
    if confirmed and records.get_job(job.job_id).state != JobState.RESERVED:
        return True  # the webhook named this attempt's own provider job, which is now adopted
    if _adopt_orphan(salvage) or any(
        _take_result(salvage, paid) for paid in _paid_attempts(salvage, abandoned, confirmed)
    ):
        return True
    if salvage.errors and _count_failed_fetch(provider, attempt):
        raise salvage.errors[0]
    return False


def _has_earlier_attempts(job: Job, attempt: Attempt) -> bool:
    return job.redoes is not None or attempt.number > 1


def _confirm_hint(salvage: _Salvage, attempt: Attempt) -> bool:
    """Adopt or record the provider job that a webhook named for the attempt. Return True if it exists."""
    try:
        provider_job = fetch_hinted_job(salvage.provider, attempt, salvage.services.instance)
    except (ProviderUnavailable, OddAnswer) as error:
        salvage.errors.append(error)
        return False
    if provider_job is not None:
        handle_orphan(salvage.services, provider_job)
    return provider_job is not None


def _adopt_orphan(salvage: _Salvage) -> bool:
    """Adopt an orphan that was recorded when no job was waiting for it.

    A failed orphan of the same document counts too, as it would have without the restore, unless this job is a redo or
    another orphan may have completed.
    """
    services, job = salvage.services, salvage.job
    fingerprint = job_fingerprint(job) if job.work_key else None
    duplicates = (
        None if fingerprint is None else DuplicateFilter(fingerprint, services.after(-services.settings.reuse_seconds))
    )
    failed, has_only_failed = list[ProviderJob](), job.redoes is None
    for provider_job_id, metadata in find_orphans(job.document_id, duplicates).items():
        try:
            response = _fetch_when_ended(services, salvage.provider, job, provider_job_id, since=job.created_at)
            if response.job.status is JobStatus.FAILED and metadata.get("parsegate_document") == str(job.document_id):
                failed.append(response.job)
            if response.job.status is not JobStatus.COMPLETED:
                continue
            has_only_failed = False
            to_parsed_document(response, job.tier)
        except (CallRefused, NotFound):
            has_only_failed = False  # deleted at the provider, or in another project
        except (ProviderUnavailable, OddAnswer) as error:
            has_only_failed = False
            salvage.errors.append(error)
        else:
            if _adopt(services, job, response.job):
                return True
    return has_only_failed and any(_adopt(services, job, provider_job) for provider_job in failed)


def _adopt(services: Context, job: Job, provider_job: ProviderJob) -> bool:
    # The document id is not enough: a lost document's id may have been reused.
    metadata = provider_job.user_metadata or {}
    is_same = metadata.get("parsegate_job") == str(job.job_id) or metadata.get("parsegate_order") == job_fingerprint(
        job
    )
    return is_same and not _is_being_erased(metadata) and adopt_unknown(services, job.job_id, provider_job)


def _is_being_erased(metadata: Mapping[str, str]) -> bool:
    """Return True if the orphan belongs to a deleted document."""
    try:
        found = records.find_job(UUID(metadata.get("parsegate_job", "")))
    except ValueError:
        return False
    return found is not None and found.erased_at is not None


def _paid_attempts(salvage: _Salvage, abandoned: Sequence[Attempt], confirmed: Sequence[UUID]) -> Iterator[Attempt]:
    """Yield the attempts that may hold the job's result: its document's own, then those of abandoned duplicates.

    `confirmed` holds the attempts whose webhook hint the provider confirmed. Raises ProviderBusy while a duplicate's
    doubt is about to be resolved.
    """
    if _has_earlier_attempts(salvage.job, salvage.attempt):
        yield from attempts.paid_without_result(salvage.job.document_id)
    for other in abandoned:
        if other.borrowed:
            continue  # it paid nothing, and the provider's cache will answer again
        if other.provider_job_id is not None or other.attempt_id in confirmed:
            yield other
        elif other.state == AttemptState.NEVER_MADE:
            continue
        # An attempt sent with another key may never be found. Cancelling it is how an operator unblocks duplicates.
        elif other.key_id == salvage.provider.key_id and not is_overdue(salvage.services, other):
            raise ProviderBusy("Checking whether an earlier job already paid for this document.")


def _take_result(salvage: _Salvage, paid: Attempt) -> bool:
    """Use the result of an attempt that completed after its job had ended, or after it was taken as never created."""
    services, job, provider_job_id = salvage.services, salvage.job, paid.provider_job_id or paid.told_of
    if paid.base_url != salvage.provider.base_url or provider_job_id is None:
        return False
    try:
        response = _fetch_when_ended(
            services, salvage.provider, job, provider_job_id, since=paid.submitted_at or job.created_at
        )
        if response.job.status is not JobStatus.COMPLETED:
            return False
        with collect_result(services, job, salvage.attempt, response) as parsed:
            _settle_surplus(services, paid.job_id, response)
            if is_cut_too_short(job, paid, len(parsed.pages)):
                return False
            return _complete_from(
                services, job, salvage.attempt, paid, parsed, why=f"provider job {provider_job_id} was already paid for"
            )
    except (CallRefused, NotFound):
        return False  # deleted at the provider
    except (ProviderUnavailable, OddAnswer) as error:
        salvage.errors.append(error)
        return False


def _settle_surplus(services: Context, job_id: UUID, response: ParseResult) -> None:
    """Settle an unreserved provider job before the salvaging job's reservation is released to other jobs."""
    with records.lock_job(job_id):
        for ended in attempts.ended_unsettled(job_id):
            if ended.provider_job_id == response.job.id and not ended.estimate:
                settle_or_wait(services, ended, read_bill(response, parsed_pages=None, price_varies=False))


def _count_failed_fetch(provider: LlamaParseClient, attempt: Attempt) -> bool:
    """Count a failed fetch of an earlier result, and return False at the limit: that result may be lost for good.

    Raises Transient or Misconfigured, without counting, if the provider answers no other call either.
    """
    assert attempt.file_id is not None, "it is about to be sent"
    with suppress(CallRefused):
        provider.get_file(attempt.file_id)
    attempts.set_attempt(attempt, asked_in_vain=attempt.asked_in_vain + 1)
    return attempt.asked_in_vain + 1 < MAX_FAILED_FETCHES


def _complete_from(
    services: Context, job: Job, attempt: Attempt, paid: Attempt, parsed: ParsedDocument, *, why: str
) -> bool:
    now = services.clock()
    with records.lock_job(job.job_id):
        if not attempts.begin_ingest(attempt, JobState.RESERVED, who=WHO, why=why, now=now, due_at=now + LEASE):
            return True  # another worker was first
        # After a crash here, the next worker finds no source to copy from and starts the job again.
        attempts.set_attempt(attempt, provenance=Provenance.CACHED, estimate=0)
        release(attempt.attempt_id, now=now, why=why)
        adopt_page_limit(paid, job)
        notify_webhooks(services, records.get_job(job.job_id))
        job, attempt = records.get_job(job.job_id), attempts.get_attempt(attempt.attempt_id)
    complete_job(services, job, attempt, parsed, provenance=Provenance.CACHED, bill=Bill(ZERO, cached=True))
    return True


def _fetch_when_ended(
    services: Context, provider: LlamaParseClient, job: Job, provider_job_id: str, *, since: datetime
) -> ParseResult:
    """Fetch an earlier provider job. Raises ProviderBusy while it runs, until the stuck timeout after `since`."""
    response = fetch_result(provider, job, provider_job_id)
    patience = timedelta(seconds=services.settings.stuck_after_seconds)
    if not response.job.status.is_final and services.clock() <= since + patience:
        raise ProviderBusy(f"Waiting for this document's earlier provider job {provider_job_id} to be cancelled.")
    return response
