"""Mapping of provider HTTP statuses to errors."""

import pytest

from domain.errors import (
    MAX_EVIDENCE_CHARS,
    CredentialRefused,
    CreditsExhausted,
    InvalidResponse,
    ParsegateError,
    ProviderBusy,
    ProviderRejected,
    ProviderResponseLost,
    ProviderUnavailable,
    RequestRejected,
    error_for_status,
    failure_reason,
)


@pytest.mark.parametrize(
    ("status", "kind", "reason"),
    [
        (302, InvalidResponse, "odd_answer"),
        (399, InvalidResponse, "odd_answer"),
        (400, ProviderRejected, "http_400"),
        (401, CredentialRefused, "credential_refused"),
        (402, CreditsExhausted, "credits_exhausted"),
        (403, CredentialRefused, "credential_refused"),
        (404, ProviderRejected, "http_404"),
        (408, ProviderUnavailable, "provider_unavailable"),
        (409, ProviderUnavailable, "provider_unavailable"),
        (422, ProviderRejected, "http_422"),
        (425, ProviderUnavailable, "provider_unavailable"),
        (429, ProviderBusy, "provider_busy"),
        (499, ProviderRejected, "http_499"),
        (500, ProviderUnavailable, "provider_unavailable"),
        (599, ProviderUnavailable, "provider_unavailable"),
    ],
)
def test_status_maps_to_error_type_and_reason(status: int, kind: type[ParsegateError], reason: str) -> None:
    error = error_for_status(status, "its words")
    assert (type(error), error.reason) == (kind, reason)
    assert str(status) in str(error)
    assert "its words" in str(error)
    paid = error_for_status(status, "its words", paid_call=True)
    assert type(paid) is (ProviderResponseLost if kind is ProviderUnavailable else kind), (
        "a paid call may have had its effect"
    )


def test_errors_carry_status_retry_delay_and_evidence() -> None:
    busy, refused = error_for_status(429, "slow down", retry_after_s=2.5), error_for_status(422, "x" * 999)
    assert isinstance(busy, ProviderBusy)
    assert isinstance(refused, ProviderRejected)
    assert (busy.retry_after_s, refused.status) == (2.5, 422)
    assert str(refused).endswith(" " + "x" * MAX_EVIDENCE_CHARS)
    odd = error_for_status(302, "y" * 999)
    assert isinstance(odd, InvalidResponse)
    assert odd.evidence == "y" * MAX_EVIDENCE_CHARS
    assert "302" in str(odd)
    assert str(odd).endswith(repr(odd.evidence))
    assert (str(InvalidResponse("cut")), InvalidResponse("cut").evidence) == ("cut", "")
    assert (RequestRejected("no").reason, RequestRejected("no", reason="empty").reason) == ("order_refused", "empty")


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (None, "UNKNOWN"),
        ("", "UNKNOWN"),
        ("something else", "UNKNOWN"),
        ("job failed: PDF_IS_BROKEN (page 3)", "PDF_IS_BROKEN"),
        ("TIMEOUT", "TIMEOUT"),
    ],
)
def test_failure_reason_is_extracted_from_the_message(text: str | None, reason: str) -> None:
    assert failure_reason(text) == reason
