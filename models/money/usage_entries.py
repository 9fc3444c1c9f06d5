"""What a usage report sums, as SQL. Each page of a document is in one entry, under its own provenance.

- A settled attempt is an entry with its bill and the pages that the provider parsed.
- A job that has ended has an entry for each kind of page that needed no provider: local, fallback and copied.

A retry or redo takes its document's pages over. Once it has completed, the earlier job no longer counts those that
failed or needed no provider.

`models.money.stored_entries` keeps a copy of the entries. A migration must note all documents in `usage_change` when
these rules change, and add each column that they start to read to the triggers that fill it.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from peewee import SQL, Case, Cast, Value, fn

from domain.job.states import AttemptState, JobState, Provenance
from models.db.database import is_postgres
from models.service_tables import DirectBill
from models.tables import Attempt, Document, Job

NO_TOKEN: Final = "(no token)"
"""The key for jobs submitted as a message, or before migration 0018."""
_HAS_FREE_PAGES: Final = SQL("(local_pages > 0 OR copied_pages > 0 OR fallback_pages IS NOT NULL)")
"""Literally the condition of the index `job_with_free_pages`, or SQLite would not use it."""


@dataclass(frozen=True, kw_only=True)
class Entries:
    """One kind of entry, as expressions over a job, its document and, for `Attempt`, an attempt.

    Attributes:
        billed: in millicredits, like the savings.
        cached: saved by copying.
        routed: saved by routing. Negative where routing made Parsegate pay more than a direct caller.
        privacy_cost: paid more than a direct caller, because private tokens share no pages.
    """

    table: type[Attempt] | type[Job]
    conditions: Sequence[Any]
    time: Any
    provenance: Any
    pages: Any
    billed: Any = 0
    cached: Any = 0
    routed: Any = 0
    privacy_cost: Any = 0

    def select(self, *conditions: Any) -> Any:
        """A query for these entries, with columns that are named as in `UsageEntry`."""
        # An id that is not a UUID is unique only in its tenant. It cannot contain a newline.
        external_user = Document.tenant.concat("\n").concat(Document.external_user_id)
        columns = {
            "at": self.time,
            "document_id": Job.document,
            "job_id": Job.job_id,
            "user_id": Document.user_id,
            "tenant": Job.tenant,
            "tier": Job.tier,
            "provenance": self.provenance,
            "token": fn.coalesce(Job.token, NO_TOKEN),
            "user_key": fn.coalesce(external_user, Document.user_id.cast("TEXT")),
            "tags": Job.tags.cast("TEXT"),
            "pages": Cast(self.pages, "BIGINT"),
            "job_pages": Cast(job_pages(), "BIGINT"),
            "billed": Cast(self.billed, "BIGINT"),
            "cached": Cast(self.cached, "BIGINT"),
            "routed": Cast(self.routed, "BIGINT"),
            "privacy_cost": Cast(self.privacy_cost, "BIGINT"),
        }
        query = Job.select(*(column.alias(name) for name, column in columns.items())).join(Document)
        if self.table is Attempt:
            query = query.join_from(Job, Attempt)
        return query.where(*self.conditions, *conditions)


def select_entries(condition: Any) -> Any:
    """A query for the entries of every kind of the jobs that meet `condition`."""
    query, *others = (entries.select(condition) for entries in all_entries())
    for other in others:
        query = query.union_all(other)
    return query


def span_of_entries(since: datetime | None, until: datetime | None) -> tuple[datetime, datetime] | None:
    """Two times between which all entries of a period lie, or None if it has none. This reads only indexes."""
    times = []
    for table, time, condition in (
        (Attempt, Attempt.settled_at, Attempt.settled_at.is_null(False)),
        (Job, Job.finished_at, _HAS_FREE_PAGES & Job.finished_at.is_null(False)),
    ):
        query: Any = table.select(time).where(condition)
        if since is not None:
            query = query.where(time >= since)
        if until is not None:
            query = query.where(time < until)
        for order in (time.asc(), time.desc()):
            times += query.order_by(order).limit(1).scalars()
    return (min(times), max(times)) if times else None


def all_entries() -> list[Entries]:
    """Every kind of entry."""
    fallback_pages = Job.parsed_pages - Job.paid_pages - Job.local_pages
    reuse_saved, routing_saved = job_savings()
    return [
        _attempt_entries(),
        _job_entries(Provenance.ROUTED, Job.local_pages > 0, Job.local_pages, routed=routing_saved),
        _job_entries(Provenance.STAND_IN, Job.fallback_pages.is_null(False), fallback_pages),
        _job_entries(Provenance.CACHED, Job.copied_pages > 0, _copied_pages(), cached=reuse_saved),
    ]


def job_savings() -> tuple[Any, Any]:
    """What reuse and routing saved for a job. Earlier releases stored that on the job, and have no direct bill."""

    def saved(on_job: Any, on_bill: Any) -> Any:
        billed = DirectBill.select(fn.coalesce(fn.sum(on_bill), 0)).where(DirectBill.job_id == Job.job_id)
        return Case(None, [(Job.state == JobState.COMPLETED, on_job + billed)], 0)

    return saved(Job.reuse_saved, DirectBill.reuse_saved), saved(Job.routing_saved, DirectBill.routing_saved)


def job_pages() -> Any:
    """The pages of a job's result. One that came in one piece has as many as were counted."""
    counted = Case(None, [(Job.state == JobState.COMPLETED, fn.coalesce(Job.pages, 0))], 0)
    return fn.coalesce(Job.parsed_pages, counted)


