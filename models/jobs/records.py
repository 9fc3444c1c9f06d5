"""Job records: submission, lookups and postponement. `models.lifecycle` changes their state."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final
from uuid import UUID

from domain.config.storage_quotas import NO_QUOTAS, StorageQuotas
from domain.errors import NotFound, RequestConflict
from domain.ids import external_id
from domain.job.callers import caller_of
from domain.job.local_choice import JobMode, choose_job_mode
from domain.job.local_only import LOCAL_ONLY_TAG, has_local_only_tag, with_local_only_tag
from domain.job.states import FINAL, UNSENT, JobState
from domain.job.submission import Submission, raw_path
from domain.job.transitions import CRASH
from domain.name_search import folded_filename
from domain.settings import Mode
from models.admin.runtime_settings import mode_of_process
from models.db.compiled_queries import Prepared, PreparedUpdate
from models.db.database import is_postgres, reading, transaction, writing
from models.jobs.choice_histories import backdate_ends, source_key
from models.jobs.corrections import Corrects, find_replaced_job, replace_submission, why_not_correctable
from models.jobs.local_choices import record_repeated_choice, record_replaced_choice
from models.jobs.local_only import protect_document
from models.jobs.snapshot import Snapshot, get_snapshot
from models.lifecycle import create_first_job, create_job
from models.storage.usage import check_not_full, enforce_quota
from models.tables import Document, History, Job
from models.tenants.closure import check_not_being_deleted


@dataclass(frozen=True)
class StoredFile:
    """The hash and size of a document's file in the store, and the charset that its upload or source stated."""

    sha256: str
    size: int
    charset: str | None = None


@dataclass(frozen=True)
class Accepted:
    """A submission's job, and whether this submission created it."""

    snapshot: Snapshot
    created: bool

    @property
    def job(self) -> Job:
        """The job with its document."""
        return self.snapshot.job


def accept_submission(
    submission: Submission,
    *,
    initiator: str,
    now: datetime,
    due_at: datetime,
    content: StoredFile | None = None,
    user_metadata: Mapping[str, str] | None = None,
    batch_id: UUID | None = None,
    token: str | None = None,
    placeholder_id: UUID | None = None,
    quotas: StorageQuotas = NO_QUOTAS,
    corrects: Corrects = Corrects.ALWAYS,
) -> Accepted:
    """Create a submission's document and job, correct a document without a result, or return a repeat's earlier job.

    `content` is given for an upload, which the caller moves to `upload_path`; otherwise the source is fetched later.
    `token` names the submitter's API token, whose budget applies too. With a `placeholder_id`, the document is stored
    under that id, and its own stays free.

    A repeat may add the tag `local-only`, which then protects the document for good.

    Raises:
        RequestConflict: the `document_id` was deleted, or belongs to a different submission that cannot be corrected.
            Also if it has `only_if_local`, and its job would not be local, or if its tenant is being deleted.
        StorageQuotaExceeded: `quotas` leaves no room for the file.
    """
    check_not_being_deleted(submission.tenant)
    document_id = placeholder_id or submission.document_uuid
    content_sha256 = content.sha256 if content else None
    document_columns = _document_columns(submission, document_id, content_sha256)
    document_columns["charset"] = content.charset if content else None
    job_columns = _job_columns(submission, document_id) | {
        "user_metadata": None if user_metadata is None else dict(user_metadata),
        "batch_id": batch_id,
        "token": token,
    }
    new_document = document_columns | {
        "document_id": document_id,
        "user_id": submission.user_uuid,
        "external_id": submission.external_document_id,
        "external_user_id": external_id(submission.user_id),
        "tenant": submission.tenant,
        "raw_sha256": content_sha256,
        "raw_bytes": content.size if content else None,
        "created_at": now,
    }
    is_choice = submission.mode is Mode.LOCAL or submission.local_flags.is_own_choice
    if is_choice:
        backdate_ends([content_sha256 or source_key(submission.source or "")], submission.tenant, now)
    create = partial(create_first_job, new_document, job_columns, initiator=initiator, now=now, due_at=due_at)
    # Without a quota to check, a new document is a single statement and needs no transaction.
    has_quota = quotas.of(submission.tenant) is not None
    if not has_quota and (job := create()) is not None:
        return Accepted(Snapshot(job), created=True)
    with transaction():
        job = create() if has_quota else None
        counted_bytes = 0
        if job is None:
            last = _lock_latest_job(document_id, submission)
            repeated = _repeated_job(last, submission, content_sha256, corrects)
            if has_local_only_tag(submission.tags):
                protect_document(last, initiator=initiator, now=now)
            if repeated is not None:
                if is_choice:
                    record_repeated_choice(last, now)
                return Accepted(get_snapshot(repeated.job_id), created=False)
            counted_bytes = last.document.counted_bytes
            document_columns["pending_sha256"] = content_sha256
            if content is not None:
                document_columns["pending_bytes"] = content.size
            job = _correct(last, document_columns, job_columns, initiator=initiator, now=now, due_at=due_at)
        if content is None and not counted_bytes:
            check_not_full(quotas, submission.tenant)
        elif content is not None and content.size > counted_bytes:
            enforce_quota(quotas, submission.tenant, content.size - counted_bytes)
        return Accepted(Snapshot(job), created=True)


