"""Display data for billing discrepancies."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final
from uuid import UUID

from domain.money.amounts import format_credits_with_unit
from domain.money.discrepancies import ExpectedPrice
from domain.money.settlement import DriftKind
from gateway.dashboard.money import Amount, Formatter
from gateway.dashboard.words.labels import counted, words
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
    """A billing discrepancy formatted for display. `basis` says how the expected price is made up."""

    drift_id: int
    kind: str
    job_id: UUID
    filename: str | None
    tenant: str
    priced: Amount
    expected: Amount
    is_maximum: bool
    basis: str
    billed: Amount | None
    difference: Amount | None
    settled: Amount | None
    is_assumed: bool
    is_entered_above_reservation: bool
    at: str
    next_check: str | None
    explained: str | None
    explanation: str | None


def job_drift_views(job_id: UUID, formatter: Formatter) -> list[DriftView]:
    """Return a job's discrepancies, including the explained ones."""
    return [drift_view(drift, formatter) for drift in drifts.list_drifts(MAX_DRIFTS, is_explained=None, job_id=job_id)]


def drift_view(drift: Drift, formatter: Formatter) -> DriftView:
    attempt = drift.attempt
    formatter = formatter.priced_at(drift.at)
    expected = drifts.expected_price_of(drift)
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
        expected=formatter.amount(expected.amount),
        is_maximum=expected.is_maximum,
        basis=_describe_basis(expected),
        difference=_signed(expected.difference(drift.billed), formatter),
        settled=None if attempt.billed is None else formatter.amount(attempt.billed),
        is_assumed=attempt.assumed,
        is_entered_above_reservation=drifts.is_entered_above_reservation(drift),
        at=formatter.time(drift.at),
        next_check=None if drift.due_at is None else formatter.time(drift.due_at),
        explained=None
        if explained is None
        else f"{formatter.time(explained)} by {drift.explained_by or 'the provider'}",
        explanation=drift.explanation,
    )


def _describe_basis(expected: ExpectedPrice) -> str:
    tier = f"{words(expected.tier, 'tier')} tier"
    if expected.pages is None or expected.page_price is None:
        return f"{tier}, as reserved"
    return f"{tier}, {counted(expected.pages, 'page')} at {format_credits_with_unit(expected.page_price)}"


def _signed(difference: int | None, formatter: Formatter) -> Amount | None:
    if difference is None:
        return None
    size = formatter.amount(abs(difference))
    if not difference:
        return size
    sign = "\N{MINUS SIGN}" if difference < 0 else "+"
    return Amount(sign + size.usd, sign + size.credits)
