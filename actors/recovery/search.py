"""The search of the provider's job list, for one attempt or many, and the rules by which it proves a job absent."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from typing import Final
from uuid import UUID

from actors.context import Context
from domain.errors import ProviderRejected
from domain.job.states import AttemptState
from llamaparse.provider import Provider, ProviderJob
from models.jobs import attempts
from models.jobs.attempts import count_sent_since
from models.leases import Lease, renewing
from models.recovery.checkpoint import Scan
from models.tables import Attempt

MAX_CREATE_CALL_S: Final = 150.0
"""Seconds after which an unanswered create request is in doubt. Longer than the client's own deadline."""
LIST_MARGIN: Final = timedelta(hours=1)
"""Added to both ends of the searched period, for clock skew."""
ONE_DAY: Final = timedelta(days=1)
LONG_LIST: Final = 200
"""Rows from which a search needs a lease."""
RETRY_INTERVAL_S: Final = 2
JOBS_PER_INTERVAL: Final = 50


class Search:
    """One search for the provider jobs of attempts in doubt, and for everything that `scan` covers.

    Attributes:
        missing: the attempts that have not been found so far, by id.
        in_other_project: the ids of missing attempts about which this API key's list proves nothing.
        proven_absent: the ids of attempts that certainly have no listed job. Empty unless `run` has ended normally.
        projects: the projects in which jobs of this installation were seen.
    """

    def __init__(
        self, context: Context, provider: Provider, wanted: Sequence[Attempt], scan: Scan | None = None
    ) -> None:
        self._context = context
        self._scan = scan
        self.provider = provider
        self.began = context.clock()
        self.missing = {attempt.attempt_id: attempt for attempt in wanted}
        self.in_other_project: set[UUID] = set()
        self.proven_absent: set[UUID] = set()
        self.projects: set[str] = set()

    def run(self, renew: Callable[[datetime], None]) -> Iterator[tuple[Attempt | None, ProviderJob]]:
        """Yield this installation's listed jobs, each with the wanted attempt that created it, or None.

        `renew(now)` is called periodically to extend the caller's claims. Raises the provider's errors.
        """
        for provider_job in renewing(self._listings(), self._context.clock, renew):
            tags = provider_job.tags
            if tags.instance != self._context.instance:
                continue
            self.projects.add(provider_job.project_id)
            attempt = None if tags.attempt_id is None else self.missing.get(tags.attempt_id)
            if attempt is not None and attempt.provider_job_id in {None, provider_job.id}:
                yield self.missing.pop(attempt.attempt_id), provider_job
            else:
                yield None, provider_job

    def _listings(self) -> Iterator[ProviderJob]:
        scan = self._scan
        wanted = self.missing.values()
        since = min([*map(search_start, wanted), *([scan.since] if scan else [])])
        # Read the likely period first: unlike the full list, it does not grow with later documents.
        likely_end = self.began if scan else max(_likely_end(self._context, attempt) for attempt in wanted)
        is_complete = likely_end >= self.began
        yield from self._list(since, None if is_complete else likely_end)

        provable = set[UUID]()
        for attempt in wanted:
            if not is_same_project(self.provider, attempt):
                self.in_other_project.add(attempt.attempt_id)
            elif is_absence_conclusive(self._context, attempt, self.began):
                provable.add(attempt.attempt_id)
        # Proof takes two complete listings. With offset pagination, deleting a job between two pages moves another job
        # onto a page that was already read.
        for _ in range(1 if is_complete else 2):
            starts = [search_start(attempt) for attempt in wanted if attempt.attempt_id in provable]
            starts += [scan.since] if scan and scan.restored_at else []
            if starts:
                yield from self._list(min(starts), None)
        self.proven_absent = provable & self.missing.keys()

    def _list(self, since: datetime, until: datetime | None) -> Iterator[ProviderJob]:
        # One day at a time, because the provider's client caps a listing's length.
        while (until or self.began) - since > ONE_DAY + 2 * LIST_MARGIN:
            yield from self.provider.iter_jobs(since, since + ONE_DAY)
            since += ONE_DAY
        yield from self.provider.iter_jobs(since, until)


def is_in_doubt(attempt: Attempt) -> bool:
    return attempt.state == AttemptState.IN_DOUBT


def search_start(attempt: Attempt) -> datetime:
    """Return the earliest creation time that the attempt's provider job can have."""
    assert attempt.submitted_at is not None
    # Use the provider's clock unless it is ahead of ours, when the filter would hide the job. That clock was read at
    # the upload, which may be long ago.
    provider_time = max(attempt.provider_date or attempt.submitted_at, attempt.submitted_at - ONE_DAY)
    return min(provider_time, attempt.submitted_at) - LIST_MARGIN


def _likely_end(context: Context, attempt: Attempt) -> datetime:
    """Return the latest likely creation time. A degraded provider may create the job later, so this proves nothing."""
    assert attempt.submitted_at is not None
    max_delay = timedelta(seconds=MAX_CREATE_CALL_S + context.settings.doubt_seconds)
    return max(attempt.provider_date or attempt.submitted_at, attempt.submitted_at) + max_delay + LIST_MARGIN


def is_absence_conclusive(context: Context, attempt: Attempt, began: datetime) -> bool:
    """Return True if no slow create request could still arrive after `began`, so that listings can prove absence."""
    assert attempt.submitted_at is not None
    # Count from the end of the call. If the worker died, the call ended by MAX_CREATE_CALL_S at the latest.
    lost_at = min(attempts.in_doubt_since(attempt), attempt.submitted_at + timedelta(seconds=MAX_CREATE_CALL_S))
    return began >= lost_at + timedelta(seconds=context.settings.doubt_seconds)


def has_same_key(provider: Provider, attempt: Attempt) -> bool:
    """Return True unless the attempt is known to have been sent with another API key."""
    return attempt.key_id in {None, provider.key_id}


def is_same_project(provider: Provider, attempt: Attempt) -> bool:
    """Return True if the current API key lists the project that the attempt was sent to.

    After a key change, the attempt's uploaded file must be visible to the new key.
    """
    if has_same_key(provider, attempt):
        return True
    try:
        return attempt.file_id is not None and provider.get_upload(attempt.file_id).project_id == attempt.project_id
    except ProviderRejected:
        return False


@contextmanager
def search_lease(
    context: Context, lease: Lease, in_doubt: Sequence[Attempt]
) -> Iterator[Callable[[datetime], None] | None]:
    """Hold `lease` if the list for these attempts is long: concurrent searches could occupy every worker.

    Yields the function that renews it, or None if the search must wait (decision 0028).
    """
    if not in_doubt or count_sent_since(min(map(search_start, in_doubt))) < LONG_LIST:
        yield lambda _now: None
    elif lease.acquire(context.clock()):
        try:
            yield lease.renew
        finally:
            lease.release()
    else:
        yield None


def next_shared_retry(now: datetime, waiting: int = 1) -> datetime:
    """Return a multiple of the retry interval, so that waiting jobs are due together. The more wait, the later."""
    steps = 1 + waiting // JOBS_PER_INTERVAL
    return datetime.fromtimestamp((now.timestamp() // RETRY_INTERVAL_S + steps) * RETRY_INTERVAL_S, UTC)
