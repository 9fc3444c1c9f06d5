"""Reads when and where an appointment or a meeting takes place. The layouts follow Microsoft's [MS-OXOCAL]."""

import calendar
import struct
from datetime import UTC, datetime, timedelta, timezone
from email.utils import format_datetime
from enum import IntEnum
from typing import Final, NamedTuple
from uuid import UUID

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.outlook.properties import Properties, Tag

_PROPERTY_SET: Final = UUID("00062002-0000-0000-c000-000000000046")
_ZONE_RULE: Final = struct.Struct("<6xH14x3i16s16s")
"""The first year, the minutes behind UTC, what winter and summer add to them, and the starts of winter and summer."""
_ZONE_CHANGE: Final = struct.Struct("<2x5H4x")
"""The month, the day of the week from Sunday on, which of those days (5 is the last), the hour and the minute."""
_HALF_DAY: Final = timedelta(hours=12)


class _Name(IntEnum):
    LOCATION = 0x8208
    START = 0x820D
    END = 0x820E
    IS_ALL_DAY = 0x8215
    IS_RECURRING = 0x8223
    REPLACED_START = 0x8228
    RECURRENCE = 0x8232
    START_ZONE = 0x825E
    END_ZONE = 0x825F


class _ZoneRule(NamedTuple):
    first_year: int
    bias_min: int
    winter_bias_min: int
    summer_bias_min: int
    winter_start: bytes
    summer_start: bytes


def read_appointment(item: Properties) -> list[tuple[str, str]]:
    """Return the name and the value of each field. Times are in the appointment's own zone, or else in UTC."""
    stored = item.file.named_tags(_PROPERTY_SET)
    tags = {name: stored.get(name, 0) for name in _Name}
    start = item.time(tags[_Name.START]) or item.time(Tag.START)
    end = item.time(tags[_Name.END]) or item.time(Tag.END)
    start_zone = item.binary(tags[_Name.START_ZONE])
    end_zone = item.binary(tags[_Name.END_ZONE]) or start_zone
    is_all_day = item.flag(tags[_Name.IS_ALL_DAY])
    fields = []
    if start is not None:
        start = _in_zone(start, start_zone)
        # A whole day runs from midnight to midnight. Its noon has the right date even if the zone is not known.
        fields.append(("Start", _whole_day(start + _HALF_DAY) if is_all_day else format_datetime(start)))
    if end is not None:
        end = _in_zone(end, end_zone)
        fields.append(("End", _whole_day(end - _HALF_DAY) if is_all_day else format_datetime(end)))
    if replaced := item.time(tags[_Name.REPLACED_START]):  # one changed date of a series
        fields.append(("Replaces", format_datetime(_in_zone(replaced, start_zone))))
    recurrence = item.line(tags[_Name.RECURRENCE])
    if item.flag(tags[_Name.IS_RECURRING]) and not recurrence:
        note_caveat(Caveat.UNREAD_FIELD, "The appointment repeats, but only its first date was read.")
    return [*fields, ("Repeats", recurrence), ("Location", item.line(tags[_Name.LOCATION]))]


def _whole_day(noon: datetime) -> str:
    day = format_datetime(noon).rsplit(maxsplit=2)[0]
    return f"{day} (all day)"


def _in_zone(time: datetime, definition: bytes) -> datetime:
    """Convert a time. It stays in UTC if the zone's definition is missing or damaged."""
    try:
        return time.astimezone(timezone(_offset(time, definition)))
    except IndexError, OverflowError, ValueError, struct.error:
        return time


def _offset(time: datetime, definition: bytes) -> timedelta:
    (header_bytes,) = struct.unpack_from("<2xH", definition)
    rules = [_ZoneRule(*values) for values in _ZONE_RULE.iter_unpack(definition[4 + header_bytes :])]
    rule = next((rule for rule in reversed(rules) if rule.first_year <= time.year), rules[0])
    winter_offset = -timedelta(minutes=rule.bias_min + rule.winter_bias_min)
    summer_offset = -timedelta(minutes=rule.bias_min + rule.summer_bias_min)
    has_summer_time = _ZONE_CHANGE.unpack(rule.summer_start)[0] != 0
    if not has_summer_time:
        return winter_offset
    summer_start = _clock_at_change(time.year, rule.summer_start) - winter_offset
    winter_start = _clock_at_change(time.year, rule.winter_start) - summer_offset
    if summer_start < winter_start:
        return summer_offset if summer_start <= time < winter_start else winter_offset
    return winter_offset if winter_start <= time < summer_start else summer_offset  # south of the equator


def _clock_at_change(year: int, change: bytes) -> datetime:
    """Return what the clocks show when they are changed, as if that were UTC."""
    month, weekday, occurrence, hour, minute = _ZONE_CHANGE.unpack(change)
    weeks = calendar.Calendar(calendar.SUNDAY).monthdayscalendar(year, month)
    days = [week[weekday] for week in weeks if week[weekday]]
    return datetime(year, month, days[:occurrence][-1], hour, minute, tzinfo=UTC)
