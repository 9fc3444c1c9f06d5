"""Job ids on the command line, which may be abbreviated."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import click

from domain.job.id_prefix import MAX_CANDIDATES_SHOWN, describe_no_single_match, id_range, parse_id_prefix
from parsegate.cli.connection import call
from parsegate.cli.tables import printable
from parsegate_client import Client


class JobIdType(click.ParamType[str]):
    """The hex digits of a full or abbreviated job id."""

    name = "job_id"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        try:
            return parse_id_prefix(str(value))
        except ValueError as error:
            self.fail(f"{str(value)[:40]!r} {error}.", param, ctx)


JOB_ID: Final = JobIdType()


def resolve_job_ids(client: Client, prefixes: Sequence[str]) -> list[str]:
    """Return the full ids. Call this before acting on any of them, so that one unclear id changes nothing."""
    return [resolve_job_id(client, prefix) for prefix in prefixes]


def resolve_job_id(client: Client, prefix: str) -> str:
    """Return the full id of the only job that starts with `prefix`, among those that the token can see.

    Deleted jobs count too, so that an abbreviation never moves on to another job when its own is deleted.

    Raises:
        click.ClickException: no job matches, or several do.
    """
    lowest, highest = id_range(prefix)
    if lowest == highest:
        return str(lowest)
    return single_job_id(prefix, find_jobs(client, prefix))


def find_jobs(client: Client, prefix: str) -> dict[str, Mapping[str, Any] | None]:
    """Return the first jobs that start with `prefix`, by their ids. A deleted job is None."""
    page = call(client, "GET", "/v1/documents", params={"id_prefix": prefix, "limit": MAX_CANDIDATES_SHOWN + 1})
    return {job["job_id"]: job for job in page["items"]} | dict.fromkeys(page["deleted_job_ids"])


def single_job_id(prefix: str, jobs: Mapping[str, Mapping[str, Any] | None]) -> str:
    """Return the id of the only job that `find_jobs` found. Raises `click.ClickException` for none or several."""
    if len(jobs) == 1:
        return str(*jobs)
    candidates = [printable(f"{job_id}  {_summary(job)}") for job_id, job in jobs.items()]
    raise click.ClickException(describe_no_single_match(prefix, candidates))


def _summary(job: Mapping[str, Any] | None) -> str:
    return "deleted" if job is None else f"{job['state']}  {job['filename']}"
