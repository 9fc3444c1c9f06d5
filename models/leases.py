"""Named, installation-wide leases. A lease prevents duplicate work; no guarantee about money depends on one."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Final
from uuid import UUID

from peewee import SQL

from domain.clock import Clock
from models.db.compiled_queries import Prepared, PreparedUpdate
from models.db.database import reading, writing
from models.service_tables import Setting

LEASE: Final = timedelta(seconds=60)
"""How long a named lease, or a claim on a row's `due_at`, lasts unless it is renewed."""
_RELEASED: Final = datetime(1970, 1, 1, tzinfo=UTC)
_LOCAL_PARSE: Final = "local_parse:"


@dataclass(frozen=True)
class Lease:
    """A row of `setting` that holds the time of the last acquisition or renewal. The holder is not recorded."""

    name: str
    duration: timedelta = LEASE

    def acquire(self, now: datetime) -> bool:
        """Take the lease if it is free or has expired."""
        # A lease far in the future means that the clock was set back. One slightly ahead is valid: its holder read the
        # clock just after we did.
        with writing():
            return bool(_ACQUIRE.run(self.name, now, now - self.duration, now + self.duration))

    def is_held(self, now: datetime) -> bool:
        """True if `acquire` would fail."""
        is_current = (Setting.changed_at > now - self.duration) & (Setting.changed_at <= now + self.duration)
        with reading():
            return bool(Setting.select().where(Setting.name == self.name, is_current).exists())

    def renew(self, now: datetime) -> None:
        """Restart the lease's duration."""
        with writing():
            _SET.run({"changed_at": now}, self.name)

    def expire_at(self, moment: datetime) -> None:
        """Let the lease end at `moment`."""
        self.renew(moment - self.duration)

    def release(self) -> None:
        """Free the lease."""
        self.renew(_RELEASED)

    def delete(self) -> None:
        """Free a lease that is not needed again."""
        with writing():
            Setting.delete().where(Setting.name == self.name).execute()


ADMISSION_ENQUEUED: Final = Lease("waiting_nudged")
"""Held while a `check_waiting` message is in its queue."""
RECONCILE_ENQUEUED: Final = Lease("asking_nudged")
"""Held while a `reconcile` message is in its queue."""
LIST_FAILED: Final = Lease("list_failed")
"""Taken when the provider's job list fails. Until it expires, jobs are polled one by one."""
SCAN_REQUESTED: Final = Lease("scan_requested")
"""Held from the scheduler's request for an orphan scan until a worker starts it."""
ORPHAN_SCAN: Final = Lease("round_claimed")
"""Held while the provider's job list is compared with the database."""
SHARED_SEARCH: Final = Lease("list_claimed")
"""Held while a long job list is searched for in-doubt attempts that can share a listing."""
UNSHARED_SEARCH: Final = Lease("list_claimed_for_others")
"""The same for attempts of ended jobs or of another API key, which would otherwise starve the shared search."""


def local_parse_lease(job_id: UUID) -> Lease:
    """Held while a worker parses or classifies a job's pages. A job's `due_at` cannot stop a duplicate message."""
    return Lease(f"{_LOCAL_PARSE}{job_id}")


def delete_local_parse_leases() -> None:
    """Free every job's `local_parse_lease`."""
    with writing():
        Setting.delete().where(Setting.name.startswith(_LOCAL_PARSE)).execute()


def renewing[T](rows: Iterable[T], clock: Clock, renew: Callable[[datetime], None]) -> Iterator[T]:
    """Yield the rows, calling `renew(now)` after each quarter of `LEASE`. A holder that stalls stops renewing."""
    renewed_at = clock()
    for row in rows:
        if (now := clock()) - renewed_at >= LEASE / 4:
            renew(now)
            renewed_at = now
        yield row


def _acquire(name: Any, now: Any, expired: Any, future: Any) -> Any:
    return (
        Setting.insert(name=name, value=SQL("'{}'"), changed_at=now, changed_by="clock")
        .on_conflict(
            conflict_target=[Setting.name],
            preserve=[Setting.changed_at],
            where=(Setting.changed_at <= expired) | (Setting.changed_at > future),
        )
        .returning()
    )


_ACQUIRE: Final[Prepared[Any]] = Prepared(_acquire, Setting.name, *[Setting.changed_at] * 3)
_SET: Final = PreparedUpdate(Setting, lambda name: Setting.name == name, Setting.name)
