"""Job and file responses in the shapes of SDK 2.21.0 (`parsing_get_response`, `file_*_response`)."""

from datetime import UTC, datetime
from pathlib import PurePosixPath

from llamaparse.simulator.provider.files import StoredFile
from llamaparse.simulator.provider.job import Job
from llamaparse.simulator.results.items import Json


def job_view(job: Job) -> Json:
    """Render a job for the create, list, get and cancel responses. The get route adds `usage` on request."""
    return {
        "id": job.id,
        "project_id": job.project_id,
        "status": job.status.value,
        "created_at": format_timestamp(job.created_at),
        "updated_at": format_timestamp(job.updated_at),
        "error_message": job.error_message,
        "name": job.name,
        "tier": job.params.tier,
        "user_metadata": job.params.user_metadata,
    }


def file_view(file: StoredFile) -> Json:
    return {
        "id": file.id,
        "name": file.name,
        "project_id": file.project_id,
        "external_file_id": file.external_file_id,
        "file_type": PurePosixPath(file.name).suffix.lstrip(".").lower() or None,
        "last_modified_at": format_timestamp(file.created_at),
        "expires_at": None,
        "purpose": file.purpose,
    }


def format_timestamp(value: datetime) -> str:
    return value.astimezone(UTC).isoformat().replace("+00:00", "Z")