def accept_changed_source(
    submission: Submission, ended: Job, *, initiator: str, now: datetime, due_at: datetime
) -> Snapshot:
    """Correct a document with its own submission, whose source has other content than the `ended` job saw.

    Returns the document's latest job, which is not a new one if another request was first.

    Raises:
        RequestConflict: the document was deleted.
    """
    with transaction():
        last = _lock_latest_job(ended.document_id, submission)
        if last.job_id != ended.job_id or why_not_correctable(last, submission) is not None:
            return get_snapshot(last.job_id)
        job_columns = _job_columns(submission, last.document_id) | {"token": last.token}
        return Snapshot(_correct(last, {}, job_columns, initiator=initiator, now=now, due_at=due_at))


def request_local_only(document_id: UUID, initiator: str, now: datetime) -> Job | None:
    """Give a document the tag `local-only`, and return its latest job. None if it was deleted."""
    with transaction():
        if lock_document(document_id).deleted_at is not None:
            return None
        [last] = _LATEST.rows(document_id)
        protect_document(last, initiator=initiator, now=now)
        return last


def with_known_id(submission: Submission) -> Submission:
    """Let a private submission name a document of its user that has no private id.

    That is one whose id Parsegate chose, or that another kind of token submitted. Repeating it is then still free.
    """
    if not submission.is_private or find_document(submission.document_uuid) is not None:
        return submission
    shared = submission.as_private(has_private_id=False)
    known = find_document(shared.document_uuid)
    is_own = known is not None and (known.tenant, known.user_id) == (submission.tenant, submission.user_uuid)
    return shared if is_own else submission


def upload_path(document: Document) -> str:
    """Where the upload of a submission that was just accepted belongs."""
    return document.pending_path if document.raw_sha256 is None else str(document.raw_path)


def _document_columns(submission: Submission, document_id: UUID, content_sha256: str | None) -> dict[str, Any]:
    """The columns that a correction replaces."""
    return {
        "request_sha256": submission.fingerprint(content_sha256),
        "source": submission.source,
        "filename": submission.display_name,
        "folded_filename": folded_filename(submission.display_name),
        "raw_path": raw_path(submission.user_uuid, document_id, submission.display_name),
        "metadata": submission.metadata or None,
        "encoding": submission.encoding,
    }


def _job_columns(submission: Submission, document_id: UUID) -> dict[str, Any]:
    """The job's columns that come from its submission. A redo copies most of them."""
    return {
        "tenant": submission.tenant,
        "is_private": submission.is_private,
        "tier": submission.tier,
        "options": submission.options,
        "tags": list(submission.tags),
        "priority": submission.priority,
        **_mode_of_new_job(submission)._asdict(),
        "split": submission.split,
        "documents_only": submission.documents_only,
        "routing": submission.effective_routing,
        "correlation_id": submission.correlation_id or document_id,
        "requested_by": caller_of(submission.correlation_id),
        "callback_url": submission.callback_url,
    }