def _job_entries(provenance: Provenance, has_some: Any, pages: Any, cached: Any = 0, routed: Any = 0) -> Entries:
    is_current = (Job.state == JobState.COMPLETED) & ~_is_superseded(Job)
    # An earlier release copied a whole result by an attempt, which counts all of its pages.
    is_released_copy = Job.reused_from.is_null(False) & (Job.copied_pages == 0)
    counted = Case(None, [(is_current & ~is_released_copy, fn.coalesce(pages, job_pages()))], 0)
    return Entries(
        table=Job,
        conditions=[has_some, Job.finished_at.is_null(False), counted + cached + routed > 0],
        time=Job.finished_at,
        provenance=Value(provenance.value).cast("TEXT"),
        pages=counted,
        cached=cached,
        routed=routed,
    )


def _copied_pages() -> Any:
    """The SQL for the pages that a job copied from other documents.

    A retry's `copied_pages` also has those that its document paid for on another tier, so it counts what is left.
    """
    attempt: Any = Attempt.alias()
    job: Any = Job.alias()
    paid = (
        attempt.select(fn.coalesce(fn.sum(_delivered_pages(attempt, job)), 0))
        .join(job, on=attempt.job == job.job_id)
        .where(_is_same_submission(job, Job), attempt.provenance != Provenance.STAND_IN)
    )
    return Case(
        None,
        [(Job.parsed_pages.is_null(), job_pages()), (Job.redoes.is_null(), Job.copied_pages)],
        Job.paid_pages - paid,
    )


def _attempt_entries() -> Entries:
    # In earlier releases, a free attempt completed a job that had all of its pages.
    only_ends = (Attempt.provenance == Provenance.STAND_IN) & (fn.coalesce(Attempt.parsed_pages, 1) == 0)
    # A hit in the provider's cache is a real attempt that cost nothing.
    is_free = (Attempt.provenance == Provenance.REAL) & (Attempt.billed == 0)
    is_part_of_mixed = (Job.provenance == Provenance.MIXED) & (Attempt.parsed_pages > 0)
    was_cached = is_free & ((Job.provenance == Provenance.CACHED) | is_part_of_mixed)
    return Entries(
        table=Attempt,
        conditions=[Attempt.settled_at.is_null(False), ~only_ends],
        time=Attempt.settled_at,
        provenance=Case(None, [(was_cached, Provenance.CACHED.value)], Attempt.provenance),
        pages=_attempt_pages(),
        billed=Attempt.billed,
        routed=0 - Attempt.routing_cost,
        privacy_cost=Attempt.privacy_cost,
    )


def _attempt_pages() -> Any:
    is_local = Attempt.provenance == Provenance.STAND_IN
    # Release 0.1 recorded pages only on the job.
    is_from_first_release = (Job.paid_pages == 0) & (Job.local_pages == 0) & Job.fallback_pages.is_null()
    has_whole_result = (Attempt.state == AttemptState.COMPLETED) & (is_from_first_release | Job.parsed_pages.is_null())
    return Case(
        None,
        [
            (is_local & (Job.fallback_pages.is_null(False) | _is_superseded(Job)), 0),
            (has_whole_result, job_pages()),
        ],
        _delivered_pages(Attempt, Job),
    )


def _delivered_pages(attempt: Any, job: Any) -> Any:
    """An attempt's pages. A job's last attempt gives back the failed pages that a retry has parsed again."""
    later: Any = Attempt.alias()
    has_later_pages = fn.EXISTS(
        later.select(later.number).where(
            later.job == attempt.job,
            later.number > attempt.number,
            later.parsed_pages.is_null(False),
            later.provenance != Provenance.STAND_IN,
        )
    )
    length = fn.json_array_length(job.failed_pages.cast("json") if is_postgres() else job.failed_pages)
    failed = fn.coalesce(length, 0)
    return Case(
        None,
        [
            (attempt.parsed_pages.is_null(), 0),
            ((failed > 0) & _is_superseded(job) & ~has_later_pages, attempt.parsed_pages - failed),
        ],
        attempt.parsed_pages,
    )


def _is_superseded(job: Any) -> Any:
    """Whether a retry or redo of the job's submission has completed since."""
    later: Any = Job.alias()
    return fn.EXISTS(
        later.select(later.job_id).where(
            _is_same_submission(later, job),
            later.created_at > job.created_at,
            later.redoes.is_null(False),
            # Not the bare column: SQLite would search its index, and so read all later jobs for each job.
            later.state.concat("") == JobState.COMPLETED,
        )
    )


def _is_same_submission(job: Any, other: Any) -> Any:
    are_current = job.replaced_by.is_null() & other.replaced_by.is_null()
    return (job.document == other.document) & (are_current | (job.replaced_by == other.replaced_by))
