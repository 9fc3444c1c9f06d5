"""Records which output folders wait for a job, so that each can withdraw without cancelling it for the others."""

from typing import Final

from domain.errors import RequestConflict
from models.db.database import transaction
from models.jobs.records import get_job, lock_document
from models.tables import Job

MAX_CLAIMS: Final = 100
"""Keeps a job's row and its responses small."""


def set_claim(job: Job, claim: str, *, is_held: bool) -> None:
    """Add a claim to a job, or withdraw it. Raises `RequestConflict` if the job would have too many."""
    with transaction():
        if lock_document(job.document_id).deleted_at is not None:
            return
        claims = set(get_job(job.job_id).claims or ())
        if (claim in claims) == is_held:
            return
        claims ^= {claim}
        if len(claims) > MAX_CLAIMS:
            raise RequestConflict(f"The job already has {MAX_CLAIMS} claims. Withdraw one first.")
        Job.update(claims=sorted(claims)).where(Job.job_id == job.job_id).execute()
