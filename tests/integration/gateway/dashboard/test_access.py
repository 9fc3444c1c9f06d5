"""The dashboard over HTTP: login, session lifetime, security headers and forms."""

import re
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import timedelta
from html import unescape
from pathlib import Path
from typing import Final
from unittest.mock import Mock
from uuid import uuid4

import httpx
import pytest
from structlog.testing import capture_logs

from domain.errors import StoreUnavailable
from domain.money.budgets import GLOBAL_DAY
from gateway.dashboard.assets import ASSETS
from gateway.dashboard.frame import NOTICES
from gateway.dashboard.session import COOKIE, FailedLogins
from gateway.dependencies import host_now
from gateway.http.auth import CACHE_S
from gateway.http.middleware import is_dashboard
from models.admin import audit_log, sessions
from models.admin.tokens import TokenScope, create_token, revoke_token
from models.money import drifts, ledger_check
from models.money.budgets import get_balance
from models.service_tables import EndedSession
from models.tables import Attempt
from tests.support.clocks import Clocks
from tests.support.dashboard import detail_of, notice_of
from tests.support.dashboard_visitor import Visitor, visit
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, running_gateway
from tests.support.money import ZONE, assumed, limit
from tests.support.route_table import table

CSP: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "form-action 'self'; frame-ancestors 'none'; base-uri 'none'"
)
HOSTILE: Final = "<script>alert(1)</script>\"'>{{ 7919 * 7927 }}<img src=x onerror=alert(2)>"


@pytest.fixture
def clocks() -> Clocks:
    return Clocks()


@pytest.fixture(params=KINDS)
def gateway(request: pytest.FixtureRequest, tmp_path: Path, clocks: Clocks) -> Iterator[Gateway]:
    with (
        state_of(request.param, tmp_path),
        running_gateway(tmp_path / "store", clock=clocks, monotonic=clocks.monotonic) as running,
    ):
        limit(GLOBAL_DAY, 8000)
        yield running


@pytest.fixture
def visitor(gateway: Gateway) -> Iterator[Visitor]:
    yield from visit(gateway)


@pytest.fixture
def other(gateway: Gateway) -> Iterator[Visitor]:
    yield from visit(gateway)


def is_logged_in(visitor: Visitor) -> bool:
    return visitor.http.get("/dashboard").status_code == 200


def test_login_opens_a_session_without_exposing_the_token(gateway: Gateway, visitor: Visitor) -> None:
    token = gateway.token(TokenScope.READ)
    answer = visitor.log_in(token, "/dashboard?explained=1")
    assert (answer.status_code, answer.headers["location"]) == (303, "/dashboard?explained=1")
    assert token not in answer.headers["set-cookie"]
    assert "Secure" not in answer.headers["set-cookie"]
    assert is_logged_in(visitor)
    page = visitor.http.get("/dashboard")
    assert token not in page.text
    assert page.headers["content-security-policy"] == CSP
    assert (page.headers["referrer-policy"], page.headers["cache-control"]) == ("same-origin", "no-store")
    assert page.headers["content-type"] == "text/html; charset=utf-8"


def test_request_without_a_session_is_redirected_to_login(gateway: Gateway, visitor: Visitor) -> None:
    answer = visitor.http.get("/dashboard/drifts/3")
    assert (answer.status_code, answer.headers["location"]) == (303, "/dashboard/login?next=/dashboard/drifts/3")
    part = {"HX-Request": "true", "HX-Current-URL": f"{gateway.url}/dashboard"}
    answer = visitor.http.get("/dashboard/money", headers=part)
    assert (answer.status_code, answer.headers["hx-redirect"]) == (204, "/dashboard/login")
    bearer = {"Authorization": f"Bearer {gateway.token(TokenScope.ADMIN)}"}
    assert visitor.http.get("/dashboard", headers=bearer).status_code == 303


def test_a_session_opens_the_dashboard_and_nothing_else(gateway: Gateway, visitor: Visitor) -> None:
    visitor.log_in(gateway.token(TokenScope.ADMIN))
    cookie = {"Cookie": f"{COOKIE}={visitor.http.cookies[COOKIE]}"}
    assert httpx.get(f"{gateway.url}/dashboard", headers=cookie).status_code == 200
    assert httpx.get(f"{gateway.url}/v1/budget", headers=cookie).status_code == 401


def test_session_ends_when_its_token_is_revoked(gateway: Gateway, visitor: Visitor, clocks: Clocks) -> None:
    visitor.log_in(create_token("reader", TokenScope.READ, now=clocks.now))
    assert is_logged_in(visitor)
    revoke_token("reader", clocks.now)
    clocks.pass_by(timedelta(seconds=CACHE_S))
    assert CACHE_S < 5
    assert not is_logged_in(visitor)


