"""Lists jobs, newest first, with filters and keyset pagination."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final
from uuid import UUID

from peewee import SQL, Case, NodeList, fn

from domain.ids import CallerId, loose_uuid
from domain.job.id_prefix import id_range, parse_id_prefix
from domain.job.states import RUNNING, JobState, Provenance
from domain.money.budgets import BudgetKey
from domain.name_search import search_words
from domain.reach import EVERYTHING, Reach
from models.db.database import is_postgres, reading, without_plan_cache
from models.db.rows import fields_of
from models.jobs.budget_waits import is_waiting_for
from models.jobs.local_only import is_local_only
from models.jobs.sent_content import has_own_upload, is_content_sent
from models.jobs.visibility import within
from models.tables import Document, Job
from models.versions.files import is_version_of

NEWEST_JOBS: Final = 5_000
"""How many jobs a search by name on SQLite checks one by one."""
UNMISTAKABLE_DIGITS: Final = 8
"""A shorter search, such as 2024, starts some job's id by chance. It means an id only if no name has it."""


@dataclass(frozen=True)
class JobFilter:
    """Conditions on jobs. None matches any value.

    Args:
        document_id, user_id: a UUID matches the internal id, and text the id as given, in every selected tenant.
        version_of: the name of a file, whose versions to list.
        text: words that are all in the filename, the start of a job id, or a complete document or correlation id.
        since, until: inclusive bounds on the creation time.
        id_prefix: the first hex digits of the job id.
        latest: whether to leave out jobs that a retry or re-parse has replaced.
        may_be_local: keep only the untagged jobs that were parsed locally, were meant to be, or may retry such a job.
        waits_for: the budget that the jobs wait for.
        is_sent: whether any job in `senders` has begun an upload of the job's file.
        with_deleted_uploads: whether to list the jobs of deleted documents too, if they began an upload.
    """

    reach: Reach = EVERYTHING
    states: Sequence[JobState] | None = None
    document_id: CallerId | None = None
    user_id: CallerId | None = None
    text: str | None = None
    job_ids: Sequence[UUID] | None = None
    since: datetime | None = None
    until: datetime | None = None
    batch_id: UUID | None = None
    id_prefix: str | None = None
    latest: bool = False
    may_be_local: bool = False
    waits_for: BudgetKey | None = None
    is_sent: bool | None = None
    senders: Reach = EVERYTHING
    with_deleted_uploads: bool = False
    version_of: CallerId | None = None


@dataclass(frozen=True)
class JobCursor:
    """A position in the list. The next page holds older jobs."""

    created_at: datetime
    job_id: UUID


# Options can be large, and a page can hold a thousand jobs.
_LISTED_FIELDS: Final = tuple(field for field in fields_of(Job).values() if field is not Job.options)


def list_jobs(filters: JobFilter, limit: int, after: JobCursor | None = None) -> Sequence[Job]:
    """List up to `limit` jobs after the cursor, newest first, with their documents and only their `page_ranges`."""
    if filters.id_prefix is not None:
        # Looked up first, tenant included, so that the planner cannot walk a whole index by tenant or age.
        matches = [job.job_id for job in find_by_id_prefix(filters.id_prefix, filters.reach)]
        job_ids = matches if filters.job_ids is None else list(set(matches) & set(filters.job_ids))
        filters = replace(filters, reach=EVERYTHING, job_ids=job_ids)
    query = Job.select(*_LISTED_FIELDS, _page_selection(), Document).join(Document).where(*_conditions(filters))
    query = within(query, filters.reach)
    if after is not None:
        older = (Job.created_at < after.created_at) | (Job.job_id < after.job_id)
        query = query.where(Job.created_at <= after.created_at, older)
    # A generic query plan scans all jobs by age, which is slow for a rare name or tenant.
    with reading(), without_plan_cache():
        return list(query.order_by(Job.created_at.desc(), Job.job_id.desc()).limit(limit))


def list_running(reach: Reach, limit: int) -> list[tuple[UUID, str | None]]:
    """List the ids and messages of up to `limit` running jobs, newest first."""
    query = within(Job.select(Job.job_id, Job.message).where(Job.state.in_(list(RUNNING))), reach)
    with reading(), without_plan_cache():
        return list(query.order_by(Job.created_at.desc(), Job.job_id.desc()).limit(limit).tuples())


def _page_selection() -> Any:
    """A job's options without any but `page_ranges`, on which its coverage depends."""
    if is_postgres():
        selection = fn.jsonb_build_object(
            SQL("'page_ranges'"), fn.jsonb_extract_path(Job.options, SQL("'page_ranges'"))
        )
    else:
        selection = fn.json_object("page_ranges", fn.json_extract(Job.options, "$.page_ranges"))
    return selection.python_value(Job.options.python_value).alias("options")


def find_by_id_prefix(prefix: str, reach: Reach) -> Sequence[Job]:
    """Find the jobs whose id starts with these hex digits, deleted ones included, with a range scan of the primary key.

    Args:
        reach: applied afterwards, so that the tenant's much longer index is not used.
    """
    query = Job.select(
        Job.job_id, Job.tenant, Job.document, Document.document_id, Document.user_id, Document.deleted_at
    ).join(Document)
    with reading(), without_plan_cache():
        matches = query.where(Job.job_id.between(*id_range(prefix)))
        return [job for job in matches if reach.covers(job.tenant, job.document.user_id)]


def _is_latest() -> Any:
    later: Any = Job.alias()
    return ~fn.EXISTS(
        later.select(later.job_id).where(later.document == Job.document, later.created_at > Job.created_at)
    )


