"""Mapping of HTTP responses to errors. A proxy's error page must not be mistaken for the provider's rejection."""

import json

import httpx
import pytest

from domain.errors import (
    CredentialRefused,
    CreditsExhausted,
    InvalidResponse,
    ParsegateError,
    ProviderBusy,
    ProviderRejected,
    ProviderResponseLost,
    ProviderUnavailable,
)
from llamaparse.responses import RawResponse, ResponsePolicy, json_object, sort_secrets, status_error

KEY = "llx-very-secret"
HTML = b"<html><h1>Sorry</h1></html>"
PROVIDER_BODY = b'{"detail": "said by the provider"}'


def error_for(
    status: int, body: bytes = PROVIDER_BODY, *, paid: bool = False, headers: dict[str, str] | None = None
) -> ParsegateError | None:
    return status_error(
        RawResponse(status, httpx.Headers(headers or {}), body), ResponsePolicy(paid=paid, secrets=(KEY,))
    )


STATUSES: list[tuple[int, type[ParsegateError], type[ParsegateError], type[ParsegateError], type[ParsegateError]]] = [
    # status, the provider's: free, paid; a proxy's: free, paid
    (300, InvalidResponse, ProviderResponseLost, InvalidResponse, ProviderResponseLost),
    (302, InvalidResponse, ProviderResponseLost, InvalidResponse, ProviderResponseLost),
    (304, InvalidResponse, ProviderResponseLost, InvalidResponse, ProviderResponseLost),
    (400, ProviderRejected, ProviderRejected, InvalidResponse, ProviderResponseLost),
    (401, CredentialRefused, CredentialRefused, CredentialRefused, CredentialRefused),
    (402, CreditsExhausted, CreditsExhausted, CreditsExhausted, CreditsExhausted),
    (403, CredentialRefused, CredentialRefused, InvalidResponse, ProviderResponseLost),
    (404, ProviderRejected, ProviderRejected, InvalidResponse, ProviderResponseLost),
    (405, ProviderRejected, ProviderRejected, InvalidResponse, ProviderResponseLost),
    (407, ProviderRejected, ProviderRejected, InvalidResponse, ProviderResponseLost),
    (408, ProviderUnavailable, ProviderResponseLost, ProviderUnavailable, ProviderResponseLost),
    (409, ProviderUnavailable, ProviderResponseLost, ProviderUnavailable, ProviderResponseLost),
    (413, ProviderRejected, ProviderRejected, ProviderRejected, ProviderRejected),
    (415, ProviderRejected, ProviderRejected, InvalidResponse, ProviderResponseLost),
    (418, ProviderRejected, ProviderRejected, InvalidResponse, ProviderResponseLost),
    (422, ProviderRejected, ProviderRejected, InvalidResponse, ProviderResponseLost),
    (425, ProviderUnavailable, ProviderResponseLost, ProviderUnavailable, ProviderResponseLost),
    (429, ProviderBusy, ProviderBusy, ProviderBusy, ProviderBusy),
    (500, ProviderUnavailable, ProviderResponseLost, ProviderUnavailable, ProviderResponseLost),
    (502, ProviderUnavailable, ProviderResponseLost, ProviderUnavailable, ProviderResponseLost),
    (503, ProviderUnavailable, ProviderResponseLost, ProviderUnavailable, ProviderResponseLost),
    (504, ProviderUnavailable, ProviderResponseLost, ProviderUnavailable, ProviderResponseLost),
    (599, ProviderUnavailable, ProviderResponseLost, ProviderUnavailable, ProviderResponseLost),
]


def test_json_403_on_a_free_call_is_a_credential_error() -> None:
    assert type(error_for(403, b'{"error": "Forbidden"}')) is CredentialRefused
    assert type(error_for(403, b'{"error": "Forbidden"}', paid=True)) is ProviderResponseLost


@pytest.mark.parametrize(("status", "free", "paid", "proxy_free", "proxy_paid"), STATUSES)
def test_status_maps_to_error_by_origin_and_billability(
    status: int,
    free: type[ParsegateError],
    paid: type[ParsegateError],
    proxy_free: type[ParsegateError],
    proxy_paid: type[ParsegateError],
) -> None:
    assert type(error_for(status)) is free
    assert type(error_for(status, paid=True)) is paid
    assert type(error_for(status, HTML)) is proxy_free
    assert type(error_for(status, HTML, paid=True)) is proxy_paid
    for by_proxy in (error_for(status, HTML), error_for(status, HTML, paid=True)):
        assert "(Sorry)" in str(by_proxy)
        assert str(status) in str(by_proxy)


@pytest.mark.parametrize("status", [200, 201, 202, 204])
def test_a_success_is_no_error(status: int) -> None:
    assert error_for(status, b"") is None


@pytest.mark.parametrize(
    "body", [b"", HTML, b"{", b"[]", b'{"message": "no Route matched"}', b'{"detail": 3}', b"\xff"]
)
def test_404_with_a_non_provider_body_is_inconclusive(body: bytes) -> None:
    assert type(error_for(404, body)) is InvalidResponse
    assert type(error_for(404, body, paid=True)) is ProviderResponseLost


