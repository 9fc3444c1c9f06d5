"""Sanitize the provider's job metadata before it is shown to the caller.

It contains Parsegate's webhook and ids. After a cache hit, here or at the provider, it describes another caller's job.
"""

import re
from typing import Any, Final

from domain.job.states import Provenance
from models.storage.result_archive import ResultArchive
from models.tables import Job

_PRIVATE: Final = re.compile(
    r"webhook|secret|parsegate|usermetadata|apikey|proxy"
    r"|^(external|source|input)?fileid$|^(project|organization|user)id$|^(source|input|file)(url|path|s3path)$"
)
_FILE_NAME: Final = re.compile(r"(original|input|source)?(file|document|job|display)name")
_JOB_ID: Final = re.compile(r"(parse|original|source|cached)?jobid")


def job_metadata(job: Job, archive: ResultArchive | None, page_count: int) -> dict[str, Any]:
    """Build the `job_metadata` expansion from the provider's entries, with Parsegate's own as defaults."""
    stored = None if archive is None else archive.load_part("job_metadata")
    provided: dict[str, Any] = sanitize_metadata(stored, job) if isinstance(stored, dict) else {}
    provided.pop("job_pages", None)  # It counts only the pages of the last request.
    return {
        "job_pages": page_count,
        "tier": job.tier,
        "version": job.options.get("version", "latest"),
        **provided,
        "job_is_cache_hit": job.provenance == Provenance.CACHED or provided.get("job_is_cache_hit") is True,
        "parsegate_provenance": job.provenance,
    }


def sanitize_metadata(value: Any, job: Job, *, is_nested: bool = False) -> Any:
    """Return `job_metadata` or `raw_parameters` with this job's name and id, and without private entries."""
    if isinstance(value, list):
        return [sanitize_metadata(child, job, is_nested=True) for child in value]
    if not isinstance(value, dict):
        return value
    sanitized: dict[str, Any] = {}
    for key, child in value.items():
        normalized = _normalize_key(key)
        if _FILE_NAME.fullmatch(normalized) or (normalized == "name" and not is_nested):
            sanitized[key] = child and job.document.filename
        elif _JOB_ID.fullmatch(normalized) or (normalized == "id" and not is_nested):
            sanitized[key] = child and str(job.job_id)
        elif not _PRIVATE.search(normalized):
            sanitized[key] = sanitize_metadata(child, job, is_nested=True)
    return sanitized


def identifies_job(key: str) -> bool:
    """Return whether a top-level field identifies the provider's job or is private."""
    normalized = _normalize_key(key)
    return normalized in {"name", "id"} or any(
        (_PRIVATE.search(normalized), _FILE_NAME.fullmatch(normalized), _JOB_ID.fullmatch(normalized))
    )


def _normalize_key(key: str) -> str:
    """The provider mixes snake_case, camelCase and kebab-case."""
    return re.sub(r"[^a-z0-9]", "", key.lower())
