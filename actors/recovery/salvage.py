"""The last check before paying: use a result that the provider has already produced for the document."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final
from uuid import UUID

from actors.context import Context
from actors.recovery.deadlines import is_overdue
from actors.recovery.in_doubt import fetch_hinted_job
from actors.recovery.orphans import adopt_unknown, handle_orphan, has_fingerprint
from actors.results.empty_results import fail_empty_pages
from actors.results.fetch import collect_result
from actors.results.parts import AttemptEnd, store_part
from actors.results.settlement import cost_of, read_bill
from actors.transitions import apply
from domain.errors import InvalidResponse, NotFound, ProviderBusy, ProviderRejected, ProviderUnavailable, Transient
from domain.job import events
from domain.job.coverage import (
    coverage_of,
    is_spreadsheet,
    needed_pages,
    requested_pages_of,
    wanted_pages,
)
from domain.job.documents import ParsedDocument
from domain.job.offers import offer_of_pages
from domain.job.page_sets import EMPTY, PageSet
from domain.job.parts import Part, numbers_of, provider_part
from domain.job.plan import KnownPages, plan
from domain.job.sharing import abandoned_since, can_share, failures_to_share, has_same_selection
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from llamaparse.provider import JobStatus, NoPages, Provider, ProviderJob, ProviderResult
from models.admin.runtime_settings import read_flags
from models.jobs import attempts, records
from models.jobs.corrections import is_same_work, open_attempts_of_same_work
from models.jobs.duplicates import job_fingerprint
from models.jobs.snapshot import get_snapshot
from models.leases import LEASE
from models.recovery.orphans import find_orphans
from models.storage.cutting import CannotCut, only_pages
from models.storage.merging import with_document_numbers
from models.tables import Attempt, Job

MAX_FAILED_FETCHES: Final = 10
"""Failed fetches of an earlier result before the document is paid for again: about ten minutes with backoff."""


@dataclass
class _Salvage:
    """The state of one check. `errors` collects failed fetches, which do not stop the other candidates."""

    context: Context
    provider: Provider
    job: Job
    attempt: Attempt
    errors: list[Transient] = field(default_factory=list)


def salvage_paid_result(
    context: Context, provider: Provider, job: Job, attempt: Attempt, abandoned: Sequence[Attempt]
) -> bool:
    """Give a reserved job an unclaimed provider job of its document or of an `abandoned` duplicate.

    Returns False if there is none, so the job must be paid for. Raises Transient or Misconfigured if the provider is
    unavailable.
    """
    salvage = _Salvage(context, provider, job, attempt)
    abandoned = [*abandoned, *open_attempts_of_same_work(job)]
    own = attempts.with_unconfirmed_hints(job.document_id) if _has_earlier_attempts(job, attempt) else [attempt]
    confirmed = [other.attempt_id for other in (*own, *abandoned) if _confirm_hint(salvage, other)]
    if confirmed and records.get_job(job.job_id).state != JobState.RESERVED:
        return True  # the webhook named this attempt's own provider job, which is now adopted
    # Not the cached flags, which would miss an orphan that was recorded just now.
    if read_flags().may_have_orphans and _adopt_orphan(salvage):
        return True
    if any(_take_result(salvage, paid) for paid in _paid_attempts(salvage, abandoned, confirmed)):
        return True
    if salvage.errors and _count_failed_fetch(provider, attempt):
        raise salvage.errors[0]
    return False


def _has_earlier_attempts(job: Job, attempt: Attempt) -> bool:
    return job.redoes is not None or attempt.number > 1


def _confirm_hint(salvage: _Salvage, attempt: Attempt) -> bool:
    """Adopt or record the provider job that a webhook named for the attempt. Return True if it exists."""
    try:
        provider_job = fetch_hinted_job(salvage.provider, attempt, salvage.context.instance)
    except (ProviderUnavailable, InvalidResponse) as error:
        salvage.errors.append(error)
        return False
    if provider_job is not None:
        handle_orphan(salvage.context, provider_job)
    return provider_job is not None


def _adopt_orphan(salvage: _Salvage) -> bool:
    """Adopt an orphan that was recorded when no job was waiting for it.

    A failed orphan of the same document counts too, as it would have without the restore, unless this job is a redo or
    another orphan may have completed.
    """
    context = salvage.context
    job = salvage.job
    fingerprint = job_fingerprint(job) if job.work_key else None
    since = abandoned_since(context.clock(), context.settings.reuse_seconds)
    failed: list[ProviderJob] = []
    has_only_failed = job.redoes is None
    for provider_job_id, orphan in find_orphans(job.document_id, fingerprint, since).items():
        try:
            result = _fetch_when_ended(salvage, provider_job_id, since=job.created_at)
            if result.job.status is JobStatus.FAILED and orphan.document_id == job.document_id:
                failed.append(result.job)
            if result.job.status is not JobStatus.COMPLETED:
                continue
            has_only_failed = False
            result.document()  # Raises if the pages are unusable.
        except ProviderRejected, NotFound:
            has_only_failed = False  # deleted at the provider, or in another project
        except (ProviderUnavailable, InvalidResponse) as error:
            has_only_failed = False
            salvage.errors.append(error)
        else:
            if _adopt(context, job, result.job):
                return True
    return has_only_failed and any(_adopt(context, job, provider_job) for provider_job in failed)


def _adopt(context: Context, job: Job, provider_job: ProviderJob) -> bool:
    tags = provider_job.tags
    # The document id is not enough: a lost document's id may have been reused.
    if tags.job_id != job.job_id and not has_fingerprint(tags, job):
        return False
    creator = None if tags.job_id is None else records.find_job(tags.job_id)
    is_being_erased = creator is not None and creator.erased_at is not None
    return not is_being_erased and adopt_unknown(context, job.job_id, provider_job)


def _paid_attempts(salvage: _Salvage, abandoned: Sequence[Attempt], confirmed: Sequence[UUID]) -> Iterator[Attempt]:
    """Yield the attempts that may hold the job's result: its document's own, then those of abandoned duplicates.

    `confirmed` holds the attempts whose webhook hint the provider confirmed. Raises ProviderBusy while a duplicate's
    doubt is about to be resolved.
    """
    if _has_earlier_attempts(salvage.job, salvage.attempt):
        paid = attempts.paid_without_result(salvage.job.document_id, needed_pages(salvage.job))
        yield from (attempt for attempt in paid if is_same_work(attempt.job, salvage.job))
    for other in abandoned:
        if not _may_help(salvage.job, other):
            continue
        if other.borrowed:
            continue  # it paid nothing, and the provider's cache will answer again
        if other.provider_job_id is not None or other.attempt_id in confirmed:
            yield other
        elif other.state == AttemptState.NEVER_MADE:
            continue
        # An attempt sent with another key may never be found. Cancelling it is how an operator unblocks duplicates.
        elif other.key_id == salvage.provider.key_id and not is_overdue(salvage.context, other):
            raise ProviderBusy("Checking whether an earlier job already paid for this document.")


def _take_result(salvage: _Salvage, paid: Attempt) -> bool:
    """Use the result of an attempt that completed after its job had ended, or after it was taken as never created."""
    context = salvage.context
    job = salvage.job
    provider_job_id = paid.provider_job_id or paid.hinted_job_id
    if paid.base_url != salvage.provider.base_url or provider_job_id is None or not _may_help(job, paid):
        return False
    try:
        result = _fetch_when_ended(salvage, provider_job_id, since=paid.submitted_at or job.created_at)
        if result.job.status is not JobStatus.COMPLETED:
            return False
        with ExitStack() as stack:
            fetched = stack.enter_context(collect_result(context, job, salvage.attempt, result))
            _settle_surplus(context, paid.job_id, result.job)
            asked = requested_pages_of(paid)
            parsed = stack.enter_context(with_document_numbers(context.store, job, asked, fetched))
            parsed = fail_empty_pages(context, job, result, parsed)
            if not _helps(job, paid, parsed):
                return False
            _store(salvage, stack, paid, parsed, why=f"provider job {provider_job_id} was already paid for")
            return True
    except ProviderRejected, NotFound, NoPages, CannotCut:
        return False  # deleted at the provider, a range after the document's end, or not divided by page
    except (ProviderUnavailable, InvalidResponse) as error:
        salvage.errors.append(error)
        return False


def _may_help(job: Job, paid: Attempt) -> bool:
    """False if an attempt certainly has none of the pages that a job needs."""
    asked = requested_pages_of(paid) or wanted_pages(paid.job)
    return can_share(job, paid.job) and bool(asked & needed_pages(job))


def _helps(job: Job, paid: Attempt, parsed: ParsedDocument) -> bool:
    """True if a job should take an earlier result: as a whole, or as one of its parts."""
    if is_spreadsheet(job):
        count = len(parsed.pages)
        ends_at_a_lower_limit = job.pages_guessed and count == _page_limit(paid) and count < (job.pages or 0)
        return not ends_at_a_lower_limit
    if not has_same_selection(job, paid.job) and numbers_of(parsed) - wanted_pages(paid.job):
        return False  # Its numbers may not be the document's.
    return bool(_useful_pages(job, paid, parsed))


def _useful_pages(job: Job, paid: Attempt, parsed: ParsedDocument) -> PageSet:
    """The pages that the plan takes from an earlier attempt's result."""
    failed = PageSet.of(page.page_number for page in parsed.failed_pages)
    known = KnownPages(
        job_id=paid.job_id, stored=numbers_of(parsed) - failed, failed=failures_to_share(job, paid.job, failed)
    )
    return plan(coverage_of(job), [known]).copy.get(paid.job_id, EMPTY)


