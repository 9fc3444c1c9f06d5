"""What makes two orders the same work, so that it is paid once."""

from __future__ import annotations

import json
from collections.abc import Mapping
from hashlib import sha256
from typing import Any, Final

from domain.job.submission import extension
from domain.settings import Settings

_DEFAULT_OPTIONS: Final = (("version", None), ("version", "latest"), ("disable_cache", None), ("disable_cache", False))
"""Options that the provider is sent, or takes, alike without them: the official SDK names the version each time."""


def work_key(
    content_sha256: str, filename: str, tier: str, options: Mapping[str, Any], *, base_url: str, tenant: str | None
) -> str | None:
    """Equal for the same bytes with the same options, as 64 hex digits; None for an order that wants it done anew.

    The provider tells a file's type by its name's extension, so that belongs to the work.

    Args:
        place: the provider's base URL: what a simulator made is not used for the real one's.
        tenant: whose work it is; None if tenants share their results.
    """
    if options.get("disable_cache"):
        return None
    effective = {name: value for name, value in options.items() if (name, value) not in _DEFAULT_OPTIONS}
    return _digest(content_sha256, extension(filename), tier, effective, base_url, tenant)


def submission_tag(content_sha256: str, filename: str, tier: str, options: Mapping[str, Any], tenant: str) -> str:
    """What an order is, as 32 hex digits that go to the provider with it: another order may have the same id."""
    return _digest(content_sha256, extension(filename), tier, options, tenant)[:32]


def _digest(*values: Any) -> str:
    return sha256(json.dumps(values, sort_keys=True, separators=(",", ":")).encode()).hexdigest()


def work_key_for(
    settings: Settings, content_sha256: str, filename: str, tier: str, options: Mapping[str, Any], tenant: str
) -> str | None:
    """`work_key` as an installation is set; None also if results are not used again there."""
    if not settings.reuse_seconds:
        return None
    scope = None if settings.reuse_across_tenants else tenant
    return work_key(content_sha256, filename, tier, options, base_url=settings.base_url, tenant=scope)
