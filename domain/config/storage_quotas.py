"""The setting that limits each tenant's storage, and sizes in human units."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Final

MIN_FREE_BYTES: Final = 1024 * 1024
"""A refused upload is deleted, so a full disk often has a little room left. Less than this counts as full."""
_DECIMAL_UNITS: Final = {"B": 1, "kB": 10**3, "MB": 10**6, "GB": 10**9, "TB": 10**12}
_UNITS: Final = {name.lower(): size for name, size in _DECIMAL_UNITS.items()} | {
    f"{prefix}ib": 1024**power for power, prefix in enumerate("kmgt", 1)
}
_SIZE: Final = re.compile(r"([0-9]{1,15}(?:\.[0-9]{1,9})?) *([a-z]+)")


@dataclass(frozen=True)
class StorageQuotas:
    """Quotas in bytes; None is unlimited. `default` applies to each tenant that is not in `by_tenant`."""

    default: int | None = None
    by_tenant: Mapping[str, int | None] = field(default_factory=dict)

    def of(self, tenant: str) -> int | None:
        return self.by_tenant.get(tenant, self.default)

    def __str__(self) -> str:
        sizes = {"": self.default} | {f"{tenant}=": size for tenant, size in self.by_tenant.items()}
        return ",".join(name + ("unlimited" if size is None else format_size(size)) for name, size in sizes.items())


NO_QUOTAS: Final = StorageQuotas()


def parse_storage_quotas(text: object) -> StorageQuotas:
    """Parse a list such as ``10GB,acme=50GB,archive=unlimited``. Raise `ValueError` if it is invalid."""
    sizes: dict[str, int | None] = {}
    for entry in str(text).split(","):
        name, equals, size = (part.strip() for part in entry.rpartition("="))
        if equals and not name:
            raise ValueError("must have a tenant's name before each '=', such as acme=50GB")
        limit = _parse_size(size)
        if name in sizes:
            raise ValueError("must have at most one size for each tenant, and one without a tenant")
        sizes[name] = limit
    return StorageQuotas(sizes.pop("", None), sizes)


def _parse_size(text: str) -> int | None:
    if text.lower() == "unlimited":
        return None
    match = _SIZE.fullmatch(text.lower())
    if match is None or match[2] not in _UNITS:
        raise ValueError("must be sizes with a unit (MB, GB, GiB, TB) or 'unlimited', such as 10GB or 10GB,acme=50GB")
    return int(Decimal(match[1]) * _UNITS[match[2]])


def format_size(size: int) -> str:
    """Format bytes in the largest decimal unit that fits, such as ``1.25 GB``."""
    unit = next((name for name, factor in reversed(_DECIMAL_UNITS.items()) if size >= factor), "B")
    return f"{round(size / _DECIMAL_UNITS[unit], 2):g} {unit}"