def _page_limit(attempt: Attempt) -> int | None:
    """The page limit that an attempt sent to the provider."""
    return attempt.page_limit or attempt.job.pages


def _settle_surplus(context: Context, job_id: UUID, provider_job: ProviderJob) -> None:
    """Settle an unreserved provider job before the salvaging job's reservation is released to other jobs."""
    snapshot = get_snapshot(job_id)
    for ended in snapshot.unsettled:
        if ended.provider_job_id == provider_job.id and not ended.estimate:
            cost = cost_of(context, ended, read_bill(provider_job))
            apply(context, snapshot, events.CostReported(attempt_id=ended.attempt_id, cost=cost))


def _count_failed_fetch(provider: Provider, attempt: Attempt) -> bool:
    """Count a failed fetch of an earlier result, and return False at the limit: that result may be lost for good.

    Raises Transient or Misconfigured, without counting, if the provider answers no other call either.
    """
    assert attempt.file_id is not None, "it is about to be sent"
    with suppress(ProviderRejected):
        provider.get_upload(attempt.file_id)
    failures = attempt.fetch_failures + 1
    attempts.set_attempt(attempt, fetch_failures=failures)
    return failures < MAX_FAILED_FETCHES


def _store(salvage: _Salvage, stack: ExitStack, paid: Attempt, parsed: ParsedDocument, *, why: str) -> None:
    """Give the job an earlier attempt's pages, unless another worker has moved it on. Raises `CannotCut`."""
    context = salvage.context
    job = salvage.job
    is_same_selection = has_same_selection(job, paid.job)
    page_limit = None
    if not is_same_selection:
        useful = _useful_pages(job, paid, parsed)
        parsed = stack.enter_context(only_pages(context.store, job.job_id, parsed, useful, job.options))
    elif job.pages_guessed and not job.parsed_pages:
        page_limit = _page_limit(paid)

    # After a crash between these two steps, the job is planned again.
    started = events.IngestStarted(
        attempt_id=salvage.attempt.attempt_id,
        provenance=Provenance.CACHED,
        initiator="reconciler",
        why=why,
        due_at=context.clock() + LEASE,
        pages=page_limit,
    )
    if not (outcome := apply(context, job.job_id, started)):
        return
    job = outcome.snapshot.job
    parsed_at = paid.ended_at or paid.submitted_at or context.clock()
    if is_same_selection:
        asked = requested_pages_of(paid)
        part = provider_part(job, parsed, Provenance.CACHED, asked=asked, why=why, parsed_at=parsed_at)
    else:
        taken = numbers_of(parsed)
        offer = offer_of_pages(taken, parsed_at)
        remaining = needed_pages(job) - taken
        part = Part(parsed=parsed, provenance=Provenance.CACHED, why=why, remaining=remaining, offer=offer)
    end = AttemptEnd(outcome.snapshot.get(started.attempt_id), Bill(ZERO, cached=True))
    store_part(context, outcome.snapshot, part, end)


def _fetch_when_ended(salvage: _Salvage, provider_job_id: str, *, since: datetime) -> ProviderResult:
    """Fetch an earlier provider job. Raises ProviderBusy while it runs, until the stuck timeout after `since`."""
    context = salvage.context
    job = salvage.job
    result = salvage.provider.fetch_result(provider_job_id, job.tier, job.options)
    if not result.job.status.is_final and context.after(-context.settings.stuck_after_seconds) <= since:
        raise ProviderBusy(f"Waiting for this document's earlier provider job {provider_job_id} to be cancelled.")
    return result
