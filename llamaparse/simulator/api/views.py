"""What the provider says of a job or a file: the shapes of SDK 2.19.0 (`parsing_get_response`, `file_*_response`)."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import PurePosixPath

from llamaparse.simulator.provider.files import StoredFile
from llamaparse.simulator.provider.job import Job
from llamaparse.simulator.results.items import Json


def job_view(job: Job) -> Json:
    """A job as it is created, listed, got and cancelled; `usage` comes only where it is asked for."""
    return {
        "id": job.id,
        "project_id": job.project_id,
        "status": job.status.value,
        "created_at": instant(job.created_at),
        "updated_at": instant(job.updated_at),
        "error_message": job.error_message,
        "name": job.name,
        "tier": job.order.tier,
        "user_metadata": job.order.user_metadata,
    }


def file_view(file: StoredFile) -> Json:
    return {
        "id": file.id,
        "name": file.name,
        "project_id": file.project_id,
        "external_file_id": file.external_file_id,
        "file_type": PurePosixPath(file.name).suffix.lstrip(".").lower() or None,
        "last_modified_at": instant(file.created_at),
        "expires_at": None,
        "purpose": file.purpose,
    }


def instant(moment: datetime) -> str:
    return moment.astimezone(UTC).isoformat().replace("+00:00", "Z")
