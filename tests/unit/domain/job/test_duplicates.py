"""What makes two orders the same work, and what tells them apart."""

from __future__ import annotations

from typing import Any

import pytest

from domain.job.duplicates import submission_tag, work_key, work_key_for
from domain.settings import read_settings

BYTES = "0" * 64
SAID: dict[str, Any] = {
    "content_sha256": BYTES,
    "filename": "a.pdf",
    "tier": "fast",
    "options": {"b": 1, "a": {"y": 1, "x": 2}},
    "base_url": "https://one",
    "tenant": "acme",
}
WORK, MARK = "677802bca0cd05cfcfcb7616360b75ba795a51cdd10253dfb7e917f960ada0c0", "b941626c61cefc5c7d2b57839ca80273"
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
    """A fixed one: a result is found again after an upgrade."""
    same = {"filename": "other.PDF", "options": {"a": {"x": 2, "y": 1}, "b": 1}}
    assert work_key(**SAID) == work_key(**SAID | same) == WORK
    assert submission_tag(*(SAID[name] for name in SAID if name != "base_url")) == MARK


@pytest.mark.parametrize("other", OTHERS, ids=str)
def test_other_work_has_another_key(other: dict[str, Any]) -> None:
    assert work_key(**SAID | other) not in {WORK, None}
    if "base_url" not in other:
        assert submission_tag(*((SAID | other)[name] for name in SAID if name != "base_url")) != MARK


@pytest.mark.parametrize("said", [{"version": "latest"}, {"version": None}, {"disable_cache": False}], ids=str)
def test_what_is_so_anyway_makes_no_other_work(said: dict[str, Any]) -> None:
    """One order comes over Parsegate's own interface, the next one by the official SDK."""
    assert work_key(**SAID | {"options": SAID["options"] | said}) == WORK
    assert work_key(**SAID | {"options": SAID["options"] | {"version": "2026-01-08"}}) != WORK


def test_who_wants_it_anew_gets_it_anew() -> None:
    assert work_key(**SAID | {"options": {"disable_cache": True}}) is None
    assert work_key(**SAID | {"options": {"disable_cache": False}}) is not None


def test_an_installation_says_what_is_shared() -> None:
    def key(tenant: str, **said: str) -> str | None:
        return work_key_for(read_settings(said, None), BYTES, "a.pdf", "fast", {}, tenant)

    assert key("acme") != key("globex")
    shared = {"PARSEGATE_REUSE_ACROSS_TENANTS": "true"}
    assert key("acme", **shared) == key("globex", **shared) != key("acme")
    assert key("acme", PARSEGATE_REUSE_SECONDS="0") is None
    assert key("acme", LLAMA_CLOUD_BASE_URL="http://127.0.0.1:1") != key("acme"), "a simulator's result is no real one"
