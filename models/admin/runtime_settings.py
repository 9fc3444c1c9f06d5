"""Settings that change at run time and reach every process within a second: mode, account status, restore freeze."""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from typing import Any, Final
from uuid import uuid4

from peewee import fn

from domain.clock import format_local, format_utc, parse_utc
from domain.job.local_choice import EffectiveMode
from domain.job.local_switch import LocalSwitch
from domain.settings import Mode, Settings
from models.admin.audit_log import ChangeKind, find_last_change, record_change
from models.db.compiled_queries import Prepared
from models.db.database import advisory_lock, reading, transaction
from models.service_tables import Change, Setting

CACHE_S: Final = 0.5
RESTORED: Final = "restored"
CREDIT_OUTAGE: Final = "credit_outage"
_LEFT_LOCAL_MODE: Final = "left_local_mode"
_WORKERS_CHOSE_LOCAL: Final = "workers_chose_local"
_CHANGED_BY_START: Final = "a worker's start"
_WORKERS_MODE_LOCK: Final = 0x6D6F6465


@dataclass(frozen=True)
class Exhausted:
    """The provider's account is out of credits (402). Nothing is sent before `until`."""

    until: datetime
    message: str


@dataclass(frozen=True)
class Flags:
    """The run-time state that workers check for every message, as of one statement."""

    rows: Mapping[str, Setting]

    def mode(
        self, configured: Mode, source: str = "setting", *, names_local_mode: bool = False, zone: tzinfo = UTC
    ) -> EffectiveMode:
        """Return the mode for a process. `configured` and its `source` count only if no worker has ever started.

        With `names_local_mode`, the process's own setting chooses local mode for the work that it receives. Only a
        switch that was made to override such a setting beats that.
        """
        workers = self.rows.get("workers_mode")
        of_workers = configured if workers is None else Mode(workers.value)
        switch = self.rows.get("mode")
        if switch is not None and _applies(switch, of_workers, names_local_mode=names_local_mode):
            mode = Mode(switch.value["mode"])
            source = f"set by {switch.changed_by} at {format_local(switch.changed_at, zone)}"
            is_local = mode is Mode.LOCAL
            return EffectiveMode(mode, source, is_local_by_choice=is_local, is_local_by_switch=is_local)
        if names_local_mode:
            return EffectiveMode(Mode.LOCAL, source, is_local_by_choice=True)
        if of_workers is not configured:
            source = "the workers' setting"
        return EffectiveMode(of_workers, source, is_local_by_choice=_WORKERS_CHOSE_LOCAL in self.rows)

    @property
    def local_switch(self) -> LocalSwitch | None:
        """The ``mode set local`` that is in effect, if any."""
        row = self.rows.get("mode")
        if row is None or row.value["mode"] != Mode.LOCAL:
            return None
        return LocalSwitch(row.changed_at, row.changed_by)

    @property
    def exhausted(self) -> Exhausted | None:
        """The last out-of-credits record, which may have expired."""
        row = self.rows.get("account")
        return None if row is None else Exhausted(parse_utc(row.value["until"]), str(row.value["said"]))

    @property
    def credits_refused_at(self) -> datetime | None:
        """When the last out-of-credits record was made."""
        row = self.rows.get("account")
        return None if row is None else row.changed_at

    @property
    def credit_outage_since(self) -> datetime | None:
        """When the account ran out of credits, unless it has accepted a job since."""
        row = self.rows.get(CREDIT_OUTAGE)
        return None if row is None else row.changed_at

    @property
    def is_frozen(self) -> bool:
        """True from a database restore until its scan has finished. Nothing may be paid for meanwhile."""
        return RESTORED in self.rows

    @property
    def may_have_orphans(self) -> bool:
        """False if no orphan was ever recorded. A scan records its orphans before it lifts the freeze."""
        return self.is_frozen or ChangeKind.ORPHAN_JOB in self.rows