def test_session_ends_when_its_token_expires(gateway: Gateway, visitor: Visitor, clocks: Clocks) -> None:
    token = create_token("guest", TokenScope.READ, now=clocks.now, expires_at=clocks.now + timedelta(hours=1))
    visitor.log_in(token)
    clocks.pass_by(timedelta(minutes=59))
    assert is_logged_in(visitor)
    clocks.pass_by(timedelta(minutes=2))
    assert not is_logged_in(visitor)


def test_a_session_ends_after_twelve_hours(gateway: Gateway, visitor: Visitor, clocks: Clocks) -> None:
    visitor.log_in(gateway.token(TokenScope.READ))
    clocks.pass_by(timedelta(hours=11, minutes=59))
    assert is_logged_in(visitor)
    clocks.pass_by(timedelta(minutes=1))
    assert not is_logged_in(visitor)


def test_logout_ends_the_session_in_this_browser(gateway: Gateway, visitor: Visitor) -> None:
    visitor.log_in(gateway.token(TokenScope.READ))
    answer = visitor.post("/dashboard/logout", {"form_key": visitor.form_key()})
    assert (answer.status_code, answer.headers["location"]) == (303, "/dashboard/login")
    assert re.search("expires=Thu, 01 Jan 1970.*; path=/dashboard;", answer.headers["set-cookie"], re.IGNORECASE)
    assert COOKIE not in visitor.http.cookies
    assert not is_logged_in(visitor)


def test_logout_ends_a_copied_session_on_every_gateway_and_no_other_session(
    gateway: Gateway, visitor: Visitor, other: Visitor, clocks: Clocks, tmp_path: Path
) -> None:
    token = gateway.token(TokenScope.READ)
    visitor.log_in(token)
    other.log_in(token)
    copy = {"Cookie": f"{COOKIE}={visitor.http.cookies[COOKIE]}"}
    with running_gateway(tmp_path / "store", clock=clocks, monotonic=clocks.monotonic) as second:

        def statuses() -> set[int]:
            return {each.http.get("/dashboard", headers=copy).status_code for each in (gateway, second)}

        assert statuses() == {200}
        visitor.post("/dashboard/logout", {"form_key": visitor.form_key()})
        assert statuses() == {303}
        assert is_logged_in(other)
        visitor.log_in(token)
        assert is_logged_in(visitor)

        clocks.pass_by(timedelta(hours=11, minutes=59))
        other.post("/dashboard/logout", {"form_key": other.form_key()})
        assert statuses() == {303}


def test_logout_forgets_the_sessions_that_have_expired(gateway: Gateway, visitor: Visitor, clocks: Clocks) -> None:
    for _ in range(2):
        clocks.pass_by(timedelta(days=2))
        visitor.log_in(gateway.token(TokenScope.READ))
        visitor.post("/dashboard/logout", {"form_key": visitor.form_key()})
    assert EndedSession.select().count() == 1


