"""Verify outcomes independently of Parsegate, from the provider's counters and the documents' known text."""

from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import dataclass
from datetime import datetime
from typing import Any

import httpx

from tests.chaos.submissions import Submission
from tests.support.samples.fifty_documents import check_result

Job = Mapping[str, Any]


@dataclass(frozen=True)
class Row:
    """What a scenario did.

    Args:
        faults: how many were injected.
        lost: documents that did not end, or not with their own text or the failure that is theirs.
        paid_twice: documents for which the provider made more than one job.
        over_budget: credits billed above what was allowed.
        forged: webhooks that were let in though not signed rightly.
        recovery_s: from the end of the faults until the flow is going again (`going_at`).
        most_recovery_s: how long that may take.
        remarks: what was wrong, a sentence each.
    """

    scenario: str
    documents: int
    faults: int
    lost: int
    paid_twice: int
    over_budget: float
    forged: int
    recovery_s: float
    max_recovery_s: float
    remarks: tuple[str, ...] = ()

    @property
    def is_clean(self) -> bool:
        """True if every promise was kept."""
        kept = not (self.lost or self.paid_twice or self.over_budget or self.forged)
        return kept and self.recovery_s <= self.max_recovery_s


def jobs_since(http: httpx.Client, begun_at: datetime) -> Iterator[Job]:
    """The jobs that were made since then, newest first."""
    cursor: str | None = ""
    while cursor is not None:
        asked = {"limit": "1000"} | ({"cursor": cursor} if cursor else {})
        page = http.get("/v1/documents", params=asked).raise_for_status().json()
        for job in page["items"]:
            if datetime.fromisoformat(job["created_at"]) < begun_at:
                return
            yield job
        cursor = page["next_cursor"]


def recovered_at(
    jobs: Sequence[Job], transports: Sequence[Set[str]], paid: Set[str], healed_at: datetime
) -> datetime | None:
    """When, after the faults, each way in had taken an order, and a document was both paid for and completed.

    Args:
        ways: for each, the ids of the documents that come by it.
        paid: the ids of the jobs that the provider had already: their results show nothing of the steps before.
    """
    steps = [[job["created_at"] for job in jobs if job["document_id"] in way] for way in transports]
    steps.append([job["finished_at"] for job in jobs if job["state"] == "completed" and job["job_id"] not in paid])
    later = [[moment for moment in map(datetime.fromisoformat, step) if moment > healed_at] for step in steps]
    return max(min(step) for step in later) if all(later) else None


def has_ended(job: Job, stats: Mapping[str, Any]) -> bool:
    """True once nothing is left to do, and what was settled is what the provider has billed."""
    return job["finished_at"] is not None and job["credits"] == stats["credits_by_job"].get(job["job_id"], 0)


def find_problems(
    http: httpx.Client, submissions: Sequence[Submission], jobs: Mapping[str, Sequence[Job]], stats: Any
) -> list[str]:
    """What is wrong with the documents that are lost, a sentence each.

    Args:
        jobs: by document id.
    """
    found = []
    for submission in submissions:
        made = jobs.get(str(submission.document_id), ())
        if len(made) != 1:
            found.append(f"{submission.document.filename}: {len(made)} jobs")
        elif not has_ended(made[0], stats):
            found.append(f"{submission.document.filename}: not ended: {made[0]['state']}, {made[0]['message']}")
        else:
            try:
                check_result(http, submission.document, made[0])
            except AssertionError as wrong:
                found.append(f"{submission.document.filename}: {wrong}"[:300])
    return found


def payments(submission: Submission, jobs: Mapping[str, Sequence[Job]], stats: Mapping[str, Any]) -> int:
    """How many jobs the provider made for a document."""
    made = stats["by_parsegate_job"]
    return sum(int(made.get(job["job_id"], 0)) for job in jobs.get(str(submission.document_id), ()))
