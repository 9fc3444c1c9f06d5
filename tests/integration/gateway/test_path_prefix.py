"""The gateway under the path of PARSEGATE_PUBLIC_URL, whether or not a proxy strips that path."""

import re
import time
from contextlib import contextmanager

import httpx
import pytest

from gateway.server.timeouts import ConnectionLimits
from models.admin.tokens import TokenScope
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway, settings_of

ORIGIN = "https://example.org"
PREFIX = "/tools/parse"
EITHER = pytest.mark.parametrize("sent", [PREFIX, ""], ids=["kept", "stripped"])


@contextmanager
def gateway_at(folder, public_url, **options):
    settings = settings_of(PARSEGATE_PUBLIC_URL=public_url)
    with state_of("sqlite", folder), running_gateway(folder / "store", settings=settings, **options) as running:
        yield running


@pytest.fixture
def gateway(tmp_path):
    with gateway_at(tmp_path, f"https://Example.org:443{PREFIX}/") as running:
        yield running


def log_in(gateway, origin, sent=""):
    form = {"token": gateway.token(TokenScope.ADMIN)}
    return gateway.http.post(f"{sent}/dashboard/login", data=form, headers={"Origin": origin})


@EITHER
def test_locations_and_links_have_the_prefix(gateway, sent):
    headers = {"Authorization": f"Bearer {gateway.token(TokenScope.ADMIN)}"}
    created = gateway.http.post(f"{sent}/v1/documents", files={"file": ("a.txt", b"text")}, headers=headers)
    assert created.headers["Location"] == f"{PREFIX}/v1/documents/{created.json()['job_id']}"
    assert gateway.http.get(created.headers["Location"], headers=headers).status_code == 200
    assert gateway.http.get(f"{sent}/v1/nothing").json()["instance"] == f"{PREFIX}/v1/nothing"
    assert gateway.http.get(sent or "/").headers["Location"] == f"{PREFIX}/dashboard"
    redirect = gateway.http.get(f"{sent}/dashboard/jobs")
    assert redirect.headers["Location"] == f"{PREFIX}/dashboard/login?next=/dashboard/jobs"


def test_login_page_does_not_send_an_ended_session_back_to_the_dashboard(gateway):
    cookie = {"Cookie": log_in(gateway, gateway.url).headers["Set-Cookie"].partition(";")[0]}
    assert gateway.http.get(f"{PREFIX}/dashboard/login", headers=cookie).status_code == 303
    page = gateway.http.get(f"{PREFIX}/dashboard", headers=cookie).text
    form = {"form_key": re.search(r'name="form_key" value="([^"]+)"', page)[1]}
    gateway.http.post(f"{PREFIX}/dashboard/logout", data=form, headers=cookie | {"Origin": gateway.url})
    assert gateway.http.get(f"{PREFIX}/dashboard/login", headers=cookie).status_code == 200


def test_reference_has_the_prefix(gateway):
    assert gateway.http.get("/openapi.json").json()["servers"] == [{"url": PREFIX}]
    links = re.findall(r'(?:href|src)="(/[^"]*)"', gateway.http.get("/docs").text)
    assert links
    assert all(link.startswith(f"{PREFIX}/") for link in links)


@EITHER
def test_login_works_behind_a_proxy_that_forwards_no_headers(gateway, sent):
    response = log_in(gateway, ORIGIN, sent)
    assert response.headers["Location"] == f"{PREFIX}/dashboard"
    assert {f"Path={PREFIX}/dashboard", "Secure"} <= set(response.headers["Set-Cookie"].split("; "))


def test_direct_login_over_plain_http_still_works(gateway):
    response = log_in(gateway, gateway.url)
    assert "Secure" not in response.headers["Set-Cookie"]
    assert gateway.http.get(response.headers["Location"]).status_code == 200


def test_direct_link_without_the_prefix_needs_no_second_login(gateway):
    log_in(gateway, gateway.url)
    assert gateway.http.get("/dashboard/jobs", follow_redirects=True).url.path == f"{PREFIX}/dashboard/jobs"


@pytest.mark.parametrize("origin", ["http://example.org", "https://example.org:8443", "https://other.example.org"])
def test_other_origins_are_rejected(gateway, origin):
    assert log_in(gateway, origin).status_code == 403


def test_metrics_are_not_served_under_the_prefix(gateway):
    assert gateway.http.get("/metrics").status_code == 200
    assert {gateway.http.get(f"{PREFIX}/metrics{end}").status_code for end in ("", "/")} == {404}


def test_forwarded_prefix_header_is_ignored(gateway):
    response = gateway.http.get("/", headers={"X-Forwarded-Prefix": "/other"})
    assert response.headers["Location"] == f"{PREFIX}/dashboard"


@pytest.mark.parametrize("prefix", ["/api", "/v1", "/dash", "/my%20tools"])
def test_prefix_may_resemble_a_route(tmp_path, prefix):
    with gateway_at(tmp_path, ORIGIN + prefix) as gateway:
        for path in ("/api/v2/parse", "/v1/documents", "/api/v1/beta/files"):
            assert [gateway.http.get(sent + path).status_code for sent in (prefix, "")] == [401, 401]
        assert gateway.http.get("/dashboard").headers["Location"] == f"{prefix}/dashboard/login"


def test_upload_under_the_prefix_may_take_longer_than_other_bodies(tmp_path):
    form = httpx.Request("POST", ORIGIN, files={"file": ("a.txt", b"text " * 200_000)})
    body = form.read()

    def slowly():
        yield body[:-100]
        time.sleep(2.5)
        yield body[-100:]

    with gateway_at(tmp_path, ORIGIN + PREFIX, patience=ConnectionLimits(body_s=1.5, check_interval_s=0.1)) as gateway:
        headers = {
            "Authorization": f"Bearer {gateway.token(TokenScope.ADMIN)}",
            "Content-Type": form.headers["Content-Type"],
        }
        assert gateway.http.post(f"{PREFIX}/v1/documents", content=slowly(), headers=headers).status_code == 202