def test_logout_that_cannot_be_recorded_fails_and_still_clears_the_cookie(
    gateway: Gateway, visitor: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    visitor.log_in(gateway.token(TokenScope.READ))
    monkeypatch.setattr(sessions, "transaction", Mock(side_effect=StoreUnavailable("The disk is full.")))
    assert visitor.post("/dashboard/logout", {"form_key": visitor.form_key()}).status_code == 503
    assert not is_logged_in(visitor)


def test_rejected_login_does_not_reveal_the_reason(gateway: Gateway, visitor: Visitor, clocks: Clocks) -> None:
    ended = create_token("ended", TokenScope.ADMIN, now=clocks.now, expires_at=clocks.now + timedelta(seconds=1))
    revoked = create_token("revoked", TokenScope.ADMIN, now=clocks.now)
    revoke_token("revoked", clocks.now)
    clocks.pass_by(timedelta(seconds=2))
    with capture_logs() as logs:
        answers = [visitor.log_in(token) for token in ("pg_nobody", ended, revoked, "", "x" * 300, "\u00e9")]
    assert {answer.status_code for answer in answers} == {403}
    assert len({answer.text for answer in answers}) == 1
    assert all("set-cookie" not in answer.headers for answer in answers)
    assert ended not in str(logs)
    assert revoked not in answers[2].text


def test_failed_logins_are_rate_limited(gateway: Gateway, visitor: Visitor, other: Visitor, clocks: Clocks) -> None:
    token = gateway.token(TokenScope.READ)
    other.log_in(token)
    clocks.seconds = 6_000_000.0
    for _ in range(FailedLogins.MAX_FAILURES):
        assert visitor.log_in("pg_nobody").status_code == 403
    for attempt in ("pg_nobody", token):
        answer = visitor.log_in(attempt)
        assert (answer.status_code, answer.headers["retry-after"]) == (429, "60")
        assert answer.headers["content-type"].startswith("text/html")
    assert is_logged_in(other), "who is in already is not touched"
    clocks.pass_by(timedelta(seconds=60))
    assert visitor.log_in(token).status_code == 303


def test_every_form_requires_its_form_key_and_the_same_origin(
    gateway: Gateway, visitor: Visitor, other: Visitor, tmp_path: Path
) -> None:
    """A page that is added later is tried here too."""
    visitor.log_in(gateway.token(TokenScope.ADMIN))
    other.log_in(gateway.token(TokenScope.ADMIN))
    key, foreign = visitor.form_key(), other.form_key()
    tried = 0
    for template, resource in table(tmp_path).items():
        if not is_dashboard(template) or not hasattr(resource, "on_post"):
            continue
        tried += 1
        path = re.sub(r"{[^}]*}", "1", re.sub(r"{[^}]*:uuid}", str(uuid4()), template))
        evil = visitor.post(path, {"form_key": key}, Origin="https://evil.example")
        assert (evil.status_code, "origin" in detail_of(evil)) == (403, True), path
        silent = visitor.http.post(path, data={"form_key": key})
        assert (silent.status_code, "origin" in detail_of(silent)) == (403, True), path
        if resource.scopes is None:
            continue
        for fields in ({"explanation": "x"}, {"form_key": foreign}):
            refused = visitor.post(path, fields)
            if refused.status_code == 415:
                document = {"file": ("a.txt", b"A letter")}
                own = {name: text for name, text in fields.items() if name == "form_key"}
                refused = visitor.http.post(path, data=own, files=document, headers={"Origin": visitor.url})
            assert (refused.status_code, "session" in detail_of(refused)) == (403, True), path
    assert tried == 15


def test_errors_are_rendered_as_html(gateway: Gateway, visitor: Visitor) -> None:
    visitor.log_in(gateway.token(TokenScope.READ))
    missing = visitor.http.get("/dashboard/drifts/99")
    assert (missing.status_code, "99" in detail_of(missing)) == (404, True)
    nowhere = visitor.http.get("/dashboard/nowhere")
    key = visitor.form_key()
    forbidden = visitor.post("/dashboard/drifts/99", {"form_key": key, "explanation": "x"})
    assert (forbidden.status_code, "admin" in detail_of(forbidden)) == (403, True)
    wrong = visitor.http.put("/dashboard")
    for answer, status in ((missing, 404), (nowhere, 404), (forbidden, 403)):
        assert answer.status_code == status
        assert answer.headers["content-type"] == "text/html; charset=utf-8"
        assert answer.headers["content-security-policy"] == CSP
        assert answer.headers["correlation-id"] in answer.text
    assert wrong.status_code in {403, 405}
    assert wrong.headers["content-type"].startswith("text/html")
    assert httpx.get(f"{gateway.url}/nowhere").headers["content-type"] == "application/problem+json"


def test_database_outage_is_rendered_as_an_html_503(gateway: Gateway, visitor: Visitor, clocks: Clocks) -> None:
    visitor.log_in(gateway.token(TokenScope.READ))
    clocks.is_away = True
    for answer in (visitor.http.get("/dashboard"), visitor.log_in("pg_nobody")):
        assert (answer.status_code, answer.headers["retry-after"]) == (503, "5")
        assert answer.headers["content-type"].startswith("text/html")
        assert detail_of(answer)
        assert "secret-host" not in answer.text


def test_successful_logins_are_not_rate_limited(gateway: Gateway, visitor: Visitor) -> None:
    token = gateway.token(TokenScope.READ)
    assert {visitor.log_in(token).status_code for _ in range(FailedLogins.MAX_FAILURES + 2)} == {303}


def test_parallel_failed_logins_are_rate_limited(gateway: Gateway, visitor: Visitor) -> None:
    """Each attempt is counted before its token is verified."""
    with ThreadPoolExecutor(16) as pool:
        answers = list(pool.map(lambda _: visitor.log_in("pg_nobody").status_code, range(40)))
    assert answers.count(403) == FailedLogins.MAX_FAILURES
    assert answers.count(429) == 40 - FailedLogins.MAX_FAILURES


def test_delayed_request_bodies_do_not_bypass_the_login_limit(gateway: Gateway) -> None:
    total, host = FailedLogins.MAX_FAILURES + 5, gateway.url.removeprefix("http://")
    body = b"token=pg_nobody&next=/dashboard"
    head = (
        f"POST /dashboard/login HTTP/1.1\r\nHost: {host}\r\nOrigin: {gateway.url}\r\nConnection: close\r\n"
        f"Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {len(body)}\r\n\r\n"
    ).encode()
    with ExitStack() as open_ones:
        held = [open_ones.enter_context(socket.create_connection(_address(host), timeout=30)) for _ in range(total)]
        for each in held:
            each.sendall(head + body[:-1])
        for each in held:
            each.sendall(body[-1:])
        answers = [each.makefile("rb").readline().split()[1] for each in held]
    assert answers.count(b"403") == FailedLogins.MAX_FAILURES
    assert answers.count(b"429") == 5


def _address(host: str) -> tuple[str, int]:
    name, _, port = host.partition(":")
    return name, int(port)


@pytest.mark.parametrize("path", ["/dashboard/login", "//dashboard/login", "///dashboard/login"])
@pytest.mark.parametrize("origin", ["https://evil.example", "null", "http://["])
def test_cross_origin_login_is_rejected_on_every_path_variant(gateway: Gateway, path: str, origin: str) -> None:
    """Falcon routes them all alike."""
    token = gateway.token(TokenScope.READ)
    with httpx.Client(timeout=30) as http:
        answer = http.post(f"{gateway.url}{path}", data={"token": token}, headers={"Origin": origin})
    assert (answer.status_code, "set-cookie" in answer.headers) == (403, False)


def test_htmx_request_with_a_malformed_current_url_redirects_to_login(gateway: Gateway) -> None:
    with httpx.Client(timeout=30) as http:
        asked = {"HX-Request": "true", "HX-Current-URL": "http://["}
        answer = http.get(f"{gateway.url}/dashboard/money", headers=asked)
    assert (answer.status_code, answer.headers["hx-redirect"]) == (204, "/dashboard/login")


def test_static_file_urls_contain_a_content_hash(gateway: Gateway, visitor: Visitor) -> None:
    page = visitor.http.get("/dashboard/login").text
    visitor.log_in(gateway.token(TokenScope.READ))
    page += visitor.http.get("/dashboard").text
    found = set(re.findall(r'(?:src|href)="(/dashboard/static/[^"]+)"', page))
    assert len(found) == 9
    for path in found:
        answer = visitor.http.get(path)
        assert answer.status_code == 200
        assert answer.headers["cache-control"] == "public, max-age=31536000, immutable"
        assert answer.headers["x-content-type-options"] == "nosniff"
        again = visitor.http.get(path, headers={"If-None-Match": answer.headers["etag"]})
        assert (again.status_code, again.content) == (304, b"")
    kinds = {name: asset.media_type.split(";")[0] for name, asset in ASSETS.items()}
    for name, asset in ASSETS.items():
        answer = visitor.http.get(f"/dashboard/static/{asset.digest}/{name}")
        assert answer.headers["content-type"].split(";")[0] == kinds[name]
    assert kinds["htmx.min.js"] == "text/javascript"


@pytest.mark.parametrize("name", ["../session.py", "%2e%2e%2fsession.py", "session.py", "dashboard.css.bak", ""])
def test_no_other_file_is_served(visitor: Visitor, name: str) -> None:
    digest = ASSETS["dashboard.css"].digest
    assert visitor.http.get(f"/dashboard/static/{digest}/{name}").status_code == 404
    assert visitor.http.get("/dashboard/static/0000000000000000/dashboard.css").status_code == 404


def drift_of(attempt: Attempt) -> int:
    (found,) = [one for one in drifts.list_drifts(10) if one.attempt_id == attempt.attempt_id]
    return found.drift_id


def test_an_admin_explains_a_drift(gateway: Gateway, visitor: Visitor, clocks: Clocks) -> None:
    """The form has the same effect as the API on the ledger, the drift and the audit log."""
    drift_id = drift_of(assumed())
    visitor.log_in(create_token("operator", TokenScope.ADMIN, now=clocks.now))
    page = visitor.http.get("/dashboard/drifts").text
    assert f'href="/dashboard/drifts/{drift_id}"' in page
    form = {"form_key": visitor.form_key(), "explanation": " free of charge ", "billed_credits": "0"}
    answer = visitor.post(f"/dashboard/drifts/{drift_id}", form)
    assert (answer.status_code, answer.headers["location"]) == (303, "/dashboard/drifts?done=explained")
    found = drifts.get_drift(drift_id)
    assert (found.explanation, found.explained_by, found.attempt.billed) == ("free of charge", "operator", 0)
    assert get_balance(GLOBAL_DAY, host_now(), ZONE).spent == 0
    (change,) = audit_log.list_changes(10, what=audit_log.ChangeKind.DRIFT_EXPLAINED)
    assert (change.initiator, change.subject, change.after) == ("operator", str(drift_id), "free of charge")
    assert ledger_check.find_ledger_inconsistencies() == []
    page = visitor.http.get(answer.headers["location"]).text
    assert notice_of(page) == NOTICES["explained"]
    assert f'id="drift-{drift_id}"' not in page


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({"explanation": "  "}, "500"),
        ({}, "500"),
        ({"explanation": "x" * 501}, "500"),
        ({"explanation": "x", "billed_credits": "-1"}, "actual cost"),
        ({"explanation": "x", "billed_credits": "1.0001"}, "actual cost"),
        ({"explanation": "x", "billed_credits": "many"}, "actual cost"),
        ({"explanation": "x", "billed_credits": "NaN"}, "actual cost"),
        ({"explanation": "x", "billed_credits": "sNaN"}, "actual cost"),
        ({"explanation": "x", "billed_credits": "1e999999"}, "actual cost"),
        ({"explanation": "x", "billed_credits": "1e-999999"}, "actual cost"),
    ],
)
def test_invalid_form_is_returned_with_its_values(
    gateway: Gateway, visitor: Visitor, fields: dict[str, str], named: str
) -> None:
    drift_id = drift_of(assumed())
    visitor.log_in(gateway.token(TokenScope.ADMIN))
    answer = visitor.post(f"/dashboard/drifts/{drift_id}", {"form_key": visitor.form_key(), **fields})
    assert (answer.status_code, named in detail_of(answer)) == (422, True)
    if fields.get("billed_credits"):
        assert f'value="{fields["billed_credits"]}"' in answer.text
    assert drifts.get_drift(drift_id).explained_at is None