def _mode_of_new_job(submission: Submission) -> JobMode:
    """The mode is read without a cache, so that a switch binds the very next submission."""
    active = mode_of_process(submission.receiver_settings)
    return choose_job_mode(submission.mode, submission.local_flags, active)


def _lock_latest_job(document_id: UUID, submission: Submission) -> Job:
    if lock_document(document_id).deleted_at is not None:
        raise RequestConflict(f"Document {submission.document_id} was deleted. Submit it with a new document_id.")
    [job] = _LATEST.rows(document_id)
    return job


def _repeated_job(last: Job, submission: Submission, content_sha256: str | None, corrects: Corrects) -> Job | None:
    """The job of the submission that this one repeats, or None if it is a correction. Raises `RequestConflict`."""
    # The fingerprint does not tell `provider` from a default, which may have been `auto`.
    needs_other_encoding = _needs_other_encoding(last, submission)
    is_read_alike = submission.routing in (None, last.routing) and not needs_other_encoding
    if is_read_alike and _is_same_request(last, submission, content_sha256):
        return last
    obstacle = "Use another document_id." if corrects is Corrects.NEVER else why_not_correctable(last, submission)
    if obstacle is None and corrects is Corrects.ALWAYS:
        return None
    replaced = find_replaced_job(last.document_id, submission, content_sha256)
    if replaced is not None or obstacle is None:
        return replaced
    only_changes_encoding = needs_other_encoding and has_local_only_tag(last.tags)
    if has_local_only_tag(submission.tags) and not only_changes_encoding:
        if _is_same_document(last, submission, content_sha256):
            return last
        obstacle = f"{obstacle} The tag {LOCAL_ONLY_TAG} was not added: that takes the same file, tier and options."
    raise RequestConflict(
        f"Document {submission.document_id} was already submitted with different content, options or metadata. "
        f"{obstacle}"
    )


def _needs_other_encoding(last: Job, submission: Submission) -> bool:
    """Whether a repeat's `encoding` could change its document's result. It never sets aside what the provider has."""
    if submission.encoding in (None, last.document.encoding):
        return False
    may_be_sent = last.state not in FINAL | UNSENT
    return not may_be_sent and not last.paid_pages


def _is_same_request(last: Job, submission: Submission, content_sha256: str | None) -> bool:
    """Whether a submission repeats its document's. How either of them chose local mode does not matter."""
    is_local_again = submission.mode is Mode.LOCAL and last.mode is Mode.LOCAL
    is_for_provider_again = (
        submission.mode is None and last.mode is not Mode.LOCAL
    )  # The first job may have been local.
    variants = [submission]
    if is_local_again or is_for_provider_again or submission.keep_local or submission.upload_local:
        variants += [submission.model_copy(update={"mode": mode}) for mode in (None, Mode.LOCAL)]
    return any(variant.repeats(last.document.request_sha256, content_sha256) for variant in variants)


def _is_same_document(last: Job, submission: Submission, content_sha256: str | None) -> bool:
    """True if a submission has the owner, file, tier and options of its document. Labels may differ."""
    document = last.document
    is_same_owner = document.tenant == submission.tenant and document.user_id == submission.user_uuid
    is_same_file = document.source == submission.source and content_sha256 in (None, document.raw_sha256)
    return is_same_owner and is_same_file and last.tier == submission.tier and last.options == submission.options


def _correct(
    last: Job,
    document_columns: Mapping[str, Any],
    job_columns: Mapping[str, Any],
    *,
    initiator: str,
    now: datetime,
    due_at: datetime,
) -> Job:
    columns = {**job_columns, "redoes": last.job_id, "created_at": time_after(last, now)}
    if has_local_only_tag(last.tags):
        columns["tags"] = with_local_only_tag(columns["tags"])
    record_replaced_choice(last, now)
    job = create_job(
        last.document, columns, initiator=initiator, why=f"correction of job {last.job_id}", now=now, due_at=due_at
    )
    replace_submission(job.document, document_columns, job_id=job.job_id)
    return job


def time_after(last: Job, now: datetime) -> datetime:
    """The `created_at` of a document's next job. That identifies the latest job, and the clock may go backwards."""
    return max(now, last.created_at + timedelta(microseconds=1))


