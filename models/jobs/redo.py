"""Creates a new job for a document: a re-parse of a fallback result, or a retry of the pages that a job lacks."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from uuid import UUID

from peewee import fn

from domain.errors import FAILURES_BEFORE_PARSING, RequestConflict
from domain.job.callers import Caller
from domain.job.coverage import inherited_pages, remaining_pages, retryable_pages
from domain.job.fallback import has_mock_pages
from domain.job.local_choice import NO_FLAGS, JobMode, LocalFlags
from domain.job.local_kinds import LOCAL_KINDS, local_kind_of
from domain.job.local_only import has_local_only_tag
from domain.job.local_version import has_earlier_version
from domain.job.options import check_options
from domain.job.page_sets import PageSet
from domain.job.states import ATTEMPT_FINAL, JobState, Provenance
from domain.money.amounts import Millicredits
from domain.settings import Mode, Settings
from domain.wire.dead_letters import REFUSED_SUBMISSIONS
from models.admin.runtime_settings import mode_of_process
from models.admin.tokens import is_private_token
from models.db.database import reading, transaction
from models.jobs.attempts import active_attempt
from models.jobs.corrections import expect_new_file, of_same_submission
from models.jobs.local_choices import mode_for_retry
from models.jobs.local_only import is_local_only
from models.jobs.records import get_job, latest_job, lock_document, time_after
from models.jobs.repeats import record_repeat
from models.lifecycle import create_job
from models.outbox.job_webhooks import add_webhooks, webhooks_of
from models.tables import Attempt, Document, Job

_NEWEST: Final = (Job.created_at.desc(), Job.job_id.desc())
_INHERITED: Final = (
    "tenant",
    "tier",
    "options",
    "tags",
    "priority",
    "correlation_id",
    "callback_url",
    "user_metadata",
    "reader_format",
    "split",
    "routing",
    "documents_only",
)
WITHOUT_RESULT: Final = (JobState.FAILED, JobState.REJECTED, JobState.CANCELLED)
"""The final states from which a document can be retried."""


@dataclass(frozen=True, kw_only=True)
class RedoSelection:
    """Which results a redo replaces.

    Attributes:
        only_fallbacks: leave out those that were, or may have been, meant to be local.
        upload_local: include those for which local mode was chosen.
        job_ids: if there are any, only the documents of these jobs.
        since: only the jobs that were submitted from then on.
    """

    only_fallbacks: bool = False
    upload_local: bool = False
    job_ids: Sequence[UUID] = ()
    since: datetime | None = None


ALL_RESULTS: Final = RedoSelection()


@dataclass(frozen=True)
class RetryPlan:
    """What a retry does.

    Attributes:
        last: the document's latest job.
        pages: those to parse; none stands for the whole document.
        is_repeat: `last` already is the retry, so no job is created.
        fetches_source: the stored file would fail again, but its source may have been corrected.
    """

    last: Job
    tier: str
    mode: JobMode
    pages: PageSet
    is_repeat: bool = False
    fetches_source: bool = False


def find_fallback_jobs(limit: int, selection: RedoSelection = ALL_RESULTS, *, after: Job | None = None) -> list[Job]:
    """Completed jobs with `mock` pages that may be uploaded and have not been re-parsed, oldest first.

    `after` is the last job of an earlier call.
    """
    query = redoable_jobs(selection)
    if not selection.upload_local:
        query = query.where(~Job.is_kept_local)
    if after is not None:
        is_next_of_same_time = (Job.created_at == after.created_at) & (Job.job_id > after.job_id)
        query = query.where((Job.created_at > after.created_at) | is_next_of_same_time)
    with reading():
        return list(query.order_by(Job.created_at, Job.job_id).limit(limit))


def count_kept_local(selection: RedoSelection) -> int:
    """How many jobs `find_fallback_jobs` leaves out because local mode was chosen for them."""
    if selection.upload_local:
        return 0
    with reading():
        return int(redoable_jobs(selection).where(Job.is_kept_local).count())


def redoable_jobs(selection: RedoSelection) -> Any:
    """Select the completed jobs with `mock` pages that no later job replaces, and that may be uploaded."""
    later: Any = Job.alias()
    may_be_paid = Attempt.select().where(Attempt.job == later.job_id, Attempt.state.not_in(list(ATTEMPT_FINAL)))
    redone = later.select().where(
        later.document == Job.document,
        later.created_at > Job.created_at,
        later.state.not_in(WITHOUT_RESULT) | fn.EXISTS(may_be_paid),
    )
    query = (
        Job.select(Job, Document)
        .join(Document)
        .where(
            Job.state == JobState.COMPLETED,
            (Job.provenance == Provenance.STAND_IN) | Job.fallback_pages.is_null(False),
            Document.deleted_at.is_null(),
            ~is_local_only(),
            *(~fn.coalesce(Job.page_count.cast("TEXT"), "").contains(kind) for kind in LOCAL_KINDS),
            ~fn.EXISTS(redone),
        )
    )
    if selection.only_fallbacks:
        query = query.where(~Job.in_local_mode)
    if selection.job_ids:
        named: Any = Job.alias()
        query = query.where(Job.document.in_(named.select(named.document).where(named.job_id.in_(selection.job_ids))))
    if selection.since is not None:
        query = query.where(Job.created_at >= selection.since)
    return query


def create_redo(
    job: Job, *, initiator: str, now: datetime, due_at: datetime, quoted_price: Millicredits | None = None
) -> UUID | None:
    """Create a job that re-parses the document with the provider, on the same token's budget.

    Return None if the document is deleted or local-only, or a later job is running, has completed or may be billed.
    For `quoted_price`, see `create_retry`.
    """
    why = f"re-parse of job {job.job_id} with LlamaParse"
    with transaction():
        if lock_document(job.document_id).deleted_at is not None:
            return None
        last = latest_job(job.document_id) or job
        if has_local_only_tag(last.tags):
            return None
        if last.job_id != job.job_id and (last.state not in WITHOUT_RESULT or active_attempt(last.job_id)):
            return None
        pages = redoable_pages(last if remaining_pages(last) and last.paid_pages else job)
        mode = JobMode(Mode.REAL)
        redo = _resubmit(
            job,
            mode,
            pages,
            last=last,
            initiator=initiator,
            token=job.token,
            why=why,
            now=now,
            due_at=due_at,
            quoted_price=quoted_price,
        )
        return redo.job_id


def redoable_pages(job: Job) -> PageSet:
    """The pages that a redo pays for; none stands for the whole document."""
    if job.provenance == Provenance.STAND_IN:
        return PageSet()
    return PageSet.parse(job.fallback_pages) | remaining_pages(job)


def create_retry(
    job: Job,
    *,
    initiator: str,
    token: str | None,
    now: datetime,
    due_at: datetime,
    tier: str | None = None,
    only_once: bool = False,
    caller: Caller = Caller.OTHER,
    deliver: Callable[[UUID], None] | None = None,
    flags: LocalFlags = NO_FLAGS,
    settings: Settings | None = None,
    quoted_price: Millicredits | None = None,
) -> Job:
    """Create a job that retries a document, or return the later job that already does.

    Args:
        token: the name of the token whose budget the new job uses; None for a message.
        tier: for the pages that the document lacks. By default, that of its latest job.
        only_once: return the later job even if it has ended without a result too.
        deliver: receives the `parse.pending` deliveries of a new job; see `add_webhooks`.
        flags: with `upload_local`, the retry also replaces the pages of local mode and of a fallback.
        settings: of the process that received the request, which may choose local mode.
        quoted_price: the guess that was confirmed. The new job stops before it would cost more.

    Raises:
        RequestConflict: the job is running, has every page or was malformed, its document was deleted, or its last
            attempt is still open at the provider, so that a retry could be billed twice. Also if the later job
            is on another tier than `tier`, or the retry cannot do what `flags` ask for.
        RequestRejected: the tier is unknown, or does not offer one of the job's options.
    """
    check_retryable(job, flags)
    with transaction():
        if lock_document(job.document_id).deleted_at is not None:
            raise RequestConflict(
                "The document was deleted. Submit it again with a new document_id.", reason="document_deleted"
            )
        current = get_job(job.job_id)  # It may have been replaced meanwhile.
        plan = plan_retry(current, tier=tier, only_once=only_once, flags=flags, settings=settings)
        last = plan.last
        if plan.is_repeat:
            record_repeat(last, caller, now)
            return get_job(last.job_id)
        why = f"retry of job {last.job_id}"
        if plan.tier != last.tier:
            why = f"{why}, on {plan.tier} instead of {last.tier}"
        if plan.fetches_source:
            expect_new_file(last.document)
        retry = _resubmit(
            last,
            plan.mode,
            plan.pages,
            last=last,
            initiator=initiator,
            token=token,
            why=why,
            now=now,
            due_at=due_at,
            tier=tier,
            caller=caller,
            quoted_price=quoted_price,
        )
        add_webhooks(retry, webhooks_of(last.job_id), now, deliver=deliver)
        return get_job(retry.job_id)


def plan_retry(
    job: Job, *, tier: str | None, only_once: bool, flags: LocalFlags, settings: Settings | None
) -> RetryPlan:
    """Decide what `create_retry` does with the same arguments, without changing anything. Raises as that does."""
    check_retryable(job, flags)
    last = latest_job(job.document_id) or job
    if flags.upload_local and last.mode is Mode.LOCAL:
        job = last  # A later local job is not the retry that this request asks for.
        check_retryable(job, flags)
    if last.job_id != job.job_id and (only_once or last.state not in WITHOUT_RESULT):
        _check_same_tier(last, tier)
        return RetryPlan(last, last.tier, JobMode(last.mode, last.is_kept_local), PageSet(), is_repeat=True)
    _check_no_open_attempt(last)
    mode = mode_for_retry(job, last, flags, mode_of_process(settings))
    pages = retryable_pages(last)
    if flags.upload_local and _has_pages_to_upload(last):
        pages = redoable_pages(last)
    if tier is not None and tier != last.tier:
        check_options(tier, last.options)
        if not _has_kept_pages(last):
            pages = PageSet()  # Routing starts again, because it depends on the tier.
        return RetryPlan(last, tier, mode, pages)
    if last.reason in FAILURES_BEFORE_PARSING and last.document.source and not _has_kept_pages(last):
        return RetryPlan(last, last.tier, mode, PageSet(), fetches_source=True)
    return RetryPlan(last, last.tier, mode, pages)


def check_retryable(job: Job, flags: LocalFlags = NO_FLAGS) -> None:
    """Raise `RequestConflict` if the job is running, has every page, was refused or was replaced."""
    if job.replaced_by is not None:
        raise RequestConflict(
            f"A corrected submission replaced this job. Use its job, {job.replaced_by}.", reason="nothing_to_retry"
        )
    # The result need not be outdated: this is also how it gets the correction of a rare fault.
    can_improve = job.state == JobState.COMPLETED and (retryable_pages(job) or has_earlier_version(job))
    if flags.upload_local and (kind := local_kind_of(job)) is not None:
        # The refusal of a file that no parser reads has its own reason for not uploading it.
        refusal = job.message if job.reason == "UNSUPPORTED_FILE_TYPE" else None
        raise RequestConflict(refusal or kind.refusal_ending, reason="stays_local")
    can_upload = flags.upload_local and _has_pages_to_upload(job)
    if job.state not in WITHOUT_RESULT and not can_improve and not can_upload:
        problem = "already has a result" if job.state == JobState.COMPLETED else f"is still in progress ({job.state})"
        message = f"The job {problem}, so there is nothing to retry."
        if flags.upload_local and job.state == JobState.COMPLETED and job.local_pages:
            message += " To buy the pages that routing kept local, submit the file again with the routing 'provider'."
        raise RequestConflict(message, reason="nothing_to_retry")
    if job.reason in REFUSED_SUBMISSIONS:
        raise RequestConflict(
            "The submit message was refused and cannot be retried. Fix it and submit it again.",
            reason="nothing_to_retry",
        )


def _has_pages_to_upload(job: Job) -> bool:
    """Whether a job has completed with local pages that the provider could parse instead."""
    return job.state == JobState.COMPLETED and has_mock_pages(job)


def _check_same_tier(later: Job, tier: str | None) -> None:
    if tier not in (None, later.tier):
        raise RequestConflict(
            f"The job was already retried on {later.tier}, as job {later.job_id}. For another tier, retry that job "
            "once it has ended or been cancelled.",
            reason="nothing_to_retry",
        )


def _has_kept_pages(job: Job) -> bool:
    """Whether a job's submission has a result, or pages that were paid for."""
    has_pages = (Job.paid_pages > 0) | (Job.state == JobState.COMPLETED)
    return bool(Job.select().where(of_same_submission(job), has_pages).exists())