@pytest.mark.parametrize(
    ("detail", "sentence"),
    [
        ("Job not found", "Job not found"),
        ("two\nlines\x1b[31m", "two lines [31m"),
        (
            [{"loc": ["body", "tier"], "msg": "Field required", "type": "missing", "input": {"a": "b"}}],
            "body.tier: Field required",
        ),
        ([{"msg": "one"}, {"loc": ["query", 0], "msg": "two"}], "one; query.0: two"),
        ([], None),
        ({"msg": "nested"}, "nested"),
        ({"other": "x"}, None),
    ],
)
def test_detail_becomes_a_sentence(detail: object, sentence: str | None) -> None:
    error = error_for(422, json.dumps({"detail": detail}).encode())
    shown = str(error).partition("422: ")[2]
    assert shown == sentence if sentence else shown and json.dumps(detail) not in shown and repr(detail) not in shown


def test_the_correlation_id_survives_a_long_detail() -> None:
    body = json.dumps({"detail": "x" * 1000, "correlation_id": "c-123"}).encode()
    assert "c-123" in str(error_for(500, body))


def test_evidence_is_200_characters_of_one_line() -> None:
    error = error_for(404, b"Not\n" + b"y" * 1000)
    assert isinstance(error, InvalidResponse)
    assert error.evidence == "Not " + "y" * 196


@pytest.mark.parametrize("status", [302, 401, 402, 403, 404, 429, 502])
def test_an_html_page_is_named_by_its_title_and_never_quoted(status: int) -> None:
    page = b"<!DOCTYPE html>\n<HTML><head><title>Q&amp;A is down</title><style>p {}</style></head></HTML>"
    message = str(error_for(status, page))
    assert ("Q&A is down" in message, "<" in message) == (True, False)


@pytest.mark.parametrize("status", [400, 401, 404, 422, 429, 500])
@pytest.mark.parametrize("paid", [False, True])
def test_an_echoed_key_is_hidden(status: int, paid: bool) -> None:
    padding = "x" * 190
    for body in (f"<p>{KEY}", json.dumps({"detail": f"no key {KEY}"}), f"{padding}{KEY}"):
        text = str(error_for(status, body.encode(), paid=paid))
        assert "llx-very" not in text
        assert "secret" in text or padding in text


@pytest.mark.parametrize(
    ("value", "seconds"),
    [
        ("7", 7.0),
        ("0", 0.0),
        ("1.5", 1.5),
        ("9" * 5000, 86_400.0),
        ("Wed, 21 Oct 2026 07:28:30 GMT", 30.0),
        ("Wed, 21 Oct 2026 07:27:00 GMT", 0.0),
        ("Wed, 21 Oct 2099 07:27:00 GMT", 86_400.0),
        ("", None),
        ("soon", None),
        ("-5", None),
        ("inf", None),
        ("nan", None),
    ],
)
def test_retry_after(value: str, seconds: float | None) -> None:
    headers = httpx.Headers({"Date": "Wed, 21 Oct 2026 07:28:00 GMT", "Retry-After": value})
    error = status_error(RawResponse(429, headers, PROVIDER_BODY), ResponsePolicy(paid=False, secrets=()))
    assert isinstance(error, ProviderBusy)
    assert error.retry_after_s == seconds


def test_no_retry_after() -> None:
    error = error_for(429)
    assert isinstance(error, ProviderBusy)
    assert error.retry_after_s is None


def test_a_retry_after_without_the_servers_date_counts_from_ours() -> None:
    error = error_for(429, headers={"Retry-After": "Wed, 21 Oct 2015 07:28:00 GMT"})
    assert isinstance(error, ProviderBusy)
    assert error.retry_after_s == 0.0


def read(body: bytes, *, paid: bool = False, content_type: str | None = "application/json") -> dict[str, object]:
    headers = {} if content_type is None else {"Content-Type": content_type}
    return json_object(RawResponse(200, httpx.Headers(headers), body), ResponsePolicy(paid=paid, secrets=(KEY,)))


@pytest.mark.parametrize(
    "content_type", ["application/json", "application/json; charset=utf-8", "application/x+json", None]
)
def test_json_is_read(content_type: str | None) -> None:
    assert read(b'\xef\xbb\xbf{"a": 1.5}', content_type=content_type) == {"a": 1.5}


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"{",
        b'{"id": "pjb-1',
        b"[]",
        b"null",
        b'"x"',
        b"3",
        HTML,
        b"\xff\xfe{}",
        b'{"a": NaN}',
        b'{"a": Infinity}',
        b"[" * 100_000,
        b'{"a": ' + b"9" * 5000 + b"}",
    ],
)
def test_non_object_body_is_an_unexpected_response(body: bytes) -> None:
    with pytest.raises(InvalidResponse) as free:
        read(body)
    with pytest.raises(ProviderResponseLost) as paid:
        read(body, paid=True)
    assert free.value.evidence in str(paid.value).replace("\\\\", "\\")


def test_wrong_content_type_is_an_unexpected_response() -> None:
    with pytest.raises(InvalidResponse, match="text/html"):
        read(b"{}", content_type="text/html; charset=utf-8")


def test_echoed_key_is_redacted_in_job_errors_but_not_in_document_text() -> None:
    body = json.dumps({"job": {"error_message": f"bad {KEY}"}, "markdown": f"about {KEY}"}).encode()
    assert read(body) == {"job": {"error_message": "bad [secret]"}, "markdown": f"about {KEY}"}


def test_overlapping_secrets_are_fully_redacted() -> None:
    rules = ResponsePolicy(paid=False, secrets=sort_secrets("abc", None, "", "abcdef"))
    assert rules.printable("1 abcdef 2 abc 3") == "1 [secret] 2 [secret] 3"
