"""Whether what something costs fits the budgets, and when it would if not.

This looks ahead; it holds nothing. Only the ledger's UPDATE decides, and others may take what is free now.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Final
from zoneinfo import ZoneInfo

from domain.money.amounts import USD_PER_CREDIT, ZERO, Millicredits, format_usd, name_credits, to_usd
from domain.money.budgets import BudgetKey, window_at

FURTHEST: Final = timedelta(days=3653)
"""How far is looked ahead."""
MOST_LOOKS: Final = 100_000
"""How many windows are looked into for all amounts together, which takes a second or so."""


@dataclass(frozen=True)
class Room:
    """What a budget allows.

    Args:
        amount: the limit of each window.
        extra: granted on top until `extra_until`.
        taken: held and spent in the current window.
    """

    key: BudgetKey
    amount: Millicredits
    taken: Millicredits = ZERO
    extra: Millicredits = ZERO
    extra_until: datetime | None = None

    def limit_at(self, moment: datetime) -> Millicredits:
        """The limit in force at a moment."""
        granted = self.extra_until is not None and moment < self.extra_until
        return Millicredits(self.amount + (self.extra if granted else 0))


@dataclass(frozen=True)
class Fit:
    """What becomes of one amount.

    Args:
        fits: it could start now.
        starts_at: when it could start, if nothing else is ordered before; None is never.
        reason: one sentence that says why not now; empty if it fits.
    """

    fits: bool
    starts_at: datetime | None
    reason: str = ""


@dataclass
class Outlook:
    """The budgets as they will be, one amount after the other.

    Args:
        rooms: every budget with a limit that applies.
    """

    rooms: Sequence[Room]
    now: datetime
    zone: ZoneInfo
    usd_per_credit: Decimal = USD_PER_CREDIT
    _taken: dict[tuple[BudgetKey, str], int] = field(init=False)
    _reached: list[tuple[int, datetime]] = field(init=False, default_factory=list)
    """Amounts, each with the moment before which nothing of its size has room any more; both rise."""
    _looks: int = field(init=False, default=0)

    def __post_init__(self) -> None:
        self._taken = {(room.key, self._window(room, self.now)): room.taken for room in self.rooms}

    def place(self, amount: Millicredits) -> Fit:
        """When an amount could start after those that were placed before; it takes its part of those windows."""
        moment, reason = self.now, ""
        while moment <= self.now + FURTHEST:
            self._looks += 1
            if self._looks > MOST_LOOKS:
                return Fit(False, None, "too many documents are ahead of it to estimate a start time")
            blocking = [room for room in self.rooms if not self._has_room(room, amount, moment)]
            if not blocking:
                self._take(amount, moment)
                self._note(amount, moment)
                return Fit(not reason, moment, reason)
            ends = {room: window_at(room.key.period, moment, self.zone).ends_at for room in blocking}
            for room, end in ends.items():
                if amount > room.limit_at(end):
                    return Fit(False, None, self._never(room, amount, end))
            reason = reason or self._not_now(blocking[0], amount)
            moment = max(*ends.values(), self._earliest(amount))
        self._note(amount, moment)
        return Fit(False, None, "it does not fit in any budget period of the next ten years")

    def _earliest(self, amount: int) -> datetime:
        """What is no larger had no room before: windows only fill up."""
        known = bisect_right(self._reached, amount, key=_amount)
        return self._reached[known - 1][1] if known else self.now

    def _note(self, amount: int, moment: datetime) -> None:
        if moment <= self._earliest(amount):
            return
        first = last = bisect_left(self._reached, amount, key=_amount)
        while last < len(self._reached) and self._reached[last][1] <= moment:
            last += 1
        self._reached[first:last] = [(amount, moment)]

    def _window(self, room: Room, moment: datetime) -> str:
        return window_at(room.key.period, moment, self.zone).name

    def _has_room(self, room: Room, amount: int, moment: datetime) -> bool:
        taken = self._taken.get((room.key, self._window(room, moment)), 0)
        return taken + amount <= room.limit_at(moment)

    def _take(self, amount: int, moment: datetime) -> None:
        for room in self.rooms:
            place = (room.key, self._window(room, moment))
            self._taken[place] = self._taken.get(place, 0) + amount

    def _not_now(self, room: Room, amount: int) -> str:
        if room.key.is_private:
            return f"it costs {self._show(amount)}, more than remains in {room.key.words}"
        taken = self._taken.get((room.key, self._window(room, self.now)), 0)
        free = max(0, room.limit_at(self.now) - taken)
        return f"it costs {self._show(amount)}, but {room.key.words} has {self._show(free)} remaining"

    def _never(self, room: Room, amount: int, moment: datetime) -> str:
        limit = "" if room.key.is_private else f", which is {self._show(room.limit_at(moment))}"
        return f"it costs {self._show(amount)}, more than the whole of {room.key.words}{limit}"

    def _show(self, amount: int) -> str:
        """Both units: a budget may be set in either, and two amounts may round to the same cent."""
        return f"{name_credits(amount)} ({format_usd(to_usd(amount, self.usd_per_credit))})"


def _amount(known: tuple[int, datetime]) -> int:
    return known[0]


def fit_all(
    amounts: Iterable[Millicredits],
    rooms: Sequence[Room],
    *,
    now: datetime,
    zone: ZoneInfo,
    usd_per_credit: Decimal = USD_PER_CREDIT,
) -> list[Fit]:
    """What becomes of each amount, in this order, each taking its part before the next one is looked at."""
    outlook = Outlook(rooms, now, zone, usd_per_credit)
    return [outlook.place(amount) for amount in amounts]