def _check_no_open_attempt(job: Job) -> None:
    if active_attempt(job.job_id) is not None:
        raise RequestConflict(
            "LlamaParse has not yet confirmed that the job's last attempt has ended, so a retry could be billed twice. "
            "Try again in a minute.",
            reason="attempt_open",
        )


def _resubmit(
    job: Job,
    mode: JobMode,
    pages: PageSet,
    *,
    last: Job,
    initiator: str,
    token: str | None,
    why: str,
    now: datetime,
    due_at: datetime,
    tier: str | None = None,
    caller: Caller = Caller.OTHER,
    quoted_price: Millicredits | None = None,
) -> Job:
    """Create the job. With `pages`, it parses only those, and takes the others over from `last_job_with_pages`."""
    columns = {name: getattr(job, name) for name in _INHERITED} | {"redoes": job.job_id, "token": token}
    columns |= mode._asdict()
    columns["tier"] = tier or job.tier
    columns["requested_by"] = caller
    columns["quoted_price"] = quoted_price
    # A stored job of a command may lack the field, and be for a secret that lay among documents.
    if job.requested_by is Caller.COMMAND and job.mode is not Mode.REAL:
        columns["documents_only"] = True
    columns["is_private"] = job.is_private or is_private_token(token)
    # A job that lacks no page is retried to renew its local ones, and keeps those that were paid for.
    has_paid_pages = job.paid_pages > 0 or inherited_pages(job) is not None
    if pages or (has_paid_pages and not remaining_pages(job)):
        columns["inherited_pages"] = str(PageSet.selected_by(job.options) - pages)
        columns |= {"unrouted_reason": job.unrouted_reason, "routing_note": job.routing_note}
    columns["created_at"] = time_after(last, now)
    return create_job(job.document, columns, initiator=initiator, why=why, now=now, due_at=due_at)


