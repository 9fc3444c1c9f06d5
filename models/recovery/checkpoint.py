"""The reconciliation checkpoint, and the freeze on payments after a database restore."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from peewee import fn

from domain.clock import format_utc, parse_utc
from models.admin.audit_log import OPERATOR, ChangeKind, record_change
from models.admin.runtime_settings import RESTORED, find_setting, put_setting
from models.db.database import transaction
from models.jobs.attempts import last_sent_at
from models.service_tables import Setting
from models.tables import History

SCAN_INTERVAL: Final = timedelta(hours=1)
FIRST_SCAN_PERIOD: Final = timedelta(hours=24)
MARGIN: Final = timedelta(hours=1)
"""How long before the checkpoint or the backup a scan starts, to allow for clock skew and list lag."""
_CHECKPOINT: Final = "round"


@dataclass(frozen=True)
class Restored:
    """A restore at `at` of a backup whose newest entry is from `copied_at`. Later provider jobs are unknown to it."""

    copied_at: datetime
    at: datetime


def mark_restored(now: datetime) -> Restored:
    """Record a restore. Nothing is paid for until the provider's job list has been compared with the database."""
    with transaction():
        copied_at = History.select(fn.MAX(History.at)).scalar() or now
        earlier = read_restored()
        if earlier is not None:
            # The earlier restore's gap has not been searched yet, so keep covering it.
            copied_at = min(copied_at, earlier.copied_at)
        restored = Restored(min(copied_at, now), now)
        put_setting(RESTORED, {"copied_at": format_utc(restored.copied_at)}, OPERATOR, now)
        record_change(
            ChangeKind.RESTORED, "database", initiator=OPERATOR, now=now, after={"copied_at": format_utc(copied_at)}
        )
    return restored


def unmark_restored(now: datetime) -> bool:
    """Undo `mark_restored`. Return False if no restore is pending."""
    with transaction():
        row = find_setting(RESTORED)
        if row is None:
            return False
        Setting.delete().where(Setting.name == RESTORED).execute()
        record_change(ChangeKind.RESTORED, "database", initiator=OPERATOR, now=now, before=row.value)
    return True


def read_restored() -> Restored | None:
    """Return the restore whose scan is still pending, or None."""
    row = find_setting(RESTORED)
    return None if row is None else Restored(parse_utc(row.value["copied_at"]), row.changed_at)


@dataclass(frozen=True)
class Scan:
    """A comparison of the provider's jobs created after `since` with the database, due at `at`.

    `restored_at` is set if the scan must cover the gap left by a restore.
    """

    at: datetime
    since: datetime
    restored_at: datetime | None = None


def next_scan(now: datetime, doubt_period: timedelta) -> Scan | None:
    """Return the next scan, or None if none is needed yet.

    After a restore it waits for `doubt_period`, because requests sent just before may still arrive.
    """
    restored = read_restored()
    if restored is not None:
        return Scan(restored.at + doubt_period, restored.copied_at - MARGIN, restored.at)
    last = find_setting(_CHECKPOINT)
    if last is not None and last.changed_at <= now < last.changed_at + SCAN_INTERVAL:
        return None
    since: datetime = (now - FIRST_SCAN_PERIOD if last is None else min(last.changed_at, now)) - MARGIN
    sent_at = last_sent_at()
    return Scan(now, since) if sent_at is not None and sent_at >= since else None


def finish_scan(began: datetime, *, all_cancelled: bool) -> None:
    """Record a complete scan that started at `began`, and lift the freeze of any restore before then."""
    with transaction():
        if all_cancelled:
            put_setting(_CHECKPOINT, {}, "reconciler", began)
        Setting.delete().where(Setting.name == RESTORED, Setting.changed_at <= began).execute()
