"""The explanations of billing discrepancies and the advice about them, which only the operator's tokens read."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from domain.money.discrepancies import WrongPrice, advice_for
from domain.money.prices import Prices
from domain.money.settlement import DriftKind
from domain.reach import Reach
from models.money.wrong_prices import by_drift, find_wrong_prices
from models.tables import Drift


@dataclass(frozen=True)
class DriftNotes:
    """What a reach may read beside the amounts of its discrepancies.

    A customer or a user gets none of it. One explanation may cover the bills of several tenants and name them, and the
    advice is about the operator's settings and account. Wrong prices and advice may query the database.
    """

    reach: Reach
    current: Prices

    @cached_property
    def wrong_prices(self) -> Sequence[WrongPrice]:
        return find_wrong_prices(self.reach) if self.reach.sees_global_money else []

    @cached_property
    def _causes(self) -> Mapping[int, WrongPrice]:
        return by_drift(self.wrong_prices)

    def wrong_price(self, drift: Drift) -> WrongPrice | None:
        return self._causes.get(drift.drift_id)

    def advice(self, drift: Drift) -> str | None:
        """Say what to do about a discrepancy that is still open."""
        if drift.explained_at is not None or not self.reach.sees_global_money:
            return None
        return advice_for(DriftKind(drift.kind), self.wrong_price(drift), self.current)

    def explanation(self, drift: Drift) -> str | None:
        return drift.explanation if self.reach.sees_global_money else None

    def explained_by(self, drift: Drift) -> str | None:
        return drift.explained_by if self.reach.sees_global_money else None