def job_with_result(job: Job) -> Job:
    """The job whose result is stored for this document: `job`, or the later job that replaced it."""
    has_gaps = has_mock_pages(job) or job.failed_pages or remaining_pages(job)
    may_be_replaced = has_gaps or has_earlier_version(job) or job.state in WITHOUT_RESULT
    return (find_replacement(job) or job) if may_be_replaced else job


def last_job_with_pages(job: Job) -> Job | None:
    """The latest of a document's earlier jobs that stored a complete or partial result."""
    return _find_newest(of_same_submission(job), Job.created_at < job.created_at, Job.parsed_path.is_null(False))


def has_later_retry(job: Job) -> bool:
    """Whether the job's document has a later re-parse or retry, in any state."""
    with reading():
        return bool(Job.select().where(_is_later_retry(job)).exists())


def _is_later_retry(job: Job) -> Any:
    return of_same_submission(job) & Job.redoes.is_null(False) & (Job.created_at > job.created_at)


def find_replacement(job: Job) -> Job | None:
    """Find the latest completed re-parse or retry of the job's document."""
    return _find_newest(_is_later_retry(job), Job.state == JobState.COMPLETED)


def _find_newest(*conditions: Any) -> Job | None:
    with reading():
        found: Job | None = Job.select(Job, Document).join(Document).where(*conditions).order_by(*_NEWEST).first()
    return found
