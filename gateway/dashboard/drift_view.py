"""Display data for billing discrepancies."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final
from uuid import UUID

from domain.money.settlement import DriftKind
from gateway.dashboard.money import Amount, Formatter, Viewer
from models.money import drifts
from models.tables import Drift

DRIFTS_PATH: Final = "/dashboard/drifts"
MAX_DRIFTS: Final = 100
DRIFT_LABELS: Final[Mapping[DriftKind, str]] = {
    DriftKind.OVER_RESERVATION: "Billed more than reserved",
    DriftKind.OVER_PRICE: "Billed more than expected",
    DriftKind.UNDER_PRICE: "Billed less than expected",
    DriftKind.WRONG_TIER: "Billed at another tier's price",
    DriftKind.UNEXPLAINED_ZERO: "Billed zero for no known reason",
    DriftKind.NEVER_REPORTED: "Cost never reported",
    DriftKind.SURPLUS: "More provider jobs than submitted",
}


@dataclass(frozen=True)
class DriftView:
    """A billing discrepancy formatted for display."""

    drift_id: int
    kind: str
    job_id: UUID
    filename: str | None
    tenant: str
    priced: Amount
    billed: Amount | None
    settled: Amount | None
    is_assumed: bool
    at: str
    next_check: str | None
    explained: str | None
    explanation: str | None


def open_drift_views(viewer: Viewer, formatter: Formatter) -> list[DriftView]:
    """Return the newest unexplained discrepancies that a viewer can see, at most `MAX_DRIFTS`."""
    found = drifts.list_drifts(MAX_DRIFTS, reach=viewer.reach)
    return [drift_view(drift, formatter) for drift in found]


def drift_view(drift: Drift, formatter: Formatter) -> DriftView:
    attempt = drift.attempt
    formatter = formatter.priced_at(drift.at)
    explained = drift.explained_at
    document = attempt.job.document
    return DriftView(
        drift_id=drift.drift_id,
        kind=DRIFT_LABELS[DriftKind(drift.kind)],
        job_id=attempt.job_id,
        filename=None if document.deleted_at else attempt.job.replaced_filename or document.filename,
        tenant=attempt.job.tenant,
        priced=formatter.amount(drift.priced),
        billed=None if drift.billed is None else formatter.amount(drift.billed),
        settled=None if attempt.billed is None else formatter.amount(attempt.billed),
        is_assumed=attempt.assumed,
        at=formatter.time(drift.at),
        next_check=None if drift.due_at is None else formatter.time(drift.due_at),
        explained=None
        if explained is None
        else f"{formatter.time(explained)} by {drift.explained_by or 'the provider'}",
        explanation=drift.explanation,
    )
