"""The columns that an event may write. `models.tables` describes them."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, TypedDict
from uuid import UUID

from domain.job.callers import Caller
from domain.job.states import AttemptState, JobState, Provenance
from domain.settings import Mode


class DocumentColumns(TypedDict, total=False):
    """A document's columns that describe its stored file."""

    raw_sha256: str
    raw_bytes: int
    charset: str


class JobColumns(TypedDict, total=False):
    """A job's columns that change after its submission."""

    state: JobState
    tags: Sequence[str]
    mode: Mode
    is_kept_local: bool
    inherits_choice: bool
    joined_by: Caller
    pages: int | None
    pages_guessed: bool
    page_count: Mapping[str, Any] | None
    estimate: int | None
    cost: int
    reason: str | None
    message: str | None
    message_code: str | None
    tries: int
    due_at: datetime | None
    updated_at: datetime
    finished_at: datetime | None
    queue_rank: int | None
    waits_for: str | None
    work_key: str | None
    retired_key: str | None
    shared_key: str | None
    has_old_work_key: bool
    leader_job_id: UUID | None
    reused_from: UUID | None
    version: int
    unrouted_reason: str | None
    routing_note: str | None

    # The stored result
    provenance: Provenance | None
    truncated: bool
    failed_pages: Sequence[int] | None
    parsed_path: str | None
    parsed_sha256: str | None
    parsed_pages: int | None
    paid_pages: int
    local_pages: int
    blank_pages: int
    local_version: int
    fallback_pages: str | None
    in_local_mode: bool
    archive_bytes: int | None
    warnings: Sequence[str] | None
    done_pages: str
    inherited_pages: str | None
    partial_bytes: int
    parts: Sequence[Mapping[str, Any]] | None
    offer: Mapping[str, Any] | None
    offer_key: str
    newest_parse_at: datetime | None
    parsed_at: datetime | None
    copied_pages: int
    copied_from: list[str] | None


class AttemptColumns(TypedDict, total=False):
    """An attempt's columns."""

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


class ResultColumns(TypedDict, total=False):
    """The columns of a completed job's result."""

    attempt: UUID | None
    provenance: Provenance
    markdown_path: str
    markdown_sha256: str
    markdown_bytes: int
    stored_bytes: int
    pages_path: str
    pages: int
    failed_pages: int
    truncated: bool
    created_at: datetime
