"""The objects that the client returns. Each keeps its JSON in `raw`, including fields added by a newer server."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from datetime import datetime
from typing import Any, Final, Literal, TypeVar

FINAL_STATES: Final = frozenset({"completed", "failed", "rejected", "cancelled"})
_RecordT = TypeVar("_RecordT", bound="Record")


@dataclass(frozen=True, kw_only=True)
class Record:
    raw: dict[str, Any] = field(default_factory=dict, repr=False, compare=False)

    @classmethod
    def from_json(cls: type[_RecordT], raw: Mapping[str, Any], **decoded: Any) -> _RecordT:
        """Build a record. Absent and null fields take their defaults, and `decoded` overrides fields."""
        values = {
            # Python 3.10 does not read the suffix Z.
            known.name: datetime.fromisoformat(value.replace("Z", "+00:00")) if known.type == _TIME else value
            for known in fields(cls)
            if (value := raw.get(known.name)) is not None
        }
        return cls(**{**values, **decoded, "raw": dict(raw)})


_TIME: Final = "datetime | None"


@dataclass(frozen=True, kw_only=True)
class Job(Record):
    """A job at the time it was fetched. `reason` and `message` say why it waits or has no result.

    `waits_for` is what a deferred job lacks: `budget`, `credits` or `duplicate`.
    `needs_higher_limit` is True if it exceeds a budget's whole limit, so that no reset helps.
    `is_fallback` is True if the local parser stood in for pages that were meant for the provider.
    `is_encoded_text` is True if the file is parsed locally because the provider does not read it, as with mail.
    `is_non_document` is True if `documents_only` keeps it local.
    `has_long_sheet` is True if it is parsed locally because the provider would cut one of its sheets.
    `is_kept_local` is True if local mode was chosen for the job, so that its retries stay local too.
    """

    job_id: str
    document_id: str
    state: str
    filename: str | None = None
    reason: str | None = None
    message: str | None = field(default=None, repr=False)
    waits_for: str | None = field(default=None, repr=False)
    user_id: str | None = field(default=None, repr=False)
    tenant: str | None = field(default=None, repr=False)
    tier: str | None = field(default=None, repr=False)
    tags: list[str] = field(default_factory=list, repr=False)
    metadata: dict[str, str] = field(default_factory=dict, repr=False)
    priority: int = field(default=0, repr=False)
    pages: int | None = field(default=None, repr=False)
    parsed_pages: int | None = field(default=None, repr=False)
    split: bool = field(default=False, repr=False)
    remaining_pages: str | None = field(default=None, repr=False)
    fallback_pages: str | None = field(default=None, repr=False)
    routing: str = field(default="provider", repr=False)
    routing_note: str | None = field(default=None, repr=False)
    local_pages: int = field(default=0, repr=False)
    saved_credits: float = field(default=0, repr=False)
    estimate_credits: float | None = field(default=None, repr=False)
    credits: float = field(default=0, repr=False)
    usd: float = field(default=0, repr=False)
    provenance: str | None = field(default=None, repr=False)
    is_fallback: bool | None = field(default=None, repr=False)
    is_encoded_text: bool | None = field(default=None, repr=False)
    is_non_document: bool = field(default=False, repr=False)
    has_long_sheet: bool = field(default=False, repr=False)
    is_kept_local: bool = field(default=False, repr=False)
    simulated: bool = field(default=False, repr=False)
    truncated: bool = field(default=False, repr=False)
    failed_pages: list[int] = field(default_factory=list, repr=False)
    warnings: list[str] = field(default_factory=list, repr=False)
    reused_from: str | None = field(default=None, repr=False)
    copied_from: list[str] = field(default_factory=list, repr=False)
    redoes: str | None = field(default=None, repr=False)
    batch_id: str | None = field(default=None, repr=False)
    queue_position: int | None = field(default=None, repr=False)
    expected_start_at: datetime | None = field(default=None, repr=False)
    needs_higher_limit: bool = field(default=False, repr=False)
    created_at: datetime | None = field(default=None, repr=False)
    updated_at: datetime | None = field(default=None, repr=False)
    finished_at: datetime | None = field(default=None, repr=False)
    parsed_at: datetime | None = field(default=None, repr=False)
    due_at: datetime | None = field(default=None, repr=False)
    kept_until: datetime | None = field(default=None, repr=False)
    correlation_id: str = field(default="", repr=False)
    requested_by: str | None = field(default=None, repr=False)
    joined_by: str | None = field(default=None, repr=False)
    claims: list[str] | None = field(default=None, repr=False)
    mode: str | None = field(default=None, repr=False)
    documents_only: bool = field(default=False, repr=False)
    raw_sha256: str | None = field(default=None, repr=False)
    raw_bytes: int | None = field(default=None, repr=False)
    uploaded: bool = field(default=False, repr=False)
    pages_guessed: bool = field(default=False, repr=False)
    settled: bool = field(default=True, repr=False)
    local_version: int | None = field(default=None, repr=False)
    is_outdated: bool = field(default=False, repr=False)

    @property
    def finished(self) -> bool:
        """Whether the job has ended, with or without a result."""
        return self.state in FINAL_STATES or self.finished_at is not None


@dataclass(frozen=True, kw_only=True)
class Deletion(Record):
    """The answer to a deletion. If the `outcome` is `blocked`, no document had the id, so there is no job.

    For a deleted document, `finished_at` is None until the provider's copy is gone too, and `waits_for` says why.
    """

    outcome: Literal["deleted", "blocked"]
    document_id: str
    job_id: str | None = None
    finished_at: datetime | None = field(default=None, repr=False)
    waits_for: str | None = field(default=None, repr=False)


@dataclass(frozen=True, kw_only=True)
class Page(Record):
    """A page of a result. A failed page keeps its position. `items` is None unless it was included.

    `warnings` says why the page may be wrong, or that a large picture on it was not read. It is empty if the local
    parser verified the page's text without a doubt, and None if nothing is known, as for the provider's pages.
    """

    page_number: int
    success: bool = True
    error: str | None = None
    warnings: list[str] | None = field(default=None, repr=False)
    provenance: str | None = field(default=None, repr=False)
    reason: str | None = field(default=None, repr=False)
    markdown: str = field(default="", repr=False)
    text: str = field(default="", repr=False)
    header: str | None = field(default=None, repr=False)
    footer: str | None = field(default=None, repr=False)
    items: list[dict[str, Any]] | None = field(default=None, repr=False)


@dataclass(frozen=True, kw_only=True)
class Artifact(Record):
    """A file of a result, such as an image. `error` is set if the server could not get it from the provider."""

    name: str
    kind: str
    content_type: str
    size_bytes: int | None = None
    sha256: str | None = field(default=None, repr=False)
    attributes: dict[str, Any] = field(default_factory=dict, repr=False)
    error: str | None = None


@dataclass(frozen=True, kw_only=True)
class Result(Record):
    """A parsed document. `warnings` is empty unless something is missing from it.

    `parts` has the JSON of the included `items`, `metadata` and `forms`. `artifacts` is None unless it was included.
    """

    job: Job
    provenance: str
    truncated: bool = False
    failed_pages: list[int] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    markdown: str = field(repr=False)
    text: str = field(repr=False)
    pages: list[Page] = field(repr=False)
    parts: dict[str, dict[str, Any]] = field(default_factory=dict, repr=False)
    artifacts: list[Artifact] | None = field(default=None, repr=False)


@dataclass(frozen=True, kw_only=True)
class _Priced(Record):
    """What a quote and its files have in common.

    `pages` includes the `local_pages` and the `reused_pages`, which are free. Unless `is_upper_bound` is true, the cost
    can exceed the quote.
    """

    pages: int
    is_upper_bound: bool = False
    local_pages: int = field(default=0, repr=False)
    reused_pages: int = field(default=0, repr=False)
    saved_credits: float = field(default=0, repr=False)
    saved_usd: float = field(default=0, repr=False)

    @property
    def paid_pages(self) -> int:
        """The most pages that would be paid for."""
        return self.pages - self.local_pages - self.reused_pages


@dataclass(frozen=True, kw_only=True)
class FileQuote(_Priced):
    """A document's price. `price_note` says why it can cost more, and `error` why it cannot be priced."""

    filename: str
    pages_guessed: bool
    credits: float
    usd: float
    fits: bool
    reason: str | None = None
    routing_note: str | None = field(default=None, repr=False)
    waits_for: str | None = field(default=None, repr=False)
    price_note: str | None = field(default=None, repr=False)
    error: str | None = None


