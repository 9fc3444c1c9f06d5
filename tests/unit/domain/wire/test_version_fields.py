"""The fields of a submit message that name a version of a file."""

import json

import pytest

from domain.job.submission import Submission
from domain.job.versions import MAX_NAME_CHARS, MAX_VERSION
from domain.wire.messages import MessageRefused, validate_message
from domain.wire.submit_message import SubmitMessage

SOURCE = "file:///a.pdf"
SAVE = {"version_of": "report", "version": 3, "source": SOURCE}


def read(fields):
    """Validate a message twice, as it is when it has passed through a delay queue."""
    message = validate_message(json.dumps(fields).encode(), "submit")
    return SubmitMessage.model_validate(validate_message(message.encode(), "submit").kwargs)


@pytest.mark.parametrize(
    ("fields", "document_id"),
    [
        ({}, "report@3"),
        ({"delete": False, "document_id": None}, "report@3"),
        ({"delete": True, "source": None, "tier": "agentic"}, "report@3"),
        ({"version_of": 17}, "17@3"),
        ({"version_of": "ann@example.com/ü.pdf"}, "ann@example.com/ü.pdf@3"),
        ({"version_of": "AAAAAAAA222243338444555555555555"}, "aaaaaaaa-2222-4333-8444-555555555555@3"),
        ({"version_of": "n" * MAX_NAME_CHARS, "version": MAX_VERSION}, f"{'n' * MAX_NAME_CHARS}@{MAX_VERSION}"),
        ({"version_of": None, "version": None, "delete": False, "document_id": "a"}, "a"),
    ],
)
def test_version_is_the_document_with_its_name_and_number(fields, document_id):
    assert read(SAVE | fields).document_uuid == Submission(document_id=document_id).document_uuid


def test_version_repeats_the_request_of_an_ordinary_message():
    assert read(SAVE).fingerprint() == Submission(document_id="report@3", source=SOURCE).fingerprint()


@pytest.mark.parametrize(
    "fields",
    [
        *({"version": version} for version in (None, 0, -1, 1.5, "3", True, MAX_VERSION + 1)),
        *({"version_of": name} for name in (None, "", "a\nb", ["a"], "n" * (MAX_NAME_CHARS + 1))),
        *({"source": None, "delete": delete} for delete in (None, False, "true", 1)),
        {"document_id": "report@3"},
        {"delete": True},
        {"version_of": None, "version": None, "source": None, "document_id": "report", "delete": True},
    ],
)
def test_uncertain_message_is_refused(fields):
    with pytest.raises(MessageRefused):
        read(SAVE | fields)
