"""Bills that are not what was priced. They stand until they are explained, and the provider is asked again."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID

from domain.errors import NotFound
from domain.money.amounts import Millicredits
from domain.money.settlement import DriftKind
from models.admin.audit_log import ChangeKind, record_change
from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.tables import Attempt, Document, Drift, Job

RECHECK_DELAYS: Final = (timedelta(hours=1), timedelta(hours=6), timedelta(hours=24), timedelta(hours=72))
"""How long after a bill that is missing or unbelievable the provider is asked again."""
_RECHECKED_KINDS: Final = frozenset({DriftKind.UNEXPLAINED_ZERO, DriftKind.NEVER_TOLD})


def record_drift(
    attempt: Attempt, kind: DriftKind, billed: Millicredits | None, *, now: datetime, explanation: str | None = None
) -> bool:
    """Put a drift on record, once, with what is known about it; False if it is there already."""
    with transaction():
        inserted = (
            Drift.insert(
                attempt=attempt.attempt_id,
                kind=kind,
                priced=attempt.estimate,
                billed=billed,
                at=now,
                explanation=explanation,
                due_at=now + RECHECK_DELAYS[0] if kind in _RECHECKED_KINDS else None,
            )
            .on_conflict_ignore()
            .as_rowcount()
            .execute()
        )
    return bool(inserted)


def is_manually_explained(drift: Drift) -> bool:
    """True if what an assumed bill really was is known by a person's word alone, which may be taken back."""
    return DriftKind(drift.kind) in _RECHECKED_KINDS and drift.explained_by is not None


def find_pending_rechecks(job_id: UUID) -> Sequence[Drift]:
    """A job's drifts about which the provider may still be asked."""
    with reading():
        return _PENDING_RECHECKS.rows(job_id)


_PENDING_RECHECKS: Final[Prepared[Drift]] = Prepared(
    lambda job_id: Drift.select().where(
        Drift.attempt.in_(Attempt.select(Attempt.attempt_id).where(Attempt.job == job_id)), Drift.due_at.is_null(False)
    ),
    Attempt.job,
)


def list_drifts(
    limit: int, *, include_explained: bool = False, tenant: str | None = None, user_id: UUID | None = None
) -> Sequence[Drift]:
    """Drifts with their attempts and jobs, newest first: those that nobody has explained, or every one.

    Args:
        most: how many at most.
        tenant, user_id: only this one's.
    """
    query = (
        _filter_by_owner(Drift.select(Drift, Attempt, Job), tenant, user_id)
        .order_by(Drift.drift_id.desc())
        .limit(limit)
    )
    if not include_explained:
        query = query.where(Drift.explained_at.is_null())
    with reading():
        return list(query)


def count_open(*, tenant: str | None = None, user_id: UUID | None = None) -> int:
    """How many nobody has explained.

    Args:
        tenant, user_id: see `find`.
    """
    with reading():
        return int(_filter_by_owner(Drift.select(), tenant, user_id).where(Drift.explained_at.is_null()).count())


def _filter_by_owner(query: Any, tenant: str | None, user_id: UUID | None) -> Any:
    query = query.join(Attempt).join(Job)
    if user_id is not None:
        query = query.join(Document).where(Document.user_id == user_id)
    return query if tenant is None else query.where(Job.tenant == tenant)


def get_drift(drift_id: int, *, tenant: str | None = None, user_id: UUID | None = None) -> Drift:
    """A drift with its attempt and job.

    Args:
        tenant, user_id: see `find`.

    Raises:
        NotFound: there is none.
    """
    query = _filter_by_owner(Drift.select(Drift, Attempt, Job), tenant, user_id)
    with reading():
        drift: Drift | None = query.where(Drift.drift_id == drift_id).get_or_none()
    if drift is None:
        raise NotFound(f"Billing discrepancy {drift_id} not found.")
    return drift


def schedule_recheck(drift: Drift, *, now: datetime, answered: bool) -> None:
    """Nothing new was learned; after the last time that the provider answered it is left to a person."""
    tries = drift.tries + (1 if answered else 0)
    due_at = now + RECHECK_DELAYS[tries] if tries < len(RECHECK_DELAYS) else None
    with transaction():
        # Somebody may have explained it meanwhile.
        Drift.update(tries=tries, due_at=due_at).where(
            Drift.drift_id == drift.drift_id, Drift.explained_at.is_null()
        ).execute()


def explain(drift: Drift, explanation: str, *, now: datetime, by: str | None = None) -> None:
    """A drift is explained: by a person, or (`by` is None) by what the provider told later. The last word stands."""
    with transaction():
        Drift.update(explained_at=now, explanation=explanation, explained_by=by, due_at=None).where(
            Drift.drift_id == drift.drift_id
        ).execute()
        if by is not None:
            record_change(ChangeKind.DRIFT_EXPLAINED, str(drift.drift_id), who=by, now=now, after=explanation)
