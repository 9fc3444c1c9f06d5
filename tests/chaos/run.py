"""Submit documents while a scenario injects faults, then verify the outcome against the simulator."""

import math
import time
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from random import Random
from typing import Any, Final
from zlib import crc32

import httpx

from domain.job.states import JobState
from tests.chaos.forgeries import Forgeries, forging
from tests.chaos.scenarios import FaultReport, Scenario, now
from tests.chaos.site import BUDGET_S, DOCUMENTS_PER_S, Site
from tests.chaos.submissions import Submission, UploadService, make_submissions, split_by_transport
from tests.chaos.truth import Job, Row, find_problems, has_ended, jobs_since, payments, recovered_at

AFTERWARDS: Final = 4
"""One in this many documents is submitted after the faults end."""
ALLOWED: Final = 0.6
"""Budget as a share of the maximum cost. It is the limiting factor during the faults and is raised afterwards."""
LIMIT_S: Final = 420.0
"""How long documents may take in the end. The longest wait is for a paid call that a killed worker may have made."""
RETRY_S: Final = 0.2
POLL_S: Final = 1.0
"""Interval between job listings, which are expensive. Timings come from the jobs, so it does not affect them."""
EVER: Final = datetime.min.replace(tzinfo=UTC)


@dataclass(frozen=True)
class Admitted:
    """The jobs that were admitted before a budget was raised. An outage may delay their billing.

    Args:
        room: credits that the budget had for them.
    """

    job_ids: Set[str]
    room: float

    def over_budget(self, stats: Mapping[str, Any]) -> float:
        """Credits that the provider has billed for them beyond that."""
        billed: float = sum(stats["credits_by_job"].get(job_id, 0) for job_id in self.job_ids)
        return max(0, billed - self.room)


@dataclass(frozen=True)
class ScenarioRun:
    """A scenario whose faults are over."""

    scenario: Scenario[Any]
    submissions: Sequence[Submission]
    begun_at: datetime
    struck: FaultReport
    recovery_s: float
    admitted: Admitted
    forgeries: Forgeries


def run(
    site: Site,
    scenarios: Sequence[Scenario[Any]],
    documents: int,
    *,
    patience_s: float,
    say: Callable[[str], None],
) -> list[Row]:
    """Every scenario, one after the other; a row for each.

    Args:
        documents: for each.
        patience_s: how long documents may take before the next scenario begins; at the end all are waited for.
        say: is told how it goes.
    """
    broken: list[ScenarioRun] = []
    for scenario in scenarios:
        each = run_scenario(site, scenario, documents)
        broken.append(each)
        left = wait_for_end(site, [each], patience_s)
        faults = f"{each.struck.faults} faults{each.struck.remark}"
        say(f"{scenario.name}: {faults}, going again after {each.recovery_s:.1f} s, {left} left")
    left = wait_for_end(site, broken, LIMIT_S)
    say(f"all over: {left} left")
    return verify(site, broken)


