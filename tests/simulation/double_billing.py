"""The invariant that no page of the same work is billed twice within the reuse period, across jobs.

It is judged from the provider's bills and from what the users did. It reads nothing that Parsegate has stored.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations

from tests.simulation.people import People
from tests.simulation.profile import REUSE_PERIOD
from tests.simulation.provider import Provider, ProviderJob


def pages_billed_twice(provider: Provider, people: People) -> Iterator[str]:
    """Describe each pair of bills for the same page. A page that failed the first time may be billed again."""
    bills = [job for job in provider.billed() if job.credits]
    for first, second in combinations(bills, 2):
        if _work(first, people) != _work(second, people) or not _was_reusable(first, second, people):
            continue
        if pages := sorted(first.read_pages & set(second.pages)):
            yield (
                f"pages {pages} billed twice: {first.job_id} for job {first.parsegate_job}, "
                f"and {second.job_id} for job {second.parsegate_job}"
            )


def _work(job: ProviderJob, people: People) -> tuple[str, str, str]:
    return people.submissions[job.document_id]["tenant"], job.text, job.tier


def _was_reusable(first: ProviderJob, second: ProviderJob, people: People) -> bool:
    """False if the first job's pages were too old, or their document was deleted, when the second was created."""
    deleted_at = people.deleted.get(first.document_id)
    if deleted_at is not None and deleted_at <= second.created_at:
        return False
    return second.created_at - first.created_at < REUSE_PERIOD
