"""The work key that identifies duplicate submissions."""

from types import SimpleNamespace
from typing import Any
from uuid import UUID

import pytest

from domain.job.duplicates import (
    WorkKeys,
    name_facts,
    submission_tag,
    suits_routing,
    work_key,
    work_key_for,
    work_keys_for,
)
from domain.job.states import JobState
from domain.settings import Routing, read_settings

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


@pytest.mark.parametrize("is_shared", ["true", "false"])
def test_a_private_user_has_keys_that_no_other_user_or_tenant_has(is_shared):
    settings = read_settings({"PARSEGATE_REUSE_ACROSS_TENANTS": is_shared}, None)
    alice, bob = UUID(int=1), UUID(int=2)

    def keys(tenant, user, **options):
        return work_keys_for(settings, CONTENT_SHA256, "a.pdf", "fast", options, tenant, user)

    owners = [("acme", None), ("acme", alice), ("acme", bob), ("globex", alice)]
    assert len({keys(*owner).own for owner in owners}) == len(owners)
    assert keys("acme", alice).shared == keys("acme", None).own
    assert keys("acme", None).shared is None
    for owner in owners:
        assert keys(*owner, disable_cache=True) == WorkKeys(retired=keys(*owner).own)


@pytest.mark.parametrize(
    ("routing", "state", "local_pages", "suits_provider"),
    [
        (Routing.PROVIDER, JobState.PARSING, 0, True),
        (Routing.AUTO, JobState.COMPLETED, 0, True),
        (Routing.AUTO, JobState.COMPLETED, 1, False),
        (Routing.AUTO, JobState.PARSING, 0, False),
    ],
)
def test_a_job_that_may_have_local_pages_answers_only_a_routed_request(routing, state, local_pages, suits_provider):
    job = SimpleNamespace(routing=routing, state=state, local_pages=local_pages)
    assert suits_routing(job, Routing.AUTO)
    assert suits_routing(job, Routing.PROVIDER) is suits_provider


@pytest.mark.parametrize(
    ("rule", "first", "second", "is_same_work"),
    [
        ({"filename_match_glob": "scan*"}, "scan1.pdf", "scan2.pdf", True),
        ({"filename_match_glob": "scan*"}, "scan1.pdf", "Scan1.pdf", False),
        ({"filename_match_glob": "scan*"}, "letter.pdf", "Scan1.pdf", False),
        ({"filename_match_glob": "*.pdf"}, ".a.pdf", "a.pdf", False),
        ({"filename_match_glob": "[ab]*"}, "a.pdf", "b.pdf", False),
        ({"filename_match_glob_list": ["a*", "b*"]}, "a1.pdf", "a2.pdf", True),
        ({"filename_match_glob_list": ["a*", "b*"]}, "b.pdf", "c.pdf", False),
        ({"filename_regexp": "scan"}, "a.pdf", "b.pdf", False),
        ({"filename_regexp": None, "filename_match_glob": None, "table_in_page": True}, "a.pdf", "None", True),
    ],
)
def test_two_names_are_the_same_work_only_if_no_rule_can_tell_them_apart(rule, first, second, is_same_work):
    options = {"processing_options": {"auto_mode_configuration": [rule]}}
    assert (name_facts(options, first) == name_facts(options, second)) is is_same_work
