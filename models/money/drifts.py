"""Billing discrepancies (drifts). Each stays open until an operator or a later provider response explains it."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from domain.errors import NotFound
from domain.job.follow_ups import cost_check_delay
from domain.money.amounts import Millicredits
from domain.money.discrepancies import ExpectedPrice, expected_price
from domain.money.pricing import has_mixed_prices
from domain.money.settlement import DriftKind, reserved_for_own_pages
from domain.reach import EVERYTHING, Reach
from models.admin.audit_log import ChangeKind, record_change
from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.jobs.visibility import within
from models.tables import Attempt, Drift, Job

RECHECK_DELAYS: Final = (timedelta(hours=1), timedelta(hours=6), timedelta(hours=24), timedelta(hours=72))
"""The delays between provider checks for a missing or implausible bill."""
_RECHECKED_KINDS: Final = frozenset({DriftKind.UNEXPLAINED_ZERO, DriftKind.NEVER_REPORTED})


def record_drift(
    attempt: Attempt, kind: DriftKind, billed: Millicredits | None, *, now: datetime, explanation: str | None = None
) -> bool:
    """Record a drift. Return False if it was already recorded."""
    with transaction():
        inserted = (
            Drift.insert(
                attempt=attempt.attempt_id,
                kind=kind,
                priced=attempt.estimate,
                billed=billed,
                at=now,
                explanation=explanation,
                due_at=now + _first_delay(kind) if kind in _RECHECKED_KINDS else None,
            )
            .on_conflict_ignore()
            .as_rowcount()
            .execute()
        )
    return bool(inserted)


def _first_delay(kind: DriftKind) -> timedelta:
    return cost_check_delay(timedelta()) if kind is DriftKind.UNEXPLAINED_ZERO else RECHECK_DELAYS[0]


def is_manually_explained(drift: Drift) -> bool:
    """Return whether an assumed cost rests only on an operator's explanation, which can be revised."""
    return DriftKind(drift.kind) in _RECHECKED_KINDS and drift.explained_by is not None


def find_outdated_excess(attempt_id: UUID, cost: Millicredits) -> Sequence[int]:
    """Return the id of an attempt's drift about a bill above its reservation, if its corrected `cost` is not above it.

    Releases up to 0.14 opened such a drift for an amount that an operator had entered.
    """
    query = Drift.select(Drift.drift_id).where(
        Drift.attempt == attempt_id, Drift.kind == DriftKind.OVER_RESERVATION, Drift.priced >= cost
    )
    with reading():
        return list(query.scalars())


def is_entered_above_reservation(drift: Drift) -> bool:
    """Return whether an operator entered a cost above the reservation, which is often a typing error."""
    return is_manually_explained(drift) and (drift.attempt.billed or 0) > drift.priced


def find_pending_rechecks(job_id: UUID) -> Sequence[Drift]:
    """Return the job's drifts that are still scheduled for a provider check."""
    with reading():
        return _PENDING_RECHECKS.rows(job_id)


_PENDING_RECHECKS: Final[Prepared[Drift]] = Prepared(
    lambda job_id: Drift.select().where(
        Drift.attempt.in_(Attempt.select(Attempt.attempt_id).where(Attempt.job == job_id)), Drift.due_at.is_null(False)
    ),
    Attempt.job,
)


def expected_price_of(drift: Drift) -> ExpectedPrice:
    """Return what the drift's attempt should have cost."""
    attempt = drift.attempt
    job = attempt.job
    # A result that came as one text does not say how many pages were billed.
    pages = None if job.parsed_pages is None else attempt.parsed_pages
    return expected_price(
        job.tier,
        pages=pages,
        page_price=attempt.page_price,
        reserved=reserved_for_own_pages(drift.priced, attempt.page_limit, attempt.page_price),
        price_varies=has_mixed_prices(job.options),
    )


def list_drifts(
    limit: int,
    *,
    is_explained: bool | None = False,
    job_id: UUID | None = None,
    before: int | None = None,
    reach: Reach = EVERYTHING,
) -> Sequence[Drift]:
    """Return drifts with their attempts and jobs, newest first.

    Args:
        is_explained: None for both the open and the explained ones.
        before: the id of the previous page's last drift.
    """
    query = within(Drift.select(Drift, Attempt, Job).join(Attempt).join(Job), reach)
    if is_explained is not None:
        query = query.where(Drift.explained_at.is_null(not is_explained))
    if job_id is not None:
        query = query.where(Attempt.job == job_id)
    if before is not None:
        query = query.where(Drift.drift_id < before)
    with reading():
        return list(query.order_by(Drift.drift_id.desc()).limit(limit))


def count_open(*, reach: Reach = EVERYTHING) -> int:
    """Count the unexplained drifts."""
    with reading():
        return int(within(Drift.select().join(Attempt).join(Job), reach).where(Drift.explained_at.is_null()).count())


def get_drift(drift_id: int, *, reach: Reach = EVERYTHING) -> Drift:
    """Return a drift with its attempt and job, or raise `NotFound` if none in reach has the id."""
    query = within(Drift.select(Drift, Attempt, Job).join(Attempt).join(Job), reach)
    with reading():
        drift: Drift | None = query.where(Drift.drift_id == drift_id).get_or_none()
    if drift is None:
        raise NotFound(f"Billing discrepancy {drift_id} not found.")
    return drift


def schedule_recheck(drift: Drift, *, now: datetime, answered: bool) -> None:
    """Schedule the next provider check. Only answered checks count; after the last, an operator must explain it."""
    age, tries = now - drift.at, drift.tries
    due_at: datetime | None
    if drift.kind == DriftKind.UNEXPLAINED_ZERO and age < RECHECK_DELAYS[0]:
        # A zero may last only until the provider's billing catches up, so the first hour has extra checks.
        due_at = min(now + cost_check_delay(age), drift.at + RECHECK_DELAYS[0])
    else:
        tries += 1 if answered else 0
        due_at = now + RECHECK_DELAYS[tries] if tries < len(RECHECK_DELAYS) else None
    with transaction():
        # The drift may have been explained concurrently.
        Drift.update(tries=tries, due_at=due_at).where(
            Drift.drift_id == drift.drift_id, Drift.explained_at.is_null()
        ).execute()


def explain(drift: Drift, explanation: str, *, now: datetime, by: str | None = None) -> None:
    """Store a drift's explanation, replacing any earlier one. `by` is None if it came from the provider."""
    with transaction():
        Drift.update(explained_at=now, explanation=explanation, explained_by=by, due_at=None).where(
            Drift.drift_id == drift.drift_id
        ).execute()
        if by is not None:
            record_change(ChangeKind.DRIFT_EXPLAINED, str(drift.drift_id), initiator=by, now=now, after=explanation)


def explain_open(drift_ids: Sequence[int], explanation: str, *, now: datetime, by: str) -> list[int]:
    """Give the same explanation to those of the drifts that are still open, and return their ids."""
    explained = []
    with transaction():
        for drift_id in drift_ids:
            update = Drift.update(explained_at=now, explanation=explanation, explained_by=by, due_at=None)
            if update.where(Drift.drift_id == drift_id, Drift.explained_at.is_null()).execute():
                record_change(ChangeKind.DRIFT_EXPLAINED, str(drift_id), initiator=by, now=now, after=explanation)
                explained.append(drift_id)
    return explained
