"""A slot in use is a lease: its process renews it, and those of a process that was killed run out by themselves."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Final

from domain.clock import Clock
from domain.ratelimit.policy import ABANDONED_AFTER, PERMIT_LEASE, Route
from models.db.compiled_queries import Prepared, PreparedUpdate
from models.db.database import writing
from models.service_tables import Slot


class PermitLeases:
    """The slots that the threads of one process are using.

    Args:
        clock: the database's own time.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._held = set[int]()
        self._held_before = set[int]()

    def hold(self, slot_id: int) -> None:
        """Renew this one from now on."""
        self._held.add(slot_id)

    def release(self, slot_id: int) -> None:
        """Renew it no more: it runs out unless its end is put on record."""
        self._held.discard(slot_id)

    def renew(self) -> None:
        """Renew those that were held the last time too, so that a quick call costs no write. For one thread only.

        Raises:
            StoreUnavailable: the database is away.
        """
        before, self._held_before = self._held_before, self._held.copy()
        for slot_id in before & self._held_before:
            now = self._clock()
            # Without the limiter's lock, which a frozen process may have; row by row, so that there is no deadlock.
            with writing():
                if not _UNENDED.run({"at": now}, slot_id):
                    self.release(slot_id)

    def expire(self, now: datetime) -> None:
        """End the calls whose lease has run out, or that are beyond the client's deadline. Under the limiter's lock."""
        for slot in _BEGUN.rows(now - PERMIT_LEASE):
            ends_at = slot.used_at + ABANDONED_AFTER[Route(slot.route)]
            # Of its own calls a process knows that they go on, also if it could not renew them.
            if slot.slot_id not in self._held:
                ends_at = min(ends_at, slot.at + PERMIT_LEASE)
            if ends_at <= now:
                _UNENDED.run({"done_at": ends_at, "outcome": "lost"}, slot.slot_id)


def end_all_calls(now: datetime) -> None:
    """For the only process of an installation when it starts: nobody is making the calls of the last one.

    Raises:
        StoreUnavailable: the database is away.
    """
    with writing():
        Slot.update(done_at=now, outcome="lost").where(*_begun(now)).execute()


def _begun(before: Any) -> tuple[Any, ...]:
    # The index of calls that have not ended begins with the route.
    return Slot.route.in_(list(Route)), Slot.done_at.is_null(), Slot.used_at <= before


_BEGUN: Final[Prepared[Any]] = Prepared(
    lambda before: Slot.select(Slot.slot_id, Slot.route, Slot.at, Slot.used_at).where(*_begun(before)), Slot.used_at
)
_UNENDED: Final = PreparedUpdate(Slot, lambda slot_id: (Slot.slot_id == slot_id) & Slot.done_at.is_null(), Slot.slot_id)
