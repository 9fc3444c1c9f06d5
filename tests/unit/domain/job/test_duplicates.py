"""The work key that identifies duplicate submissions."""

from __future__ import annotations

from typing import Any

import pytest

from domain.job.duplicates import submission_tag, work_key, work_key_for
from domain.settings import read_settings

CONTENT_SHA256 = "0" * 64
FIELDS: dict[str, Any] = {
    "content_sha256": CONTENT_SHA256,
    "filename": "a.pdf",
    "tier": "fast",
    "options": {"b": 1, "a": {"y": 1, "x": 2}},
    "base_url": "https://one",
    "tenant": "acme",
}
WORK_KEY, TAG = "677802bca0cd05cfcfcb7616360b75ba795a51cdd10253dfb7e917f960ada0c0", "b941626c61cefc5c7d2b57839ca80273"
OTHERS: list[dict[str, Any]] = [
    {"content_sha256": "1" * 64},
    {"filename": "a.txt"},
    {"tier": "agentic"},
    {"options": {}},
    {"base_url": "https://two"},
    {"tenant": "globex"},
    {"tenant": None},
]


def test_the_same_work_has_the_same_key() -> None:
    """The key is pinned, so that results are still found after an upgrade."""
    same = {"filename": "other.PDF", "options": {"a": {"x": 2, "y": 1}, "b": 1}}
    assert work_key(**FIELDS) == work_key(**FIELDS | same) == WORK_KEY
    assert submission_tag(*(FIELDS[name] for name in FIELDS if name != "base_url")) == TAG


@pytest.mark.parametrize("other", OTHERS, ids=str)
def test_different_work_has_a_different_key(other: dict[str, Any]) -> None:
    assert work_key(**FIELDS | other) not in {WORK_KEY, None}
    if "base_url" not in other:
        assert submission_tag(*((FIELDS | other)[name] for name in FIELDS if name != "base_url")) != TAG


@pytest.mark.parametrize("said", [{"version": "latest"}, {"version": None}, {"disable_cache": False}], ids=str)
def test_explicit_default_options_do_not_change_the_key(said: dict[str, Any]) -> None:
    """The same request may arrive through the native API and through the official SDK."""
    assert work_key(**FIELDS | {"options": FIELDS["options"] | said}) == WORK_KEY
    assert work_key(**FIELDS | {"options": FIELDS["options"] | {"version": "2026-01-08"}}) != WORK_KEY


def test_disable_cache_prevents_reuse() -> None:
    assert work_key(**FIELDS | {"options": {"disable_cache": True}}) is None
    assert work_key(**FIELDS | {"options": {"disable_cache": False}}) is not None


def test_settings_control_the_scope_of_reuse() -> None:
    def key(tenant: str, **environment: str) -> str | None:
        return work_key_for(read_settings(environment, None), CONTENT_SHA256, "a.pdf", "fast", {}, tenant)

    assert key("acme") != key("globex")
    shared = {"PARSEGATE_REUSE_ACROSS_TENANTS": "true"}
    assert key("acme", **shared) == key("globex", **shared) != key("acme")
    assert key("acme", PARSEGATE_REUSE_SECONDS="0") is None
    assert key("acme", LLAMA_CLOUD_BASE_URL="http://127.0.0.1:1") != key("acme"), "a simulator's result is no real one"
