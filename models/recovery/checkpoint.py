"""When the provider's list was last compared with what is on record, and what a restored copy must wait for."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from peewee import fn

from domain.clock import format_utc, parse_utc
from models.admin.audit_log import OPERATOR, ChangeKind, record_change
from models.admin.runtime_settings import find_setting, put_setting
from models.db.database import reading, transaction
from models.recovery.sent_attempts import last_sent_at
from models.service_tables import Setting
from models.tables import History

SCAN_INTERVAL: Final = timedelta(hours=1)
"""Between two comparisons."""
FIRST_SCAN_PERIOD: Final = timedelta(hours=24)
"""How far back the first one goes."""
MARGIN: Final = timedelta(hours=1)
"""How far before the last one, or before the copy was made, the list is asked for: clocks differ, and lists lag."""
_CHECKPOINT: Final = "round"
_RESTORED: Final = "restored"


@dataclass(frozen=True)
class Restored:
    """The database is an older copy: the provider may have made jobs that it does not know of.

    Args:
        copied_at: its newest entry.
        at: when it was restored.
    """

    copied_at: datetime
    at: datetime


def mark_restored(now: datetime) -> Restored:
    """Say that the database is an older copy. Nothing is paid until the provider's list was compared with it.

    Raises:
        StoreUnavailable: the database is away.
    """
    with transaction():
        copied_at = History.select(fn.MAX(History.at)).scalar() or now
        earlier = read_restored()
        if earlier is not None:
            # What that copy did not know of is not found yet: its own entries since then say nothing about it.
            copied_at = min(copied_at, earlier.copied_at)
        restored = Restored(min(copied_at, now), now)
        put_setting(_RESTORED, {"copied_at": format_utc(restored.copied_at)}, OPERATOR, now)
        record_change(
            ChangeKind.RESTORED, "database", who=OPERATOR, now=now, after={"copied_at": format_utc(copied_at)}
        )
    return restored


def unmark_restored(now: datetime) -> bool:
    """Say that the database is no older copy after all; False if nobody said that it was, or the search has ended.

    Raises:
        StoreUnavailable: the database is away.
    """
    with transaction():
        row = find_setting(_RESTORED)
        if row is None:
            return False
        Setting.delete().where(Setting.name == _RESTORED).execute()
        record_change(ChangeKind.RESTORED, "database", who=OPERATOR, now=now, before=row.value)
    return True


def read_restored() -> Restored | None:
    """What a restored copy still waits for; None if this is none, or all was found.

    Raises:
        StoreUnavailable: the database is away.
    """
    with reading():
        row = find_setting(_RESTORED)
    return None if row is None else Restored(parse_utc(row.value["copied_at"]), row.changed_at)


@dataclass(frozen=True)
class Scan:
    """A comparison of the provider's list with what is on record.

    Args:
        at: when it is time for it.
        since: from when on the list is asked for.
        restored_at: since when the database is an older copy, whose gap it must show; None if it is none.
    """

    at: datetime
    since: datetime
    restored_at: datetime | None = None


def next_scan(now: datetime, doubt_period: timedelta) -> Scan | None:
    """The next comparison; None if nobody can say yet when that is.

    Args:
        doubt: how long a slow request may still land: a restored copy's processes may have sent some in the end.

    Raises:
        StoreUnavailable: the database is away.
    """
    restored = read_restored()
    if restored is not None:
        return Scan(restored.at + doubt_period, restored.copied_at - MARGIN, restored.at)
    with reading():
        last = find_setting(_CHECKPOINT)
    if last is not None and last.changed_at <= now < last.changed_at + SCAN_INTERVAL:
        return None
    since: datetime = (now - FIRST_SCAN_PERIOD if last is None else min(last.changed_at, now)) - MARGIN
    sent_at = last_sent_at()
    return Scan(now, since) if sent_at is not None and sent_at >= since else None


def finish_scan(began: datetime, *, all_cancelled: bool) -> None:
    """A complete list that was begun at `began` has been compared.

    Raises:
        StoreUnavailable: the database is away.
    """
    with transaction():
        if all_cancelled:
            put_setting(_CHECKPOINT, {}, "reconciler", began)
        Setting.delete().where(Setting.name == _RESTORED, Setting.changed_at <= began).execute()
