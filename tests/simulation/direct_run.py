"""Runs a history a second time, straight against the provider with its cache on, and compares the two bills.

The saving that Parsegate reports must be their difference in a calm history, and may never be more.
`docs/spending.md` names the cases in which it is another figure, and each is marked below.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from itertools import pairwise
from typing import Any
from zoneinfo import ZoneInfo

from domain.job.states import JobState
from domain.money.prices import RateHistory
from domain.wire.dead_letters import REFUSED_SUBMISSIONS
from models.money.job_savings import saved_by_job
from models.money.usage import Calendar, GroupBy, UsageFilter, usage_report
from models.tables import Attempt, Job
from tests.simulation.documents import is_counted
from tests.simulation.people import People
from tests.simulation.provider import PAGE_CREDITS, Provider
from tests.simulation.provider_cache import CACHE_PERIOD, ProviderCache, request_key


@dataclass
class _Bill:
    """One bill of the direct run, and what happened in the first run to the requests that it covers. In credits.

    Attributes:
        uncertain: the price of the first request's free pages that need not be reported.
    """

    sent_at: datetime
    is_forced: bool
    direct: int
    uncertain: int
    paid: int = 0

    @property
    def difference(self) -> int:
        # Documented: a job's saving is never negative.
        return max(0, self.direct - self.paid)


def misreported_savings(provider: Provider, people: People, *, is_calm: bool) -> Iterator[str]:
    """Describe each saving that differs from what the direct run shows."""
    # The job that reports a message for a deleted document stands for no request.
    jobs = [job for job in Job.select().order_by(Job.created_at) if job.reason not in REFUSED_SUBMISSIONS]
    saved = {job_id: saving.total / 1000 for job_id, saving in saved_by_job(jobs).items()}
    calendar = Calendar(ZoneInfo("UTC"), RateHistory([], [Decimal(1)]))
    in_usage = usage_report(GroupBy.TENANT, UsageFilter(), calendar).total.saved / 1000
    excess = sum(attempt.routing_cost + attempt.privacy_cost for attempt in Attempt.select()) / 1000
    if in_usage != max(0, sum(saved.values()) - excess):
        yield f"usage reports {in_usage} credits saved, and the jobs {sum(saved.values())} less {excess}"

    by_request: dict[str, list[Any]] = defaultdict(list)
    for job in jobs:
        fields = people.submissions[job.document_id]
        by_request[request_key(people.texts[job.document_id], fields["tier"], fields.get("options", {}))].append(job)
    all_bills = []
    for key, equal_jobs in by_request.items():
        bills = _send_directly(key, equal_jobs, provider, people)
        all_bills += bills
        reported = sum(saved[job.job_id] for job in equal_jobs)
        difference = sum(bill.difference for bill in bills)
        if reported > difference:
            yield f"{reported} credits are reported as saved, but going direct cost {difference} more: {key}"
        expected = sum(max(0, bill.difference - bill.uncertain) for bill in bills)
        if is_calm and reported < expected and not _follows_a_forced_parse(bills):
            yield f"only {reported} credits are reported as saved, and going direct cost {expected} more: {key}"
    total_difference = max(0, sum(bill.direct - bill.paid for bill in all_bills))
    if is_calm and in_usage > total_difference:
        yield f"usage reports {in_usage} credits saved, but going direct cost {total_difference} more in all"


def _send_directly(key: str, jobs: Sequence[Any], provider: Provider, people: People) -> list[_Bill]:
    """Send the jobs' requests in turn. A job that got nothing from the provider stands for a request that failed."""
    cache = ProviderCache()
    bills: list[_Bill] = []
    delivered = set()
    for job in jobs:
        fields = people.submissions[job.document_id]
        page_price = PAGE_CREDITS[fields["tier"]]
        made = [one for one in provider.billed() if one.parsegate_job == str(job.job_id)]
        is_delivered = job.state == JobState.COMPLETED and _is_whole(job)
        is_delivered &= job.document_id not in people.in_local_mode
        if job.document_id in delivered or not (made or is_delivered):
            continue  # A retry of failed pages costs the same both ways.
        if is_delivered:
            delivered.add(job.document_id)
        is_forced = people.disables_cache(job.document_id)
        if not cache.serves(key, job.created_at, is_disabled=is_forced):
            direct = page_price * len(people.wanted_pages(job.document_id))
            # Documented: a hit in the provider's cache saves nothing, and a local file may count as its estimate.
            uncertain = sum(len(one.pages) for one in made if one.from_cache)
            if job.local_pages and not is_counted(people.texts[job.document_id]):
                uncertain += job.local_pages - 1
            bills.append(_Bill(job.created_at, is_forced, direct, page_price * uncertain))
        bills[-1].paid += sum(one.credits for one in made)
    return bills


def _is_whole(job: Any) -> bool:
    return job.provenance != "mock" and not job.fallback_pages and not job.truncated


def _follows_a_forced_parse(bills: Sequence[_Bill]) -> bool:
    """Documented: the first request in the 48 hours after one with `disable_cache` is taken to be free."""
    return any(a.is_forced and not b.is_forced and b.sent_at - a.sent_at < CACHE_PERIOD for a, b in pairwise(bills))