def run_scenario(site: Site, scenario: Scenario[Any], documents: int) -> ScenarioRun:
    """Submit documents during the faults, and some more afterwards."""
    seed, begun_at = crc32(scenario.name.encode()), now()
    submissions = make_submissions(documents, site.folder / scenario.name.replace(" ", "-"), seed)
    max_credits = sum(submission.max_credits for submission in submissions)
    site.ordered += max_credits
    site.limit(site.taken() + int(ALLOWED * max_credits))
    # What earlier scenarios left may have taken more of the old limit meanwhile.
    allowed = max(site.limited_to, site.taken())
    first = (documents - documents // AFTERWARDS) // 2 * 2  # even: both parts begin with the same way in
    with (
        UploadService(site.http, site.amqp_url) as service,
        forging(str(site.http.base_url), service.job_ids, Random(seed)) as forgeries,
    ):
        scenario.prepare(site)
        sending = service.send(submissions[:first])
        struck = scenario.strike(site, first / DOCUMENTS_PER_S, Random(seed))
        admitted = admitted_within(site, allowed)
        paid = set(site.stats()["by_parsegate_job"])
        site.limit(site.ordered)
        sending += service.send(submissions[first:])
        recovery_s = max(struck.failover_s, recovery_of(site, submissions, paid, begun_at, struck.healed_at))
        struck.finish()
        for sent in sending:
            sent.result()
    assert forgeries.refused, "no forged webhook was answered"
    return ScenarioRun(scenario, submissions, begun_at, struck, recovery_s, admitted, forgeries)


def admitted_within(site: Site, allowed: float) -> Admitted:
    """Return the jobs that a budget limit admitted, as soon as the gateway responds.

    The jobs of earlier scenarios are among them: otherwise their reservations would count as room.
    """
    limit, waiting = time.monotonic() + BUDGET_S, {JobState.RECEIVED, JobState.DEFERRED}
    while time.monotonic() < limit:
        with suppress(httpx.HTTPError):
            job_ids = {job["job_id"] for job in jobs_since(site.http, EVER) if job["state"] not in waiting}
            return Admitted(job_ids, allowed)
        time.sleep(RETRY_S)
    raise AssertionError("the gateway does not list the jobs")


def recovery_of(
    site: Site, submissions: Sequence[Submission], paid: Set[str], begun_at: datetime, healed_at: datetime
) -> float:
    """Seconds from the end of the faults until the flow is going again (`going_at`); infinite if it never is."""
    limit = time.monotonic() + LIMIT_S
    transports = [
        {str(submission.document_id) for submission in way}
        for way in split_by_transport(submissions, site.amqp_url)
        if way
    ]
    while time.monotonic() < limit:
        with suppress(httpx.HTTPError):
            if moment := recovered_at(list(jobs_since(site.http, begun_at)), transports, paid, healed_at):
                return (moment - healed_at).total_seconds()
        time.sleep(POLL_S)
    return math.inf


def wait_for_end(site: Site, broken: Sequence[ScenarioRun], limit_s: float) -> int:
    """Wait until every document has finished or the time is up, and return how many are left."""
    wanted = {str(submission.document_id) for each in broken for submission in each.submissions}
    limit, left = time.monotonic() + limit_s, len(wanted)
    while left and time.monotonic() < limit:
        time.sleep(POLL_S)
        with suppress(httpx.HTTPError):
            jobs, stats = list(jobs_since(site.http, broken[0].begun_at)), site.stats()
            left = len(wanted - {job["document_id"] for job in jobs if has_ended(job, stats)})
    return left


def verify(site: Site, broken: Sequence[ScenarioRun]) -> list[Row]:
    """A row for each scenario.

    Raises:
        AssertionError: the provider made jobs that nobody here knows, a message became a dead letter, or a
            process ended by itself.
    """
    assert not site.supervisor.crashes, "\n".join(site.supervisor.crashes)
    stats, jobs = site.stats(), defaultdict[str, list[Job]](list)
    for job in jobs_since(site.http, broken[0].begun_at):
        jobs[job["document_id"]].append(job)
    known = {job["job_id"] for made in jobs.values() for job in made}
    orphans = set(stats["by_parsegate_job"]) - known
    assert not orphans, f"paid for, and known to nobody: {orphans}"
    dead = site.http.get("/v1/dead-letters").raise_for_status().json()["items"]
    assert not dead, f"innocent messages among the dead letters: {dead}"
    return [_row(site, each, jobs, stats) for each in broken]


def _row(site: Site, broken: ScenarioRun, jobs: dict[str, list[Job]], stats: dict[str, Any]) -> Row:
    submissions = broken.submissions
    wrong = find_problems(site.http, submissions, jobs, stats)
    limit_s = broken.scenario.max_recovery_s
    too_slow = [f"recovery took longer than {limit_s:.0f} s"] if broken.recovery_s > limit_s else []
    return Row(
        scenario=broken.scenario.name,
        documents=len(submissions),
        faults=broken.struck.faults,
        lost=len(wrong),
        paid_twice=sum(payments(submission, jobs, stats) > 1 for submission in submissions),
        over_budget=broken.admitted.over_budget(stats),
        forged=broken.forgeries.accepted,
        recovery_s=broken.recovery_s,
        max_recovery_s=limit_s,
        remarks=(*wrong, *too_slow),
    )
