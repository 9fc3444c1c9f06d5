"""An order: what it may say, when two are the same, and where its files lie."""

from __future__ import annotations

from typing import Any
from uuid import UUID

import pytest
from pydantic import ValidationError

from domain.job.submission import (
    DEFAULT_TENANT,
    MAX_CALLBACK_BYTES,
    MAX_NAME,
    MAX_OPTIONS_BYTES,
    NO_USER,
    Submission,
    describe_size_limit,
    extension,
    pages_path,
    parsed_path,
    raw_path,
    safe_filename,
)
from domain.settings import Mode

DOCUMENT = UUID("11111111-2222-4333-8444-555555555555")
USER = UUID("11111111-2222-4333-8444-666666666666")

FINGERPRINT = "bd9fae25c4af5aaf328bb58c6cd54a65dab4fa1d4440de50c74f231b021e7a13"


def order(**said: Any) -> Submission:
    return Submission.model_validate({"document_id": DOCUMENT, "source": "file:///srv/a.pdf", **said})


def test_an_order_names_its_document_and_the_rest_is_usual() -> None:
    bare = order()
    assert (bare.user_id, bare.tenant, bare.tier, bare.priority) == (NO_USER, DEFAULT_TENANT, "cost_effective", 0)
    assert (bare.options, bare.tags, bare.mode, bare.callback_url) == ({}, (), None, None)
    assert (str(NO_USER), DEFAULT_TENANT) == ("00000000-0000-0000-0000-000000000000", "default")


@pytest.mark.parametrize(
    ("said", "where", "why"),
    [
        ({"options": {"a": 1j}}, "options", "TypeError"),
        ({"options": {"a": "x" * MAX_OPTIONS_BYTES}}, "options", "65,536"),
        ({"callback_url": "é" * MAX_CALLBACK_BYTES}, "callback_url", "2000"),
        ({"callback_url": "webhook:1"}, "callback_url", "https://"),
        ({"tags": ["a"] * 21}, "tags", "20"),
        ({"priority": 101}, "priority", "100"),
        ({"priority": -101}, "priority", "-100"),
        ({"priority": "1"}, "priority", "integer"),
        ({"tenant": ""}, "tenant", "1"),
        ({"filename": "x" * 256}, "filename", "255"),
        ({"shell": "rm"}, "shell", "Extra"),
    ],
)
def test_what_an_order_may_not_say(said: dict[str, Any], where: str, why: str) -> None:
    with pytest.raises(ValidationError) as refused:
        order(**said)
    [fault] = refused.value.errors()
    assert fault["loc"] == (where,)
    assert why in fault["msg"]


def test_what_just_fits_is_let_in() -> None:
    options = {"a": "x" * (MAX_OPTIONS_BYTES - len('{"a": ""}'))}
    url = "HTTP://" + "x" * (MAX_CALLBACK_BYTES - len("http://"))
    full = order(options=options, callback_url=url, tags=["a"] * 20, priority=100)
    assert (full.options, full.callback_url, len(full.tags)) == (options, url, 20)


def test_the_same_order_has_the_same_fingerprint() -> None:
    """A fixed one: what was ordered before an upgrade is known again after it."""
    assert order().fingerprint() == FINGERPRINT
    assert order(correlation_id=USER).fingerprint() == FINGERPRINT
    assert order(document_id=USER).fingerprint() == FINGERPRINT, "the id is what it is looked up by"
    others = [
        order(tier="fast"),
        order(mode=Mode.MOCK),
        order(tags=["a"]),
        order(user_id=USER),
        order(options={"a": 1}),
    ]
    prints = {FINGERPRINT, order().fingerprint("0" * 64), *(other.fingerprint() for other in others)}
    assert len(prints) == 7


@pytest.mark.parametrize(
    ("said", "name"),
    [
        ({"filename": "../x/policy.pdf"}, "policy.pdf"),
        ({"source": "https://example.org/a/policy.pdf?sig=/hush#/page"}, "policy.pdf"),
        ({"source": "https://example.org/a/policy.pdf#/page?x"}, "policy.pdf"),
        ({"source": "https://example.org/folder/"}, "folder"),
        ({"source": None}, "document"),
    ],
)
def test_an_order_has_a_name_to_show(said: dict[str, Any], name: str) -> None:
    assert order(**said).display_name == name


@pytest.mark.parametrize(
    ("given", "safe"),
    [
        ("C:\\files\\policy.pdf", "policy.pdf"),
        (" a\nb\0.pdf ", "ab.pdf"),
        ("..", "document"),
        (".", "document"),
        ("", "document"),
        ("/", "document"),
        ("a" * MAX_NAME + ".pdf", "a" * (MAX_NAME - 4) + ".pdf"),
    ],
)
def test_a_filename_is_no_path(given: str, safe: str) -> None:
    assert safe_filename(given) == safe


@pytest.mark.parametrize(
    ("name", "ending"), [("A.PDF", "pdf"), ("a.tar.gz", "gz"), ("a", "bin"), ("a.p-f", "bin"), ("a." + "x" * 11, "bin")]
)
def test_a_type_is_told_by_the_extension(name: str, ending: str) -> None:
    assert extension(name) == ending


def test_files_lie_where_the_older_pipeline_had_them() -> None:
    assert raw_path(USER, DOCUMENT, "A.PDF") == f"files/user/{USER}/raw/{DOCUMENT}.pdf"
    assert parsed_path(USER, DOCUMENT) == f"files/user/{USER}/parsed/{DOCUMENT}.md"
    assert pages_path(USER, DOCUMENT) == f"files/user/{USER}/parsed/{DOCUMENT}.json"


def test_a_limit_is_said_in_the_unit_it_was_set_in() -> None:
    assert "1,512 MB" in describe_size_limit(1_512_000_000)
    assert "1,500 bytes" in describe_size_limit(1500)
    assert "PARSEGATE_MAX_FILE_MB" in describe_size_limit(1500)
