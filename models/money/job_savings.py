"""What single jobs saved, by the rules of the usage report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from domain.job.states import Provenance
from models.db.database import reading
from models.money.usage_entries import all_entries
from models.tables import Job


def saved_by_job(jobs: Sequence[Job]) -> Mapping[UUID, int]:
    """Return the millicredits that reuse, the provider's cache and routing saved for each job, in at most one query."""
    saved: Counter[UUID] = Counter()
    job_ids = [job.job_id for job in jobs if _may_have_saved(job)]
    if not job_ids:
        return saved
    queries: list[Any] = [
        entries.select(Job.job_id.in_(job_ids)).select(Job.job_id, entries.cached + entries.routed)
        for entries in all_entries()
        if entries.can_save
    ]
    query = queries[0]
    for other in queries[1:]:
        query = query.union_all(other)
    with reading():
        for job_id, amount in query.tuples():
            saved[job_id] += int(amount)
    return saved


def _may_have_saved(job: Job) -> bool:
    is_cached = job.provenance in {Provenance.CACHED, Provenance.MIXED}
    return bool(is_cached or job.reused_from or job.reuse_saved or job.routing_saved)
