"""Dashboard sessions: cookies, CSRF checks, login redirects and login throttling."""

import asyncio
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Final
from uuid import UUID

import falcon.asgi
import falcon.testing
import pytest

from domain.wire.sealing import seal
from gateway.dashboard.login_redirect import login_redirect
from gateway.dashboard.return_paths import HOME, safe_next_path
from gateway.dashboard.session import (
    COOKIE,
    PURPOSE,
    SESSION_LIFETIME,
    FailedLogins,
    LoginSession,
    Sessions,
    check_origin,
    read_form,
)
from gateway.http.connection import RECEIVE
from gateway.http.problems import Problem
from models.admin.tokens import Bearer, TokenScope

OLD, NEW, FOREIGN = b"1" * 32, b"2" * 32, b"3" * 32
NOON: Final = datetime(2026, 11, 24, 12, tzinfo=UTC)
BEARER: Final = Bearer(UUID(int=7), "operator", TokenScope.ADMIN, "default")
KNOWN: Final = LoginSession(BEARER.token_id, NOON, "its-key")


def at(moment: datetime, *keys: bytes) -> Sessions:
    return Sessions(keys, lambda: moment)


def request_of(
    method: str, path: str, query: str, headers: Mapping[str, str], body: bytes = b""
) -> falcon.asgi.Request:
    scope = falcon.testing.create_scope(path, query, method, headers=dict(headers), host="parsegate.example")
    scope["headers"] = [tuple(pair) for pair in scope["headers"]]

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": body, "more_body": False}

    scope[RECEIVE] = receive
    request = falcon.asgi.Request(scope, receive)
    request.context.look_again = None
    return request


def make_request(method: str = "GET", path: str = HOME, query: str = "", **headers: str) -> falcon.asgi.Request:
    return request_of(method, path, query, {name.replace("_", "-"): value for name, value in headers.items()})


def cookie_of(sessions: Sessions, scheme: str = "http") -> tuple[str, str]:
    """The value of a new session's cookie, and the whole header."""
    answer = falcon.asgi.Response()
    request = falcon.testing.create_asgi_req(scheme=scheme)
    sessions.open(BEARER, request, answer)
    (header,) = [value for name, value in answer._wsgi_headers() if name == "set-cookie"]
    return header.split(";")[0].partition("=")[2], header


def test_session_records_token_and_login_time() -> None:
    cookie, _ = cookie_of(at(NOON, NEW))
    session = at(NOON + timedelta(hours=1), NEW).from_request(make_request(cookie=f"{COOKIE}={cookie}"))
    assert session is not None
    assert (session.token_id, session.logged_in_at) == (BEARER.token_id, NOON)
    assert len(session.form_key) >= 32
    assert BEARER.token_id.hex not in cookie


def test_session_cookie_has_restrictive_attributes() -> None:
    _, header = cookie_of(at(NOON, NEW))
    assert set(header.split("; ")[1:]) == {"HttpOnly", "Max-Age=43200", "Path=/dashboard", "SameSite=Strict"}
    _, header = cookie_of(at(NOON, NEW), scheme="https")
    assert "Secure" in header.split("; ")


def test_two_sessions_have_different_keys_for_their_forms() -> None:
    sessions = at(NOON, NEW)
    first, second = (sessions.read(cookie_of(sessions)[0]) for _ in range(2))
    assert first is not None
    assert second is not None
    assert first.form_key != second.form_key


def test_session_expires_after_twelve_hours() -> None:
    cookie, _ = cookie_of(at(NOON, NEW))
    assert at(NOON + SESSION_LIFETIME - timedelta(seconds=1), NEW).read(cookie) is not None
    assert at(NOON + SESSION_LIFETIME, NEW).read(cookie) is None


def test_session_from_the_future_is_rejected() -> None:
    """The clocks of two gateways may differ by a little, and not by more."""
    cookie, _ = cookie_of(at(NOON + timedelta(seconds=30), NEW))
    assert at(NOON, NEW).read(cookie) is not None
    assert at(NOON - timedelta(minutes=2), NEW).read(cookie) is None


def test_session_survives_key_rotation_until_the_old_key_is_removed() -> None:
    cookie, _ = cookie_of(at(NOON, OLD))
    assert at(NOON, NEW, OLD).read(cookie) is not None
    assert at(NOON, NEW).read(cookie) is None
    newest, _ = cookie_of(at(NOON, NEW, OLD))
    assert at(NOON, NEW).read(newest) is not None


def test_cookie_sealed_with_another_key_or_purpose_is_rejected() -> None:
    payload = {"token": BEARER.token_id.hex, "at": int(NOON.timestamp()), "form": "x"}
    assert at(NOON, NEW).read(seal([NEW], payload, PURPOSE)) is not None
    assert at(NOON, NEW).read(seal([FOREIGN], payload, PURPOSE)) is None
    assert at(NOON, NEW).read(seal([NEW], payload)) is None, "a secret of others in the database opens no session"


