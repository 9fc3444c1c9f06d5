"""Limits on in-flight requests, per `Idempotency-Key` and per token."""

from collections.abc import Iterator
from pathlib import Path
from uuid import uuid4

import httpx
import pytest

from gateway.http import uploads
from models.admin.tokens import TokenScope
from models.tables import Job
from tests.support.database import state_of
from tests.support.gateway_harness import Gateway, RawConnection, running_gateway, settings_of

FILE = b"a word " * 100_000
PART = b'--b\r\nContent-Disposition: form-data; name="file"; filename="a.txt"\r\n\r\n' + FILE + b"\r\n--b--\r\n"
TAIL_BYTES = 9
"""Bytes that are sent last."""
MAX_UPLOADS = 3
"""Uploads of a token at once, here."""


@pytest.fixture
def gateway(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Gateway]:
    monkeypatch.setattr(uploads, "MAX_PER_TOKEN", MAX_UPLOADS)
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as running:
        yield running


def start_upload(gateway: Gateway, token: str, key: str | None) -> RawConnection:
    """An upload whose last bytes are still to come."""
    connection = RawConnection(gateway.address)
    named = "" if key is None else f"\nIdempotency-Key: {key}"
    connection.send(
        f"""POST /v1/documents HTTP/1.1
Host: x
Authorization: Bearer {token}
Content-Type: multipart/form-data; boundary=b
Content-Length: {len(PART)}{named}
""",
        PART[:-TAIL_BYTES],
    )
    return connection


def uploaded(gateway: Gateway, token: str, key: str | None = None) -> httpx.Response:
    headers = {"Authorization": f"Bearer {token}"} | ({} if key is None else {"Idempotency-Key": key})
    return gateway.http.post("/v1/documents", files={"file": ("a.txt", FILE)}, headers=headers)


def wait_for_a_file(gateway: Gateway, count: int) -> None:
    """The uploads have arrived, so far as they were sent."""
    while len(gateway.files()) < count:
        assert gateway.http.get("/healthz").status_code == 200


def test_in_flight_idempotency_key_is_409_then_replays_response(gateway: Gateway) -> None:
    token, other = gateway.token(TokenScope.SUBMIT), gateway.token(TokenScope.SUBMIT)
    with start_upload(gateway, token, "k") as first:
        wait_for_a_file(gateway, 1)
        refused = uploaded(gateway, token, "k")
        assert (refused.status_code, refused.json()["type"]) == (409, "/problems/request_in_flight")
        assert refused.headers["retry-after"] == "1"
        assert uploaded(gateway, token, "another").status_code == 202
        assert uploaded(gateway, other, "k").status_code == 202, "another token's key is another key"
        first.socket.sendall(PART[-TAIL_BYTES:])
        status, _, body = first.answer()
    assert status == 202
    again = uploaded(gateway, token, "k")
    assert (again.status_code, again.content) == (202, body)
    assert Job.select().count() == 3


def test_in_flight_idempotency_key_is_shared_across_gateways(tmp_path: Path) -> None:
    """The two gateways share state only through the database."""
    settings = settings_of(PARSEGATE_AMQP_URL="amqp://127.0.0.1/parsegate")
    with (
        state_of("postgresql", tmp_path),
        running_gateway(tmp_path / "store", settings=settings) as gateway,
        running_gateway(tmp_path / "store", settings=settings) as other,
    ):
        token = gateway.token(TokenScope.SUBMIT)
        with start_upload(gateway, token, "k") as first:
            wait_for_a_file(gateway, 1)
            refused = uploaded(other, token, "k")
            assert (refused.status_code, refused.json()["type"]) == (409, "/problems/request_in_flight")
            first.socket.sendall(PART[-TAIL_BYTES:])
            status, _, body = first.answer()
        again = uploaded(other, token, "k")
        assert (status, again.status_code, again.content) == (202, 202, body)
        with start_upload(gateway, token, "cut off"):
            wait_for_a_file(gateway, 2)
        answer = uploaded(other, token, "cut off")
        while answer.status_code == 409:
            answer = uploaded(other, token, "cut off")
        assert answer.status_code == 202
        assert Job.select().count() == 2


def test_a_key_whose_request_was_cut_off_is_free_again(gateway: Gateway) -> None:
    token = gateway.token(TokenScope.SUBMIT)
    with start_upload(gateway, token, "k"):
        wait_for_a_file(gateway, 1)
    answer = uploaded(gateway, token, "k")
    while answer.status_code == 409:
        answer = uploaded(gateway, token, "k")
    assert answer.status_code == 202


def test_upload_limit_is_per_token(gateway: Gateway) -> None:
    token, other = gateway.token(TokenScope.SUBMIT), gateway.token(TokenScope.SUBMIT)
    with start_upload(gateway, token, None), start_upload(gateway, token, None), start_upload(gateway, token, None):
        wait_for_a_file(gateway, MAX_UPLOADS)
        refused = uploaded(gateway, token)
        assert (refused.status_code, refused.json()["type"]) == (503, "/problems/too_many_uploads")
        assert uploaded(gateway, other, str(uuid4())).status_code == 202
