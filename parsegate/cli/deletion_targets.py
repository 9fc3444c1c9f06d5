"""Tells whether each argument of ``jobs delete`` is a job's id, which may be abbreviated, or a document's."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final
from uuid import UUID

import click

from domain.job.id_prefix import parse_id_prefix
from parsegate.cli.connection import call
from parsegate.cli.job_ids import find_jobs, single_job_id
from parsegate_client import Client, NotFound

SHOWN_DIGITS: Final = 8
"""Lists abbreviate a job's id to this. A document's id of that length hardly ever starts one by chance."""
VERSION_SUFFIX: Final = re.compile(r"@\d+$")
"""What a version's id has after the name of its file."""


@dataclass(frozen=True)
class Target:
    """An argument, and the job that it names. Without a job, it is a document's id.

    `is_listed` is False if no job or stored document has the id. It is then mistyped, deleted or expired.
    """

    given: str
    tenant: str | None
    job_id: str | None
    is_listed: bool

    def delete(self, client: Client) -> dict[str, Any]:
        """Delete the document, and return the server's answer."""
        if self.job_id is not None:
            return dict(call(client, "DELETE", f"/v1/documents/{self.job_id}"))
        try:
            return client.delete_document(self.given, tenant=self.tenant).raw
        except NotFound as error:
            if self.tenant is not None:
                raise
            raise click.ClickException(f"No job has this id. {error} For another tenant, add --tenant.") from error


def resolve_targets(client: Client, arguments: Sequence[str], tenant: str | None) -> list[Target]:
    """Return what to delete. Ids that are not listed come first, so that a mistyped one stops the others.

    Raises:
        click.ClickException: an argument could mean several documents.
    """
    targets = [_resolve(client, given, tenant) for given in arguments]
    return sorted(targets, key=lambda target: target.is_listed)


def _resolve(client: Client, given: str, tenant: str | None) -> Target:
    prefix = _as_job_prefix(given) if tenant is None else None
    jobs = {} if prefix is None else find_jobs(client, prefix)
    if prefix is None or not jobs:
        return Target(given, tenant, job_id=None, is_listed=_has_document(client, given, tenant))
    is_full_id = any(UUID(job_id).hex == prefix for job_id in jobs)
    if not is_full_id and (_may_be_unlisted_document(prefix, jobs) or _has_document(client, given, tenant)):
        raise click.ClickException(
            f"{given} is the start of a job's id, and may also be a document's id, so nothing was done. "
            f"For the job, give its full id: {' or '.join(jobs)}. For the document, add --tenant with its tenant, "
            "such as --tenant default."
        )
    return Target(given, tenant, job_id=single_job_id(prefix, jobs), is_listed=True)


def _as_job_prefix(given: str) -> str | None:
    try:
        return parse_id_prefix(given)
    except ValueError:
        return None


def _has_document(client: Client, given: str, tenant: str | None) -> bool:
    """Whether a stored document has this id, or is a version of a file with this name."""
    for field in ("document_id", "version_of"):
        if call(client, "GET", "/v1/documents", params={field: given, "tenant": tenant, "limit": 1})["items"]:
            return True
    return False


def _may_be_unlisted_document(prefix: str, jobs: Mapping[str, Mapping[str, Any] | None]) -> bool:
    """Whether the start of a job's id may be the id of a document that has expired or is still queued.

    That is a short one, or a number where documents have numbers of that length as ids.
    """
    if len(prefix) < SHOWN_DIGITS:
        return True
    document_ids = (VERSION_SUFFIX.sub("", job["document_id"]) for job in jobs.values() if job is not None)
    return prefix.isdecimal() and any(other.isdecimal() and len(other) == len(prefix) for other in document_ids)
