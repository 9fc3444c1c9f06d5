"""Decides whether a result with pages from an earlier local parser can be renewed for free."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from domain.job.local_version import LOCAL_VERSION
from domain.job.page_sets import PageSet
from domain.job.states import JobState, Provenance
from parsegate.cli.parse.inputs import Input
from parsegate.cli.parse.quote import UPLOAD_TIMEOUT_S
from parsegate.cli.submission_options import form_fields
from parsegate_client import Client

OUTDATED_WARNING: Final = (
    "An earlier version of the local parser made some of its pages, and they may be wrong. "
    "--retry-failed parses them again, and pays only for those that now need the provider."
)


def is_outdated(job: Mapping[str, Any]) -> bool:
    """Whether a job has completed with pages from an earlier local parser."""
    return job["state"] == JobState.COMPLETED and (job.get("local_version") or LOCAL_VERSION) < LOCAL_VERSION


def is_all_local(job: Mapping[str, Any]) -> bool:
    """Whether none of a completed job's pages came from the provider."""
    local_pages = job["local_pages"] + len(PageSet.parse(job["fallback_pages"]))
    return bool(job["provenance"] == Provenance.MOCK or local_pages == job["parsed_pages"])


def stays_local(client: Client, job: Mapping[str, Any], item: Input) -> bool:
    """Whether routing still keeps every page that it kept for a job, so that a retry pays for nothing."""
    if item.is_url or not job["local_pages"] or job["remaining_pages"] or job["failed_pages"]:
        return False
    pages = client.request("GET", f"/v1/documents/{job['job_id']}/result", params={"format": "json"}).json()["pages"]
    kept = PageSet.of(page["page_number"] for page in pages if page["provenance"] == Provenance.LOCAL)
    # A file without fixed pages was kept whole, and a page selection would send it to the provider.
    options = {} if job["pages_guessed"] else {"page_ranges": {"target_pages": str(kept)}}
    fields = {"routing": "auto", "options": options}
    try:
        with open(item.location, "rb") as file:
            files = {"file": (item.filename, file)}
            quote = client.request("POST", "/v1/quote", files=files, data=form_fields(fields), timeout=UPLOAD_TIMEOUT_S)
    except OSError:
        return False
    return bool(quote.json().get("local_pages") and not quote.json()["paid_pages"])
