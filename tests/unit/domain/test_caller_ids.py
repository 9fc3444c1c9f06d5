"""Callers' ids and metadata: validation, the derived UUID, and budget keys."""

from uuid import UUID

import pytest
from pydantic import ValidationError

from domain.ids import internal_id, parse_caller_id
from domain.job.submission import Submission, safe_filename
from domain.money.budgets import Period, parse_budget_key, user_budget
from domain.wire.messages import describe_validation_error

A_UUID = UUID("11111111-2222-4333-8444-55555555abcd")
TEXT_IDS = [
    "12345",
    "auth0|abc",
    "a/b",
    "../x",
    "a:b",
    "a,b",
    "a/day",
    "tenant:a/month",
    "%41",
    " ",
    "文書\u30001",
    "x" * 16,
]


@pytest.mark.parametrize("given", [str(A_UUID), str(A_UUID).upper(), A_UUID.hex, A_UUID.urn, f"{{{A_UUID}}}", A_UUID])
def test_uuid_is_stored_as_itself_in_every_spelling_and_tenant(given):
    submission = Submission(document_id=given, user_id=given, tenant="acme")
    assert submission.document_id == submission.document_uuid == submission.user_uuid == A_UUID


@pytest.mark.parametrize("given", [*TEXT_IDS, "😀" * 128, 12345])
def test_other_ids_are_kept_as_given(given):
    assert Submission(document_id=given).model_dump(mode="json")["document_id"] == str(given)


@pytest.mark.parametrize("given", ["", "x" * 129, "a\n", "a\0", "\x7f", "\x85", "\ud800", True, 1.5, [], b"x" * 16])
def test_invalid_id_is_rejected_with_the_rule(given):
    with pytest.raises(ValidationError) as refused:
        Submission(document_id=A_UUID, user_id=given)
    assert describe_validation_error(refused.value).startswith("user_id: must be a string of 1 to 128")


def test_derived_uuid_never_changes():
    assert str(internal_id("acme", "12345")) == "2f51fbd2-fe3a-8de6-841a-e8ca7067a7e1"


def test_derived_uuid_depends_on_the_tenant_and_the_exact_text():
    pairs = [("a", "bc"), ("b", "bc"), ("ab", "c"), ("a", "Bc"), ("a", "bc "), ("a", "\u00e9"), ("a", "e\u0301")]
    assert len({internal_id(*pair) for pair in pairs}) == len(pairs)


def test_derived_uuid_cannot_be_given_as_an_id():
    derived = internal_id("acme", "12345")
    for spelling in (derived, derived.hex, derived.urn):
        assert internal_id("acme", parse_caller_id(spelling)) != derived


@pytest.mark.parametrize("tenant", ["default", "Acme Co-op", "a:b/day", "%3A@"])
def test_user_budget_key_survives_a_round_trip(tenant):
    keys = [user_budget(tenant, given, period) for given in [*TEXT_IDS, f"{A_UUID}-"] for period in Period]
    assert [parse_budget_key(str(key)) for key in keys] == keys


def test_user_budget_still_accepts_a_uuid_with_misplaced_hyphens():
    assert str(parse_budget_key(f"user:{A_UUID.hex[:4]}-{A_UUID.hex[4:]}")) == f"user:{A_UUID}/day"


def test_user_budget_without_a_tenant_is_in_the_default_tenant():
    assert str(parse_budget_key("user@default:Bob")) == "user:Bob/day"
    assert parse_budget_key("user:Bob").internal_subject == str(internal_id("default", "Bob"))


@pytest.mark.parametrize(
    "metadata",
    [
        "hush",
        ["hush"],
        {"a": ["hush"]},
        {"a": 1},
        {"a": None},
        {"": "hush"},
        {"a\n": "hush"},
        {"k" * 41: "hush"},
        {"a": "hush" + "x" * 497},
        {"a": "hush\0"},
        {str(number): "hush" for number in range(51)},
        {str(number): "文" * 500 for number in range(22)},
    ],
    ids=range(12),
)
def test_invalid_metadata_is_rejected_without_quoting_a_value(metadata):
    with pytest.raises(ValidationError) as refused:
        Submission(document_id=A_UUID, metadata=metadata)
    message = describe_validation_error(refused.value)
    assert message.startswith("metadata: ")
    assert "hush" not in message


def test_metadata_at_its_limits_is_accepted():
    metadata = {f"{number:040}": "x" * 500 for number in range(50)}
    assert Submission(document_id=A_UUID, metadata=metadata).metadata == metadata


@pytest.mark.parametrize("name", ["a\u00a0b.pdf", "\u3000契約\u3000書.pdf", "9.41\u202fAM.png", "نامه\u200cها.pdf"])
def test_file_name_keeps_special_spaces_and_joiners(name):
    assert safe_filename(name) == name


def test_file_name_loses_direction_overrides_and_trailing_spaces():
    assert safe_filename("a\u202e\u2028.pdf\u00a0") == "a.pdf"
    assert safe_filename("\u3000") == "document"


def test_upload_repeated_after_an_upgrade_matches_its_stripped_name():
    stored = Submission(document_id=A_UUID, filename="9.41AM.png").fingerprint("0" * 64)
    assert Submission(document_id=A_UUID, filename="9.41\u202fAM.png").repeats(stored, "0" * 64)
    assert not Submission(document_id=A_UUID, filename="9.42\u202fAM.png").repeats(stored, "0" * 64)