@dataclass(frozen=True, kw_only=True)
class Quote(_Priced):
    """The price of some documents, and whether they fit the budgets now.

    If they do not fit, `starts_at` is when they will, or None if they never will. `usd` assumes `usd_per_credit`,
    which comes from `rate_source` (a plan, or `setting`) and is dated `rate_date`.
    """

    tier: str
    credits: float
    usd: float
    fits: bool
    starts_at: datetime | None = None
    usd_per_credit: float | None = field(default=None, repr=False)
    rate_source: str | None = field(default=None, repr=False)
    rate_date: str | None = field(default=None, repr=False)
    files: list[FileQuote] = field(repr=False)


@dataclass(frozen=True, kw_only=True)
class Budget(Record):
    """A budget in its current day or month. `free_usd` and `free_credits` are None if it is unlimited."""

    budget: str
    name: str
    limit_usd: float | Literal["unlimited"]
    spent_usd: float
    reserved_usd: float
    free_usd: float | None = None
    limit_credits: float | Literal["unlimited"] = field(repr=False)
    spent_credits: float = field(repr=False)
    reserved_credits: float = field(repr=False)
    free_credits: float | None = field(default=None, repr=False)
    waiting_jobs: int = field(default=0, repr=False)
    jobs_over_limit: int = field(default=0, repr=False)


@dataclass(frozen=True, kw_only=True)
class UsageRow(Record):
    """The settled usage of one group, such as a day or a tenant. With several groupings, `keys` has each value."""

    key: str
    documents: int
    pages: int
    credits: float
    usd: float
    keys: dict[str, str] = field(default_factory=dict, repr=False)


@dataclass(frozen=True, kw_only=True)
class Usage(Record):
    """Settled usage, in total and per group."""

    by: str
    documents: int
    pages: int
    credits: float
    usd: float
    rows: list[UsageRow] = field(repr=False)
    rows_left_off: int = 0
    saved_credits: float = field(default=0, repr=False)
    saved_usd: float = field(default=0, repr=False)
    routing_saved_credits: float = field(default=0, repr=False)
    privacy_cost_credits: float = field(default=0, repr=False)


@dataclass(frozen=True, kw_only=True)
class Event(Record):
    """A verified callback, such as `document.parsed`. A repeated delivery has the same `id`."""

    id: str
    type: str
    time: datetime | None = None
    data: dict[str, Any] = field(default_factory=dict, repr=False)
