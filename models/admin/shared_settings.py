"""Notices a process whose settings differ from those that every process on PostgreSQL should share.

Only fingerprints are stored. A difference is never refused, because people change these settings on purpose.
"""

from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import Final

from domain.settings import SIMULATOR_KEY, Settings, setting_names
from models.admin.runtime_settings import find_setting, put_setting
from models.db.database import is_postgres, server_now

ADVICE: Final = "Either value may be the wrong one, so check every process. If you changed it for all, ignore this."
FINGERPRINT_DIGITS: Final = 16
_CONSEQUENCES: Final = {
    "budget_timezone": "With two time zones, a process can spend tomorrow's budget today.",
    "api_key": "Another project's key cannot fetch the results of jobs that were already sent.",
    "secret_key": "With two keys, some webhooks are rejected and some callbacks have a wrong signature.",
}


def describe_differences(settings: Settings) -> list[str]:
    """Return a warning for each setting that differs from the last recorded one.

    Two lists of secret keys agree if they share a key, as at each step of a rotation.
    """
    warnings = []
    for field, values in _shared_values(settings).items():
        row = find_setting(_row_name(field))
        if row is not None and set(row.value).isdisjoint(_fingerprints(field, values)):
            warnings.append(
                f"{setting_names(field)[0]} differs from the value that a process used at "
                f"{row.changed_at:%Y-%m-%d %H:%M:%S} UTC. {_CONSEQUENCES[field]}"
            )
    return warnings


def record_settings(settings: Settings) -> None:
    """Record the settings of a process that starts."""
    for field, values in _shared_values(settings).items():
        _record(field, values)


def record_rotated_key(key: bytes) -> None:
    """Record the key that a rotation ends with. After a leak, no process may have started with both keys."""
    _record("secret_key", [key])


def _shared_values(settings: Settings) -> dict[str, Sequence[bytes]]:
    """The values of each setting that this process has."""
    values: dict[str, Sequence[bytes]] = {"budget_timezone": [settings.budget_timezone.key.encode()]}
    if settings.api_key is not None and settings.api_key.get_secret_value() != SIMULATOR_KEY:
        values["api_key"] = [settings.api_key.get_secret_value().encode()]
    if settings.secret_key:
        values["secret_key"] = settings.secret_key_bytes
    return values


def _record(field: str, values: Iterable[bytes]) -> None:
    if is_postgres():
        put_setting(_row_name(field), _fingerprints(field, values), "parsegate", server_now())


def _row_name(field: str) -> str:
    return f"fingerprint:{field}"


def _fingerprints(field: str, values: Iterable[bytes]) -> list[str]:
    prefix = f"parsegate fingerprint of {field}:".encode()
    return [sha256(prefix + value).hexdigest()[:FINGERPRINT_DIGITS] for value in values]
