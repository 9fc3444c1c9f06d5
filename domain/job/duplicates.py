"""The keys that identify duplicate submissions, so that the same work is paid for once."""

from __future__ import annotations

import json
from collections.abc import Mapping
from hashlib import sha256
from typing import Any, Final

from domain.job.local_version import FIRST_LOCAL_VERSION, LOCAL_VERSION
from domain.job.submission import extension
from domain.settings import Settings

_DEFAULT_OPTIONS: Final = (("version", None), ("version", "latest"), ("disable_cache", None), ("disable_cache", False))
"""Values that mean the same as omitting the option. The official SDK always sends a version."""


def effective_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """The options without those that only spell out a default."""
    return {name: value for name, value in options.items() if (name, value) not in _DEFAULT_OPTIONS}


def keyed_options(
    options: Mapping[str, Any], *, is_routed: bool, local_version: int = LOCAL_VERSION
) -> Mapping[str, Any]:
    """The options to build a key from.

    Routed work gets other keys, so that no unrouted job ever takes its result, and so does each version of the local
    parser.
    """
    if not is_routed:
        return options
    return {**options, "routing": "auto" if local_version == FIRST_LOCAL_VERSION else f"auto-{local_version}"}


def work_key(
    content_sha256: str, filename: str, tier: str, options: Mapping[str, Any], *, base_url: str, tenant: str | None
) -> str | None:
    """A hash of the content and options, as 64 hex digits; None if the submission disables the cache.

    It includes the file extension, from which the provider detects the file type.

    Args:
        base_url: the provider's address, so that a simulator's results are never reused for the real provider.
        tenant: None if tenants share results.
    """
    if options.get("disable_cache"):
        return None
    return _digest(content_sha256, extension(filename), tier, effective_options(options), base_url, tenant)


def submission_tag(content_sha256: str, filename: str, tier: str, options: Mapping[str, Any], tenant: str) -> str:
    """32 hex digits, sent to the provider, that tell apart different submissions with the same document id."""
    return _digest(content_sha256, extension(filename), tier, options, tenant)[:32]


def _digest(*values: Any) -> str:
    return sha256(json.dumps(values, sort_keys=True, separators=(",", ":")).encode()).hexdigest()


def work_key_for(
    settings: Settings, content_sha256: str, filename: str, tier: str, options: Mapping[str, Any], tenant: str
) -> str | None:
    """`work_key` under the given settings; None if they turn reuse off."""
    if not settings.reuse_seconds:
        return None
    scope = None if settings.reuse_across_tenants else tenant
    return work_key(content_sha256, filename, tier, options, base_url=settings.base_url, tenant=scope)
