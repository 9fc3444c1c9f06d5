"""The rows that the rules read. `models.tables` describes the columns, and its models match these protocols."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Protocol
from uuid import UUID

from domain.job.callers import Caller
from domain.job.states import AttemptState, JobState, Provenance
from domain.settings import Mode, Routing


class DocumentRow(Protocol):
    """A submitted document."""

    document_id: UUID
    filename: str
    raw_sha256: str | None
    raw_bytes: int | None
    deleted_at: datetime | None
    file_version: int | None


class JobRow(Protocol):
    """One request to parse a document."""

    job_id: UUID
    document_id: UUID
    tenant: str
    state: JobState
    tier: str
    options: Mapping[str, Any]
    reader_format: Mapping[str, Any] | None
    tags: Sequence[str]
    joined_by: Caller | None
    pages: int | None
    pages_guessed: bool
    page_count: Mapping[str, Any] | None
    estimate: int | None
    cost: int
    provenance: Provenance | None
    truncated: bool
    parsed_path: str | None
    parsed_sha256: str | None
    reason: str | None
    message: str | None
    tries: int
    due_at: datetime | None
    created_at: datetime
    updated_at: datetime
    finished_at: datetime | None
    queue_rank: int | None
    waits_for: str | None
    parsed_pages: int | None
    mode: Mode | None
    in_local_mode: bool | None
    is_kept_local: bool
    documents_only: bool
    work_key: str | None
    leader_job_id: UUID | None
    reused_from: UUID | None
    redoes: UUID | None
    erased_at: datetime | None
    archive_bytes: int | None
    failed_pages: Sequence[int] | None
    warnings: Sequence[str] | None
    split: bool
    done_pages: str | None
    inherited_pages: str | None
    fallback_pages: str | None
    paid_pages: int
    partial_bytes: int
    routing: Routing
    unrouted_reason: str | None
    routing_note: str | None
    local_pages: int
    local_version: int
    offer: Mapping[str, Any] | None
    parsed_at: datetime | None
    retired_key: str | None
    version: int
    copied_pages: int
    copied_from: list[str] | None
    simulated: bool
    replaced_by: UUID | None

    @property
    def document(self) -> DocumentRow: ...


class AttemptRow(Protocol):
    """One attempt to parse a job's pages."""

    attempt_id: UUID
    number: int
    state: AttemptState
    provenance: Provenance
    estimate: int
    billed: int | None
    base_url: str | None
    project_id: str | None
    file_id: str | None
    provider_job_id: str | None
    provider_date: datetime | None
    submitted_at: datetime | None
    tries: int
    due_at: datetime | None
    created_at: datetime
    settled_at: datetime | None
    assumed: bool
    page_price: int | None
    page_limit: int | None
    key_id: str | None
    hinted_job_id: str | None
    fetch_failures: int
    download_failures: int
    borrowed: bool
    started_at: datetime | None
    ended_at: datetime | None
    deadline_at: datetime | None
    cancel_requested_at: datetime | None
    unreachable_since: datetime | None
    target_pages: str | None
    parsed_pages: int | None