_BY_ID: Final[Prepared[Job]] = Prepared(
    lambda job_id: Job.select(Job, Document).join(Document).where(Job.job_id == job_id), Job.job_id
)
_IN_STATE: Final = PreparedUpdate(
    Job, lambda job_id, state: (Job.job_id == job_id) & (Job.state == state), Job.job_id, Job.state
)


def find_job(job_id: UUID) -> Job | None:
    """The job with its document, or None."""
    with reading():
        return _BY_ID.first(job_id)


def get_job(job_id: UUID) -> Job:
    """The job with its document. Raises `NotFound`."""
    job = find_job(job_id)
    if job is None:
        raise NotFound(f"Job {job_id} not found.")
    return job


def states_of_document(document_id: UUID) -> list[JobState]:
    """The state of each of a document's jobs."""
    with reading():
        return [job.state for job in Job.select(Job.state).where(Job.document == document_id)]


def latest_job(document_id: UUID) -> Job | None:
    """The newest job of a document. None if the id is unknown or blocked."""
    with reading():
        return _LATEST.first(document_id)


def _latest(document_id: Any) -> Any:
    query = Job.select(Job, Document).join(Document).where(Job.document == document_id)
    return query.order_by(Job.created_at.desc(), Job.job_id.desc()).limit(1)


_LATEST: Final[Prepared[Job]] = Prepared(_latest, Document.document_id)


def first_job_id(document_id: UUID) -> UUID:
    """The id of a document's first job."""
    with reading():
        return Job.select(Job.job_id).where(Job.document == document_id).order_by(Job.created_at).limit(1).scalar()  # type: ignore[no-any-return]


def find_document(document_id: UUID) -> Document | None:
    """The document, even if it was deleted, or None."""
    with reading():
        found: Document | None = Document.get_or_none(Document.document_id == document_id)
    return found


def is_deleted(document_id: UUID) -> bool:
    """True if the document was deleted, or its id is blocked."""
    document = find_document(document_id)
    return document is not None and document.deleted_at is not None


def lock_document(document_id: UUID) -> Document:
    """Lock a document, so that no job is added to it until the transaction ends. Take this lock before any job's."""
    [document] = _LOCKED_DOCUMENT.rows(document_id)
    return document


def locking_query(document_id: Any) -> Any:
    """The query of `lock_document`."""
    query = Document.select().where(Document.document_id == document_id)
    # Not FOR UPDATE: a transaction that holds one of its jobs checks the foreign key, and would deadlock with this one.
    return query.for_update("FOR NO KEY UPDATE") if is_postgres() else query  # type: ignore[arg-type]


_LOCKED_DOCUMENT: Final[Prepared[Document]] = Prepared(locking_query, Document.document_id)


def message_columns(message: str | None, code: str | None = None) -> dict[str, str | None]:
    """The columns to set for a job's message. A code never outlives the message that it belongs to."""
    return {"message": message, "message_code": code}


def postpone(job: Job, due_at: datetime, *, message: str | None = None, counts: bool = True) -> None:
    """Make a job due at `due_at`, if it is still in the same state, and optionally say why it waits.

    `counts` is False if the job only waits. Otherwise `tries` is incremented, which lengthens the next backoff.
    """
    columns: dict[str, Any] = {"due_at": due_at}
    if message is not None:
        columns |= message_columns(message)
    if counts:
        columns["tries"] = job.tries + 1
    with writing():
        _IN_STATE.run(columns, job.job_id, job.state)


def postpone_with_tries(job: Job, due_at: datetime, tries: int) -> None:
    """Like `postpone`, but set `tries`, which may shorten the next backoff."""
    with writing():
        _IN_STATE.run({"due_at": due_at, "tries": tries}, job.job_id, job.state)


def history(job_id: UUID, after: int = 0) -> Sequence[History]:
    """A job's transitions after the entry with the id `after`, oldest first."""
    with reading():
        query = History.select().where(History.job_id == job_id, History.history_id > after)
        return list(query.order_by(History.history_id))


def count_crashes(job_id: UUID) -> int:
    """How many unexpected exceptions a job has had."""
    with reading():
        return int(History.select().where(History.job_id == job_id, History.initiator == CRASH).count())