def _applies(switch: Setting, of_workers: Mode, *, names_local_mode: bool) -> bool:
    """Whether a run-time switch decides a process's mode."""
    if switch.value["mode"] == Mode.LOCAL:
        return True
    overrides_local_setting = of_workers is Mode.LOCAL or switch.value.get("gateway") == Mode.LOCAL
    return switch.value["over"] == of_workers and (overrides_local_setting or not names_local_mode)


def read_flags() -> Flags:
    """Read all flags in one statement. Workers use the cached `Context.flags`."""
    with reading():
        return Flags({row.name: row for row in _FLAGS.rows()})


def _flags_query() -> Any:
    first_orphan = Change.select(fn.MIN(Change.change_id)).where(Change.what == ChangeKind.ORPHAN_JOB)
    orphan = Change.select(Change.what, Change.after, Change.at, Change.initiator).where(
        Change.change_id == first_orphan
    )
    settings = Setting.select(Setting.name, Setting.value, Setting.changed_at, Setting.changed_by)
    names = ["mode", "workers_mode", _WORKERS_CHOSE_LOCAL, "account", CREDIT_OUTAGE, RESTORED]
    return settings.where(Setting.name.in_(names)).union_all(orphan)


_FLAGS: Final[Prepared[Setting]] = Prepared(_flags_query)
_SETTING: Final[Prepared[Setting]] = Prepared(lambda name: Setting.select().where(Setting.name == name), Setting.name)


def find_setting(name: str) -> Setting | None:
    """Return a setting's row, or None."""
    with reading():
        return _SETTING.first(name)


def check_writable(now: datetime) -> None:
    """Raise StoreUnavailable unless the database accepts writes. A full or demoted one still answers reads."""
    put_setting("last_probe", {}, "worker", now)


def configure_mode(
    configured: Mode, *, now: datetime, is_explicit: bool = False, started_at: datetime | None = None
) -> None:
    """Record the configured mode when a worker starts. `_survives_start` says whether a run-time switch stays.

    Args:
        is_explicit: PARSEGATE_MODE names the mode. Otherwise it only reflects whether the worker has an API key.
        started_at: when the worker started, if it had to wait for its store. A mode that was set since is kept.
    """
    with transaction():
        advisory_lock(_WORKERS_MODE_LOCK)  # Workers start together, and one change gets one entry in the audit log.
        later = find_last_change(ChangeKind.MODE, "mode", after=started_at or now, until=now)
        if later is not None and later.initiator == _CHANGED_BY_START:
            return
        _record_workers_choice(is_explicit and configured is Mode.LOCAL, now)
        switch = find_setting("mode")
        if switch is None and workers_mode() is configured:
            return
        before = effective_mode(configured).mode
        keeps_switch = switch is not None and (later is not None or _survives_start(switch, configured))
        put_setting("workers_mode", configured.value, "worker", now)
        if switch is not None and keeps_switch:
            put_setting("mode", switch.value | {"over": configured.value}, switch.changed_by, switch.changed_at)
            return
        if switch is not None:
            switch.delete_instance()
        if before is not configured:
            _record_mode_change(before, configured, _CHANGED_BY_START, now)


def _record_workers_choice(is_local_by_choice: bool, now: datetime) -> None:
    if is_local_by_choice:
        put_setting(_WORKERS_CHOSE_LOCAL, {}, "worker", now, replace=False)
    else:
        Setting.delete().where(Setting.name == _WORKERS_CHOSE_LOCAL).execute()


def _survives_start(switch: Setting, configured: Mode) -> bool:
    """Whether a run-time switch still applies once a worker has started in the `configured` mode.

    Only another switch ends one to local mode. A switch made before the first worker started applies to that one too.
    """
    return switch.value["mode"] == Mode.LOCAL or workers_mode() in {None, configured}


def set_mode(mode: Mode, configured: Mode, *, initiator: str, now: datetime) -> None:
    """Switch the mode of every process. `configured` is the gateway's mode."""
    with transaction():
        advisory_lock(_WORKERS_MODE_LOCK)  # A starting worker must not write the previous switch back.
        before = effective_mode(configured).mode
        value = {"mode": mode.value, "over": (workers_mode() or configured).value, "gateway": configured.value}
        put_setting("mode", value, initiator, now)
        _record_mode_change(before, mode, initiator, now)


