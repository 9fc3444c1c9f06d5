"""What is switched while running, in force on every process within a second: the mode, and who this instance is."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final, Generic, TypeVar
from uuid import uuid4

from domain.clock import format_utc, parse_utc
from domain.settings import Mode
from models.admin.audit_log import ChangeKind, record_change
from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.service_tables import Setting

_T = TypeVar("_T")

CACHE_S: Final = 0.5
"""How long a process may go on with what it last read, in seconds."""


@dataclass(frozen=True)
class EffectiveMode:
    """The mode in force.

    Args:
        mode: the mode.
        source: where it comes from, for people.
    """

    mode: Mode
    source: str


_SETTING: Final[Prepared[Setting]] = Prepared(lambda name: Setting.select().where(Setting.name == name), Setting.name)


def find_setting(name: str) -> Setting | None:
    """What was put under a name, or None. Call it inside `reading` or a transaction."""
    return _SETTING.first(name)


def check_writable(now: datetime) -> None:
    """See that the database takes changes: one that is full, or was demoted, still answers.

    Raises:
        StoreUnavailable: it does not.
    """
    put_setting("last_probe", {}, "worker", now)


def configure_mode(configured: Mode, *, now: datetime) -> None:
    """Say how who parses is configured: a worker does, when it starts. Another one than before undoes a switch."""
    with transaction():
        known = _workers_mode()
        if known is configured:
            return
        put_setting("workers_mode", configured.value, "worker", now)
        switch = find_setting("mode")
        if known is None and switch is not None:
            # Switched before the first worker started: that holds for it too.
            put_setting("mode", switch.value | {"over": configured.value}, switch.changed_by, switch.changed_at)
        elif switch is not None:
            switch.delete_instance()


def set_mode(mode: Mode, configured: Mode, *, who: str, now: datetime) -> None:
    """Switch the mode. It holds until the configured mode itself is changed.

    Args:
        configured: what this process's settings say; those of the workers count, if one has ever started.
    """
    with transaction():
        before = effective_mode(configured).mode.value
        put_setting("mode", {"mode": mode.value, "over": (_workers_mode() or configured).value}, who, now)
        record_change(ChangeKind.MODE, "mode", who=who, now=now, before=before, after=mode.value)


def effective_mode(configured: Mode, source: str = "setting") -> EffectiveMode:
    """The mode by which the workers go, whatever the settings of this process say.

    Args:
        configured: the mode that they say; it counts while no worker has ever started.
        source: where that one comes from.
    """
    with reading():
        known = _workers_mode()
    return read_mode(configured, source) if known in {None, configured} else read_mode(known, "the workers' setting")


def _workers_mode() -> Mode | None:
    row = find_setting("workers_mode")
    return None if row is None else Mode(row.value)


def read_mode(configured: Mode, source: str = "setting") -> EffectiveMode:
    """The mode in force where these are the workers' settings: as switched, unless the setting was changed since.

    It is a part of `mode_in_force`, which knows theirs: ask that one.

    Args:
        configured: the mode that the settings say.
        source: where that one comes from.
    """
    with reading():
        row = find_setting("mode")
    if row is None or row.value["over"] != configured.value:
        return EffectiveMode(configured, source)
    return EffectiveMode(Mode(row.value["mode"]), f"set by {row.changed_by} at {row.changed_at:%Y-%m-%d %H:%M:%S} UTC")


class Cached(Generic[_T]):
    """Something that is read from the database again by whoever asks when `CACHE_S` seconds have passed.

    Args:
        read: from the database; no lock is held meanwhile, so a slow one holds up nobody else.
        monotonic: seconds on a clock that never goes back.
    """

    def __init__(self, read: Callable[[], _T], monotonic: Callable[[], float] = time.monotonic) -> None:
        self._read, self._monotonic = read, monotonic
        self._entry: tuple[float, _T] | None = None

    def __call__(self) -> _T:
        """What is in force.

        Raises:
            StoreUnavailable: the database is away.
        """
        entry, now = self._entry, self._monotonic()
        if entry is not None and now - entry[0] < CACHE_S:
            return entry[1]
        value = self._read()
        # What was asked for earlier and took longer does not go over what is newer.
        if self._entry is None or self._entry[0] <= now:
            self._entry = (now, value)
        return value

    def invalidate(self) -> None:
        """Read it anew the next time: this process has changed it, or needs it as it is now."""
        self._entry = None


class CachedMode(Cached[Mode]):
    """The mode in force.

    Args:
        configured: the mode that the settings say.
    """

    def __init__(
        self, configured: Mode, monotonic: Callable[[], float], read: Callable[[Mode], EffectiveMode] = effective_mode
    ) -> None:
        super().__init__(lambda: read(configured).mode, monotonic)


@dataclass(frozen=True)
class Exhausted:
    """The provider's account has no credits left (402).

    Args:
        until: nothing is sent before.
        said: the provider's words.
    """

    until: datetime
    message: str


def mark_exhausted(until: datetime, message: str, *, now: datetime) -> bool:
    """Remember that the provider's account has no credits left; False if that was known. Call it in a transaction."""
    known = read_exhausted()
    if known is not None and now < known.until:
        return False
    put_setting("account", {"until": format_utc(until), "said": message[:500]}, "provider", now)
    return True


def read_exhausted() -> Exhausted | None:
    """What the provider last said of its account; it counts until then."""
    with reading():
        row = find_setting("account")
    if row is None:
        return None
    return Exhausted(parse_utc(row.value["until"]), str(row.value["said"]))


def clear_exhausted() -> bool:
    """A person says that there are credits again; False if nobody had said otherwise."""
    with transaction():
        return bool(Setting.delete().where(Setting.name == "account").execute())


def instance_id(now: datetime) -> str:
    """Who this installation is, made once; it marks our jobs at the provider, which other instances may share."""
    with transaction():
        row = find_setting("instance")
        if row is None:
            put_setting("instance", uuid4().hex, "parsegate", now, replace=False)
            row = Setting.get(Setting.name == "instance")
    return str(row.value)


def put_setting(name: str, value: Any, who: str, now: datetime, *, replace: bool = True) -> None:
    """Set what is kept while running.

    Args:
        value: JSON.
        replace: False: if it is set already, it stays as it is.
    """
    insert = Setting.insert(name=name, value=value, changed_at=now, changed_by=who)
    with transaction():
        if replace:
            insert.on_conflict(
                conflict_target=[Setting.name], preserve=[Setting.value, Setting.changed_at, Setting.changed_by]
            ).execute()
        else:
            insert.on_conflict_ignore().execute()
