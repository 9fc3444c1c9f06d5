"""The provider's parser versions: a worker fetches them, and the gateway serves this copy."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from domain.clock import format_utc, parse_utc
from models.admin.runtime_settings import find_setting, put_setting

_NAME: Final = "provider_versions"


@dataclass(frozen=True)
class StoredVersions:
    """The provider's last response, if any, and when to refresh it."""

    versions: Mapping[str, Any] | None = None
    refresh_at: datetime | None = None

    def is_due(self, now: datetime) -> bool:
        """True if the copy should be refreshed."""
        return self.refresh_at is None or self.refresh_at <= now


def read_versions() -> StoredVersions:
    """The stored copy."""
    row = find_setting(_NAME)
    return (
        StoredVersions() if row is None else StoredVersions(row.value["versions"], parse_utc(row.value["refresh_at"]))
    )


def store_versions(versions: Mapping[str, Any] | None, *, refresh_at: datetime, now: datetime) -> None:
    """Replace the stored copy."""
    put_setting(_NAME, {"versions": versions, "refresh_at": format_utc(refresh_at)}, "provider", now)
