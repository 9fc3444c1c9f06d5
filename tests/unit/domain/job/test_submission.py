"""Submissions: validation, fingerprints and storage paths."""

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


def submission(**fields: Any) -> Submission:
    return Submission.model_validate({"document_id": DOCUMENT, "source": "file:///srv/a.pdf", **fields})


def test_optional_fields_have_defaults() -> None:
    bare = submission()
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
def test_invalid_field_is_rejected(said: dict[str, Any], where: str, why: str) -> None:
    with pytest.raises(ValidationError) as refused:
        submission(**said)
    [fault] = refused.value.errors()
    assert fault["loc"] == (where,)
    assert why in fault["msg"]


def test_values_at_the_limit_are_accepted() -> None:
    options = {"a": "x" * (MAX_OPTIONS_BYTES - len('{"a": ""}'))}
    url = "HTTP://" + "x" * (MAX_CALLBACK_BYTES - len("http://"))
    full = submission(options=options, callback_url=url, tags=["a"] * 20, priority=100)
    assert (full.options, full.callback_url, len(full.tags)) == (options, url, 20)


def test_equal_submissions_have_the_same_fingerprint() -> None:
    """The fingerprint is pinned, so that a submission is still recognized after an upgrade."""
    assert submission().fingerprint() == FINGERPRINT
    assert submission(correlation_id=USER).fingerprint() == FINGERPRINT
    assert submission(document_id=USER).fingerprint() == FINGERPRINT, "the id is what it is looked up by"
    others = [
        submission(tier="fast"),
        submission(mode=Mode.LOCAL),
        submission(tags=["a"]),
        submission(user_id=USER),
        submission(options={"a": 1}),
    ]
    prints = {FINGERPRINT, submission().fingerprint("0" * 64), *(other.fingerprint() for other in others)}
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
def test_display_name_comes_from_filename_or_source(said: dict[str, Any], name: str) -> None:
    assert submission(**said).display_name == name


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
def test_safe_filename_strips_paths_and_control_characters(given: str, safe: str) -> None:
    assert safe_filename(given) == safe


@pytest.mark.parametrize(
    ("name", "ending"), [("A.PDF", "pdf"), ("a.tar.gz", "gz"), ("a", "bin"), ("a.p-f", "bin"), ("a." + "x" * 11, "bin")]
)
def test_extension_is_normalized_or_falls_back_to_bin(name: str, ending: str) -> None:
    assert extension(name) == ending


def test_storage_paths_match_the_003_pipeline() -> None:
    assert raw_path(USER, DOCUMENT, "A.PDF") == f"files/user/{USER}/raw/{DOCUMENT}.pdf"
    assert parsed_path(USER, DOCUMENT) == f"files/user/{USER}/parsed/{DOCUMENT}.md"
    assert pages_path(USER, DOCUMENT) == f"files/user/{USER}/parsed/{DOCUMENT}.json"


def test_size_limit_is_described_in_its_configured_unit() -> None:
    assert "1,512 MB" in describe_size_limit(1_512_000_000)
    assert "1,500 bytes" in describe_size_limit(1500)
    assert "PARSEGATE_MAX_FILE_MB" in describe_size_limit(1500)


def test_only_a_private_tokens_submission_limits_reuse_to_its_user() -> None:
    shared = Submission(document_id="report", source="file:///srv/a.pdf", user_id="alice")
    assert shared.private_user is None
    assert shared.as_private(has_private_id=False).private_user == shared.user_uuid