def test_a_changed_cookie_is_refused_wherever_it_was_changed() -> None:
    cookie, _ = cookie_of(at(NOON, NEW))
    for place in range(0, len(cookie), 7):
        changed = cookie[:place] + ("A" if cookie[place] != "A" else "B") + cookie[place + 1 :]
        assert at(NOON, NEW).read(changed) is None, place


@pytest.mark.parametrize("cookie", ["", "x", "=" * 40, "a" * 5000, "é", "%00", "e30=", "AAAA" * 20])
def test_malformed_cookie_gives_no_session(cookie: str) -> None:
    assert at(NOON, NEW).read(cookie) is None
    assert at(NOON).read(cookie) is None


def test_duplicate_session_cookies_are_ignored() -> None:
    cookie, _ = cookie_of(at(NOON, NEW))
    assert at(NOON, NEW).from_request(make_request(cookie=f"{COOKIE}={cookie}; {COOKIE}={cookie}")) is None
    assert at(NOON, NEW).from_request(make_request()) is None


@pytest.mark.parametrize(
    "headers",
    [
        {},
        {"origin": "null"},
        {"origin": "https://evil.example"},
        {"origin": "https://parsegate.example.evil.example"},
        {"origin": "https://parsegate.example:444"},
        {"origin": "https://evil.example", "sec_fetch_site": "same-origin"},
        {"origin": "https://parsegate.example", "sec_fetch_site": "cross-site"},
        {"sec_fetch_site": "same-site"},
        {"sec_fetch_site": "none"},
        {"origin": ""},
    ],
)
def test_cross_origin_post_is_rejected(headers: dict[str, str]) -> None:
    with pytest.raises(Problem) as refused:
        check_origin(make_request("POST", **headers))
    assert refused.value.status_code == 403
    check_origin(make_request("GET", **headers))


@pytest.mark.parametrize(
    "headers",
    [
        {"origin": "https://parsegate.example"},
        {"origin": "http://parsegate.example", "sec_fetch_site": "same-origin"},
        {"sec_fetch_site": "same-origin"},
    ],
)
def test_same_origin_post_is_accepted(headers: dict[str, str]) -> None:
    check_origin(make_request("POST", **headers))


FORM: Final = "application/x-www-form-urlencoded"


def form(body: bytes, session: LoginSession | None = KNOWN, kind: str = FORM) -> dict[str, str]:
    return asyncio.run(read_form(request_of("POST", HOME, "", {"content-type": kind}, body), session))


def test_a_form_of_this_session_is_read() -> None:
    assert form(b"form_key=its-key&explanation=a%20b+c&empty=") == {"explanation": "a b c", "empty": ""}
    assert form(b"token=pg_x", None) == {"token": "pg_x"}


@pytest.mark.parametrize(
    "body", [b"", b"a=b", b"form_key=", b"form_key=another", b"form_key=its-key%20", b"form_key=%C3%A9"]
)
def test_a_form_of_no_or_another_session_is_refused(body: bytes) -> None:
    with pytest.raises(Problem) as refused:
        form(body)
    assert (refused.value.status_code, refused.value.reason) == (403, "foreign_form")


@pytest.mark.parametrize(
    ("body", "kind", "status"),
    [
        (b"form_key=its-key", "application/json", 415),
        (b"form_key=its-key", "", 415),
        (b"form_key=its-key&a", FORM, 400),
        (b"form_key=its-key&a=1&a=2", FORM, 400),
        (b"form_key=its-key&a=%00", FORM, 400),
        (b"form_key=its-key&a=%FF", FORM, 400),
        (b"form_key=its-key&a=\xff", FORM, 400),
        (b"form_key=its-key" + b"&".join(b"f%d=1" % number for number in range(20)), FORM, 400),
        (b"form_key=its-key&a=" + b"x" * 20_000, FORM, 413),
    ],
)
def test_a_malformed_form_is_refused(body: bytes, kind: str, status: int) -> None:
    with pytest.raises(Problem) as refused:
        form(body, kind=kind)
    assert refused.value.status_code == status


@pytest.mark.parametrize(
    "wanted",
    [
        None,
        "",
        "/",
        "/v1/documents",
        "/dashboardx",
        "//evil.example/dashboard",
        "/dashboard//evil.example",
        "https://evil.example/dashboard",
        "\\\\evil.example",
        "/dashboard\\..\\..",
        "/dashboard/../v1/documents",
        "/dashboard/%2e%2e/v1",
        "/dashboard\r\nSet-Cookie: a=b",
        "/dashboard\n",
        "/dashboard?q=a\r\nSet-Cookie: a=b",
        "/dashboard/é",
        "javascript:alert(1)",
        "/dashboard/" + "a" * 4000,
        "/dashboard/login?next=/dashboard",
        "/dashboard/logout",
    ],
)
def test_unsafe_next_path_falls_back_to_the_dashboard(wanted: str | None) -> None:
    assert safe_next_path(wanted) == HOME