def _conditions(filters: JobFilter) -> list[Any]:
    exists = Document.deleted_at.is_null()
    conditions: list[Any] = [exists | has_own_upload() if filters.with_deleted_uploads else exists]
    if filters.states is not None:
        conditions.append(Job.state.in_(list(filters.states)))
    conditions += _has_callers_ids(filters)
    if filters.text is not None:
        conditions.append(_matches_text(filters.text, filters.reach))
    if filters.job_ids is not None:
        conditions.append(Job.job_id.in_(list(filters.job_ids)))
    if filters.batch_id is not None:
        conditions.append(Job.batch_id == filters.batch_id)
    if filters.waits_for is not None:
        conditions.append(is_waiting_for(filters.waits_for))
    if filters.is_sent is not None:
        is_sent = is_content_sent(filters.senders)
        conditions.append(is_sent if filters.is_sent else ~is_sent)
    if filters.may_be_local:
        has_mock_pages = (Job.provenance == Provenance.STAND_IN) | Job.fallback_pages.is_null(False)
        is_ended_retry = Job.redoes.is_null(False) & (Job.state != JobState.COMPLETED)
        conditions += [has_mock_pages | Job.is_kept_local | is_ended_retry, ~is_local_only()]
    conditions += _within_period(filters.since, filters.until)
    return [*conditions, _is_latest()] if filters.latest else conditions


def _has_callers_ids(filters: JobFilter) -> list[Any]:
    conditions = []
    if filters.document_id is not None:
        conditions.append(_is_of_document(filters.document_id))
    if filters.version_of is not None:
        conditions.append(is_version_of(filters.version_of))
    if filters.user_id is not None:
        conditions.append(_has_id(filters.user_id, Document.user_id, Document.external_user_id))
    return conditions


def _within_period(since: datetime | None, until: datetime | None) -> list[Any]:
    conditions = []
    if since is not None:
        conditions.append(Job.created_at >= since)
    if until is not None:
        conditions.append(Job.created_at <= until)
    return conditions


def _is_of_document(given: CallerId) -> Any:
    if isinstance(given, UUID):
        return Job.document.in_(_documents_named(given))
    return _has_id(given, Document.document_id, Document.external_id)


def _has_id(given: CallerId, internal: Any, external: Any) -> Any:
    if isinstance(given, UUID):
        return internal == given
    uuid = loose_uuid(given)
    return external == given if uuid is None else (external == given) | (internal == uuid)


def _documents_named(given: UUID) -> list[UUID]:
    """The internal ids that a caller's UUID may stand for: itself, and those derived from it for private tokens."""
    with reading():
        derived = Document.select(Document.document_id).where(Document.external_id == str(given))
        return [given, *(document.document_id for document in derived)]


def _matches_text(text: str, reach: Reach) -> Any:
    try:
        id_value = UUID(text)
    except ValueError:
        return _has_name_or_id_prefix(text, reach)
    job: Any = Job.alias()
    has_id = (job.job_id == id_value) | job.document.in_(_documents_named(id_value)) | (job.correlation_id == id_value)
    return _has_name_or(job, has_id, text)


def _has_name_or_id_prefix(text: str, reach: Reach) -> Any:
    try:
        prefix = parse_id_prefix(text)
    except ValueError:
        return _has_name(text)
    job_ids = [job.job_id for job in find_by_id_prefix(prefix, reach)]
    if not job_ids:
        return _has_name(text)
    if len(prefix) < UNMISTAKABLE_DIGITS:
        return _has_name(text) if _is_any_named(text, reach) else Job.job_id.in_(job_ids)
    job: Any = Job.alias()
    return _has_name_or(job, job.job_id.in_(job_ids), text)


def _is_any_named(text: str, reach: Reach) -> bool:
    query = Document.select().where(_is_named(Document, text), Document.deleted_at.is_null())
    has_job = fn.EXISTS(within(Job.select(Job.job_id).where(Job.document == Document.document_id), reach))
    with reading(), without_plan_cache():
        return bool(query.where(has_job).exists())


def _has_name_or(job: Any, has_id: Any, text: str) -> Any:
    """Match the name, or the condition `has_id` on the alias `job`."""
    # Files are often named after a hash or an id. In one condition with the name, the ids could use no index.
    named: Any = Document.alias()
    has_name = job.document.in_(named.select(named.document_id).where(_is_named(named, text)))
    jobs = job.select(job.job_id)
    return Job.job_id.in_(jobs.where(has_id).union_all(jobs.where(has_name)))


def _is_named(document: Any, text: str) -> Any:
    # SQLite's LIKE folds ASCII by itself. PostgreSQL's expression is that of the index `document_filename`.
    ascii_name = fn.lower(NodeList((document.filename, SQL('COLLATE "C"')))) if is_postgres() else document.filename
    name = fn.coalesce(document.folded_filename, ascii_name)
    # A flat list, because a hundred nested conditions exceed the depth of SQLite's parser.
    has_every_word = NodeList([name.contains(word) for word in search_words(text)], glue=" AND ", parens=True)
    return has_every_word | (document.external_id == text)


def _has_name(text: str) -> Any:
    if is_postgres():
        return _is_named(Document, text)
    # SQLite has no index for this. Looking up each job's document finds a common name at once, but a rare one is found
    # much faster by reading all documents in order. SQLite does that only when it first gets past the newest jobs.
    named: Any = Document.alias()
    matches = named.select(named.document_id).where(_is_named(named, text))
    newest: Any = Job.alias()
    cutoff = newest.select(newest.created_at).order_by(newest.created_at.desc()).limit(1).offset(NEWEST_JOBS)
    looked_up = fn.EXISTS(matches.where(named.document_id == Job.document))
    return Case(None, [(Job.created_at <= cutoff, Job.document.in_(matches))], looked_up)
