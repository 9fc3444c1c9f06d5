"""`verify_callback`, against the reference implementation of Standard Webhooks."""

from base64 import b64encode
from datetime import UTC, datetime, timedelta

import pytest
from standardwebhooks import Webhook

from parsegate_client import ConfigurationError, InvalidSignature, verify_callback

SECRET, OTHER = ("whsec_" + b64encode(letter * 32).decode() for letter in (b"a", b"b"))
BODY = '{"id": "e1", "type": "document.parsed", "data": {"name": "é"}, "new": 1}'


def signed(age_s=0, body=BODY):
    at = datetime.now(UTC) - timedelta(seconds=age_s)
    signatures = f"v1a,eA== v1,eA== {Webhook(SECRET).sign('e1', at, body)}"
    return {"Webhook-Id": "e1", "Webhook-Timestamp": str(int(at.timestamp())), "Webhook-Signature": signatures}


@pytest.mark.parametrize("secrets", [SECRET, f"{SECRET}\n", [OTHER, SECRET]])
@pytest.mark.parametrize("body", [BODY, BODY.encode()])
def test_any_signature_may_match_any_secret(body, secrets):
    event = verify_callback(body, signed(), secrets)
    assert (event.id, event.type, event.data) == ("e1", "document.parsed", {"name": "é"})


@pytest.mark.parametrize("value", ["", "1", "v1,", "é\udc80"])
@pytest.mark.parametrize("header", ["Webhook-Id", "Webhook-Timestamp", "Webhook-Signature"])
def test_changed_header_is_rejected(header, value):
    with pytest.raises(InvalidSignature):
        verify_callback(BODY, signed() | {header: value}, SECRET)


def test_other_body_or_secret_is_rejected():
    for arguments in [(BODY + " ", signed(), SECRET), (BODY, signed(), OTHER), ("[]", signed(body="[]"), SECRET)]:
        with pytest.raises(InvalidSignature):
            verify_callback(*arguments)


@pytest.mark.parametrize("age_s", [1000, -1000])
def test_time_must_be_within_the_tolerance(age_s):
    with pytest.raises(InvalidSignature):
        verify_callback(BODY, signed(age_s), SECRET)
    assert verify_callback(BODY, signed(age_s), SECRET, tolerance=2000).id == "e1"


@pytest.mark.parametrize("secrets", [None, "", "whsec_", [], "whpk_eA==", "é"])
def test_missing_or_malformed_secret_verifies_nothing(secrets):
    with pytest.raises(ConfigurationError):
        verify_callback(BODY, signed(), secrets)