@pytest.mark.parametrize("wanted", ["/dashboard", "/dashboard/drifts/12", "/dashboard?explained=3"])
def test_dashboard_next_path_is_kept(wanted: str) -> None:
    assert safe_next_path(wanted) == wanted


def test_anonymous_request_redirects_to_login_with_next_path() -> None:
    def place(request: falcon.asgi.Request) -> tuple[int, str]:
        answer = login_redirect(request)
        assert answer.headers is not None
        (where,) = dict(answer.headers).values()
        return int(str(answer.status)[:3]), where

    assert place(make_request(path="/dashboard/drifts/4")) == (303, "/dashboard/login?next=/dashboard/drifts/4")
    assert place(make_request(query="explained=3")) == (303, "/dashboard/login?next=/dashboard%3Fexplained%3D3")
    assert place(make_request("POST", path="/dashboard/drifts/4")) == (303, "/dashboard/login?missed=change")
    part = {"hx_request": "true", "hx_current_url": "https://parsegate.example/dashboard/drifts/4"}
    answer = login_redirect(make_request(path="/dashboard/money", **part))
    assert answer.headers == {"HX-Redirect": "/dashboard/login?next=/dashboard/drifts/4"}
    elsewhere = {"hx_request": "true", "hx_current_url": "https://evil.example/phish"}
    assert login_redirect(make_request(path="/dashboard/money", **elsewhere)).headers == {
        "HX-Redirect": "/dashboard/login"
    }


@pytest.mark.parametrize(
    ("shown", "wanted"),
    [
        ("/dashboard/jobs/bulk", "/dashboard/jobs"),
        ("/dashboard/jobs/bulk?back=/dashboard/service", "/dashboard/jobs"),
        ("/dashboard/jobs/kept", "/dashboard/jobs"),
        ("/dashboard/jobs/7/retry", "/dashboard/jobs/7"),
        ("/dashboard/jobs?done=deleted&q=a.pdf", "/dashboard/jobs%3Fq%3Da.pdf"),
    ],
)
def test_form_without_a_session_leads_back_to_a_page_that_confirms_nothing(shown, wanted):
    answer = login_redirect(make_request("POST", referer=f"https://parsegate.example{shown}"))
    assert answer.headers == {"Location": f"/dashboard/login?next={wanted}&missed=change"}


@pytest.mark.parametrize("page", ["https://elsewhere.example/dashboard", "/v1/documents", "/dashboard/logout"])
def test_a_form_or_a_script_can_name_only_a_dashboard_page_to_return_to(page):
    form = login_redirect(make_request("POST", query=f"back={page}"))
    script = login_redirect(make_request(hx_request="true", parsegate_upload_form=page))
    assert form.headers == {"Location": "/dashboard/login?missed=change"}
    assert script.headers == {"HX-Redirect": "/dashboard/login?missed=upload"}


@pytest.fixture
def fixed_buckets(monkeypatch):
    """With a random key, two addresses share a bucket once in 4,096 runs."""
    monkeypatch.setattr("secrets.token_bytes", bytes)


@pytest.mark.usefixtures("fixed_buckets")
def test_failed_log_ins_are_counted_by_address_and_forgotten() -> None:
    now = [30.0]
    failed = FailedLogins(lambda: now[0])
    for _ in range(FailedLogins.MAX_FAILURES):
        assert failed.wait_s("192.0.2.1") == 0
        failed.record_attempt("192.0.2.1")
    assert failed.wait_s("192.0.2.1") == 30
    assert failed.wait_s("192.0.2.200") == 0
    failed.record_success("192.0.2.1")
    assert failed.wait_s("192.0.2.1") == 0
    failed.record_attempt("192.0.2.1")
    assert failed.wait_s("192.0.2.1") == 30
    now[0] = 60.0
    assert failed.wait_s("192.0.2.1") == 0


@pytest.mark.usefixtures("fixed_buckets")
def test_one_network_of_ipv6_is_one_address() -> None:
    failed = FailedLogins(lambda: 0.0)
    for number in range(FailedLogins.MAX_FAILURES):
        failed.record_attempt(f"2001:db8:1:2::{number:x}")
    assert failed.wait_s("2001:db8:1:2:ffff::1") > 0
    assert failed.wait_s("2001:db8:1:3::1") == 0


def test_failed_logins_over_a_unix_socket_are_counted() -> None:
    """A proxy there has no address."""
    failed = FailedLogins(lambda: 0.0)
    for _ in range(FailedLogins.MAX_FAILURES):
        failed.record_attempt("")
    assert failed.wait_s("") > 0


def test_failed_login_counter_uses_constant_memory() -> None:
    failed = FailedLogins(lambda: 0.0)
    for number in range(20_000):
        failed.record_attempt(f"10.{number >> 16}.{number >> 8 & 255}.{number & 255}")
    assert len(failed._counts) == FailedLogins.BUCKETS
    assert max(failed._counts) == FailedLogins.MAX_FAILURES
