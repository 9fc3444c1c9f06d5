"""Display data for billing discrepancies."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final
from uuid import UUID

from domain.money.amounts import format_credits_with_unit
from domain.money.discrepancies import ExpectedPrice
from domain.money.settlement import DriftKind
from domain.reach import Reach
from gateway.dashboard.money import Amount, Formatter
from gateway.dashboard.words.labels import counted, words
from gateway.v1.money.drift_notes import DriftNotes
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


def notes_for(reach: Reach, formatter: Formatter) -> DriftNotes:
    return DriftNotes(reach, formatter.settings.prices_at(formatter.now))


def job_drift_views(job_id: UUID, formatter: Formatter, reach: Reach) -> list[DriftView]:
    """Return a job's discrepancies, including the explained ones."""
    notes = notes_for(reach, formatter)
    found = drifts.list_drifts(MAX_DRIFTS, is_explained=None, job_id=job_id)
    return [drift_view(drift, formatter, notes) for drift in found]


def drift_view(drift: Drift, formatter: Formatter, notes: DriftNotes) -> DriftView:
    attempt = drift.attempt
    formatter = formatter.priced_at(drift.at)
    expected = drifts.expected_price_of(drift)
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
        explained=_describe_explained(drift, formatter, notes),
        explanation=notes.explanation(drift),
    )


def _describe_explained(drift: Drift, formatter: Formatter, notes: DriftNotes) -> str | None:
    if drift.explained_at is None:
        return None
    author = "the provider" if drift.explained_by is None else notes.explained_by(drift) or "an admin"
    return f"{formatter.time(drift.explained_at)} by {author}"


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
