"""What the provider's cache holds, judging by this installation's requests. The provider does not label its hits."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any

from domain.job.coverage import requested_pages_of
from domain.job.page_sets import EMPTY
from domain.job.provider_options import to_provider_options
from domain.job.sharing import Freshness
from domain.job.states import AttemptState
from domain.money.savings import PROVIDER_CACHE
from models.jobs.provider_history import sent_with_same_bytes
from models.jobs.snapshot import Snapshot, get_snapshot
from models.tables import Attempt, Job


def is_expected_hit(attempt: Attempt) -> bool:
    """True if this installation recently got a result for the same request. Any other option misses the cache."""
    return bool(_same_requests(get_snapshot(attempt.job_id), attempt))


def is_possible_hit(attempt: Attempt) -> bool:
    """True if this installation recently sent the same bytes, in whatever request."""
    return bool(_earlier_attempts(get_snapshot(attempt.job_id), attempt))


def would_return_retired_pages(snapshot: Snapshot, attempt: Attempt, freshness: Freshness) -> bool:
    """True if the cache would answer an attempt with a parse that `disable_cache` has retired.

    The provider forgets only an identical request, and routing or reuse may have sent the same pages in another.
    """
    last = max(_same_requests(snapshot, attempt), key=_sent_at, default=None)
    if last is None or last.job.retired_key is not None:
        return False
    return bool(freshness.retired_since(_sent_at(last)) & (requested_pages_of(attempt) or EMPTY))


def _sent_at(attempt: Attempt) -> datetime:
    return attempt.submitted_at or attempt.created_at


def _same_requests(snapshot: Snapshot, attempt: Attempt) -> list[Attempt]:
    """The recent attempts that made the same request, and had a result when this one was sent."""
    return [
        earlier
        for earlier in _earlier_attempts(snapshot, attempt)
        if _had_result(earlier, attempt) and _is_same_request(snapshot.job, attempt, earlier)
    ]


def _earlier_attempts(snapshot: Snapshot, attempt: Attempt) -> Sequence[Attempt]:
    job = snapshot.job
    has_borrowed = any(other.borrowed and other.number < attempt.number for other in snapshot.recent)
    if has_borrowed or job.is_private or to_provider_options(job.options).get("disable_cache"):
        return []  # The request bypassed the cache.
    return sent_with_same_bytes(attempt, job.document.raw_sha256, PROVIDER_CACHE)


def _had_result(earlier: Attempt, attempt: Attempt) -> bool:
    """True if an earlier attempt had completed when this one was sent. Release 0.1 did not record when."""
    assert attempt.submitted_at is not None
    ended_at = earlier.ended_at or earlier.created_at
    return earlier.state == AttemptState.COMPLETED and ended_at <= attempt.submitted_at


def _is_same_request(job: Job, attempt: Attempt, earlier: Attempt) -> bool:
    other: Job = earlier.job
    if (other.tier, earlier.project_id) != (job.tier, attempt.project_id):
        return False
    if requested_pages_of(earlier) != requested_pages_of(attempt):
        return False
    # A deletion blanks the options, but the provider's cache may outlive it.
    return other.erased_at is not None or _cached_options(other) == _cached_options(job)


def _cached_options(job: Job) -> dict[str, Any]:
    """The options that the cache tells apart. `max_pages` is sent as the attempt's page limit."""
    options = to_provider_options(job.options)
    options.pop("disable_cache", None)
    target_pages = (options.pop("page_ranges", None) or {}).get("target_pages")
    return options | {"version": options.get("version") or "latest", "target_pages": target_pages}