def test_non_admins_see_their_own_drifts_without_the_form(gateway: Gateway, visitor: Visitor) -> None:
    mine, foreign = drift_of(assumed()), drift_of(assumed("other"))
    visitor.log_in(gateway.token(TokenScope.SUBMIT))
    page = visitor.http.get("/dashboard/drifts").text
    assert f'id="drift-{mine}"' in page
    assert f'id="drift-{foreign}"' not in page
    assert f'"/dashboard/drifts/{foreign}"' not in page
    own = visitor.http.get(f"/dashboard/drifts/{mine}")
    assert (own.status_code, 'name="explanation"' in own.text) == (200, False)
    assert visitor.http.get(f"/dashboard/drifts/{foreign}").status_code == 404


def test_user_input_is_escaped(gateway: Gateway, visitor: Visitor, clocks: Clocks) -> None:
    drift_id = drift_of(assumed(HOSTILE))
    visitor.log_in(create_token(HOSTILE.replace("/", ""), TokenScope.ADMIN, now=clocks.now))
    form = {"form_key": visitor.form_key(), "explanation": HOSTILE, "billed_credits": HOSTILE}
    back = visitor.post(f"/dashboard/drifts/{drift_id}", form)
    assert back.status_code == 422
    pages = [back.text, *(visitor.http.get(f"/dashboard{path}").text for path in ("", "/budgets", "/drifts"))]
    visitor.post(f"/dashboard/drifts/{drift_id}", form | {"billed_credits": ""})
    pages.append(visitor.http.get(f"/dashboard/drifts/{drift_id}").text)
    assert drifts.get_drift(drift_id).explanation == HOSTILE
    for page in pages:
        assert "<script>alert" not in page
        assert "<img" not in page
        assert HOSTILE in unescape(page)
        assert str(7919 * 7927) not in page


def test_no_page_has_inline_scripts_or_styles(gateway: Gateway, visitor: Visitor) -> None:
    """The policy would block it; a page that needs it would be broken."""
    assumed()
    pages = [visitor.http.get("/dashboard/login").text]
    visitor.log_in(gateway.token(TokenScope.ADMIN))
    pages += [visitor.http.get(path).text for path in ("/dashboard", "/dashboard/drifts/1", "/dashboard/nowhere")]
    for page in pages:
        assert not re.search(r"<script(?![^>]*src=)|\sstyle=|\son\w+=|hx-on|javascript:", page)
        assert not re.search(r'(?:src|href|action)="(?:https?:)?//', page)