def _record_mode_change(before: Mode, after: Mode, initiator: str, now: datetime) -> None:
    record_change(ChangeKind.MODE, "mode", initiator=initiator, now=now, before=before.value, after=after.value)
    if before is Mode.LOCAL and after is not Mode.LOCAL:
        put_setting(_LEFT_LOCAL_MODE, {}, "parsegate", now)


def left_local_mode_at() -> datetime | None:
    """When the mode last changed from local to another, if it ever did."""
    row = find_setting(_LEFT_LOCAL_MODE)
    return None if row is None else row.changed_at


def effective_mode(
    configured: Mode, source: str = "setting", *, names_local_mode: bool = False, zone: tzinfo = UTC
) -> EffectiveMode:
    """Read `Flags.mode` from the database."""
    return read_flags().mode(configured, source, names_local_mode=names_local_mode, zone=zone)


def mode_of_process(settings: Settings | None) -> EffectiveMode:
    """Read the mode for the work that a process with these settings receives. Without them, only the stored one."""
    if settings is None:
        return effective_mode(Mode.REAL)
    return effective_mode(
        settings.effective_mode,
        settings.mode_source,
        names_local_mode=settings.names_local_mode,
        zone=settings.budget_timezone,
    )


def mode_after_start(settings: Settings) -> Mode:
    """The mode that is effective once a worker with these settings has called `configure_mode`."""
    configured = settings.effective_mode
    switch = find_setting("mode")
    if switch is not None and _survives_start(switch, configured):
        return Mode(switch.value["mode"])
    return configured


def workers_mode() -> Mode | None:
    """The configured mode of the worker that started last, or None if none has started."""
    row = find_setting("workers_mode")
    return None if row is None else Mode(row.value)


class Cached[T]:
    """A database value that is cached for `CACHE_S` seconds. No lock is held while it is read."""

    def __init__(self, read: Callable[[], T], monotonic: Callable[[], float] = time.monotonic) -> None:
        self._read, self._monotonic = read, monotonic
        self._entry: tuple[float, T] | None = None

    def __call__(self) -> T:
        entry, now = self._entry, self._monotonic()
        if entry is not None and now - entry[0] < CACHE_S:
            return entry[1]
        value = self._read()
        # A slow, earlier read must not overwrite a newer value.
        if self._entry is None or self._entry[0] <= now:
            self._entry = (now, value)
        return value

    def invalidate(self) -> None:
        self._entry = None


def mark_exhausted(until: datetime, message: str, *, now: datetime) -> bool:
    """Pause sending for lack of credits. Return False if it is paused already. Call it in a transaction."""
    known = read_exhausted()
    if known is not None and now < known.until:
        return False
    put_setting("account", {"until": format_utc(until), "said": message[:500]}, "provider", now)
    return True


def read_exhausted() -> Exhausted | None:
    """Return the last out-of-credits record, which may have expired."""
    return read_flags().exhausted


def clear_exhausted() -> bool:
    """End the pause for lack of credits. Return False if there was none."""
    with transaction():
        return bool(Setting.delete().where(Setting.name == "account").execute())


def instance_id(now: datetime) -> str:
    """Return this installation's id, creating it once. It tags our jobs in a provider account that others may share."""
    with transaction():
        row = find_setting("instance")
        if row is None:
            put_setting("instance", uuid4().hex, "parsegate", now, replace=False)
            row = Setting.get(Setting.name == "instance")
    return str(row.value)


def put_setting(name: str, value: Any, initiator: str, now: datetime, *, replace: bool = True) -> None:
    """Store a JSON value. With `replace=False`, an existing value is kept."""
    insert = Setting.insert(name=name, value=value, changed_at=now, changed_by=initiator)
    with transaction():
        if replace:
            insert.on_conflict(
                conflict_target=[Setting.name], preserve=[Setting.value, Setting.changed_at, Setting.changed_by]
            ).execute()
        else:
            insert.on_conflict_ignore().execute()
