"""Serialize jobs and files in LlamaCloud's format."""

from collections.abc import Mapping, Sequence
from pathlib import PurePosixPath
from typing import Final, Literal, Self
from uuid import NAMESPACE_URL, UUID, uuid5

from domain.errors import is_unlisted_failure
from domain.job.coverage import shows_result
from domain.job.states import JobState
from domain.money.amounts import to_credits
from domain.result.completeness import Completeness
from gateway.http.responses import (
    FailedPages,
    Id,
    Omittable,
    ResponseModel,
    Time,
    Truncated,
    Warnings,
)
from models.tables import Job, UploadFile

Status = Literal["PENDING", "RUNNING", "COMPLETED", "FAILED", "CANCELLED"]

STATUS: Final[Mapping[JobState, Status]] = {
    JobState.RECEIVED: "PENDING",
    JobState.DEFERRED: "PENDING",
    JobState.RESERVED: "PENDING",
    JobState.SUBMITTING: "PENDING",
    JobState.IN_DOUBT: "PENDING",
    JobState.PARSING: "RUNNING",
    JobState.INGESTING: "RUNNING",
    JobState.COMPLETED: "COMPLETED",
    JobState.FAILED: "FAILED",
    JobState.REJECTED: "FAILED",
    JobState.CANCELLED: "CANCELLED",
}
STATES: Final[Mapping[str, Sequence[JobState]]] = {
    status: [state for state, mapped in STATUS.items() if mapped == status] for status in STATUS.values()
}
SOURCE_FAILED: Final = "SOURCE_URL_UNREACHABLE"
MAX_METADATA_ENTRIES: Final = 16
MAX_METADATA_VALUE: Final = 512


class FileResponse(ResponseModel):
    """An uploaded file."""

    id: Id
    name: str
    project_id: Id
    external_file_id: str | None
    file_type: str | None
    last_modified_at: Time
    expires_at: Time | None
    purpose: str

    @classmethod
    def from_file(cls, file: UploadFile) -> Self:
        return cls(
            id=file.file_id,
            name=file.name,
            project_id=tenant_project_id(file.tenant),
            external_file_id=file.external_file_id,
            file_type=PurePosixPath(file.name).suffix.lstrip(".").lower() or None,
            last_modified_at=file.created_at,
            expires_at=file.expires_at,
            purpose=file.purpose,
        )


class CreditsResponse(ResponseModel):
    """A job's cost, or null until it is known."""

    credits: float | None


class ParseJobResponse(ResponseModel):
    """A parse job. `usage` appears on request. Incomplete results add `truncated`, `failed_pages` and `warnings`."""

    id: Id
    project_id: Id
    status: Status
    created_at: Time
    updated_at: Time
    error_code: str | None
    error_message: str | None
    name: str
    tier: str
    user_metadata: dict[str, str] | None
    usage: Omittable[CreditsResponse] = None
    truncated: Omittable[Truncated] = None
    failed_pages: FailedPages = None
    warnings: Omittable[Warnings] = None

    @classmethod
    def from_job(cls, job: Job) -> Self:
        """Describe a job, without `usage`."""
        status = STATUS[job.state]
        return cls(
            id=job.job_id,
            project_id=tenant_project_id(job.tenant),
            status=status,
            created_at=job.created_at,
            updated_at=job.updated_at,
            error_code=_error_code(job) if status == "FAILED" else None,
            error_message=_error_message(job) if status == "FAILED" else None,
            name=job.document.filename,
            tier=job.tier,
            user_metadata=job.user_metadata,
        )


def tenant_project_id(tenant: str) -> UUID:
    """Return the stable project id that represents a tenant to the SDK."""
    return uuid5(NAMESPACE_URL, f"parsegate-tenant:{tenant}")


def _error_code(job: Job) -> str | None:
    """Return the provider's code or Parsegate's reason. None if the provider gave no code."""
    reason = job.reason or "INTERNAL_ERROR"
    if reason.startswith("source_"):
        return SOURCE_FAILED
    return None if reason == "UNKNOWN" else reason


def _error_message(job: Job) -> str:
    """Return the provider's own message or bare code. Parsegate's reasons are followed by their message."""
    reason = _error_code(job) or "UNKNOWN"
    if reason == SOURCE_FAILED:
        return reason
    if job.message and reason.isupper() and (is_unlisted_failure(reason) or reason in job.message):
        return job.message
    return reason if reason.isupper() or not job.message else f"{reason}: {job.message}"


def with_warnings(view: ParseJobResponse, completeness: Completeness) -> ParseJobResponse:
    """Add `truncated`, `failed_pages` and `warnings` if the result is incomplete."""
    return view.model_copy(update=completeness) if completeness["warnings"] else view


def with_parsegate_metadata(view: ParseJobResponse, job: Job) -> ParseJobResponse:
    """Add the job's warnings, provenance and routing note to `user_metadata`, as far as its limits allow.

    That field is visible in every SDK, including those that drop unknown fields.
    """
    metadata = dict(view.user_metadata or {})
    warning = " ".join(view.warnings or ())[:MAX_METADATA_VALUE]
    own = {
        "parsegate_warning": warning,
        "parsegate_provenance": job.provenance if shows_result(job) else None,
        "parsegate_routing": job.routing_note,
    }
    for key, value in own.items():
        if value and len(metadata) < MAX_METADATA_ENTRIES:
            metadata[key] = str(value)
    return view.model_copy(update={"user_metadata": metadata or view.user_metadata})


def settled_credits(job: Job, settled: bool) -> float | None:
    return float(to_credits(job.cost)) if settled else None


def parse_id(text: str) -> UUID | None:
    """Parse a job or file id. Return None if it is not a UUID."""
    try:
        return UUID(text) if len(text) == 36 else None
    except ValueError:
        return None
