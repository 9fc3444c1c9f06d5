"""Who may read `/metrics`. The application is called in this process, so a client's address is only a value."""

import asyncio

import httpx
import pytest

from gateway.app import create_app
from models.admin.tokens import TokenScope
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway

LOCAL = ["127.0.0.1", "::1", "10.231.77.5", "192.168.1.9", "100.64.0.7", "fd00::5", "::ffff:10.0.0.5", "fe80::1%eth0"]
LOCAL += ["172.17.0.2", "169.254.3.4", "198.18.0.2", "240.1.2.3", "192.0.2.7", "2001:db8:1::2"]
GLOBAL = ["93.184.216.34", "2606:2800:220:1::1", "::ffff:93.184.216.34", "172.32.0.1"]
TRANSLATED = ["2002:5db8:d822::1", "64:ff9b::5db8:d822", "64:ff9b:1::5db8:d822", "2001:0:4136:e378:8000:63bf:a247:27dd"]
"""The first global address, as it arrives through 6to4, NAT64 with either prefix, and Teredo."""
FORWARDED = [
    {"X-Forwarded-For": "10.0.0.5"},
    {"X-Forwarded-For": ""},
    {"X-Forwarded-Proto": "https"},
    {"X-Forwarded-Host": "example.org"},
    {"Forwarded": "for=127.0.0.1"},
    {"X-Real-IP": "127.0.0.1"},
    {"Via": "1.1 proxy"},
]


@pytest.fixture
def gateway(tmp_path):
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as running:
        yield running


def status_for(gateway, address, headers=None, path="/metrics"):
    async def request():
        transport = httpx.ASGITransport(create_app(gateway.dependencies), client=(address, 40000))
        async with httpx.AsyncClient(transport=transport, base_url=gateway.url) as client:
            return await client.get(path, headers=headers)

    response = asyncio.run(request())
    assert ("parsegate_" in response.text) == (response.status_code == 200 and path == "/metrics")
    return response.status_code


def bearer(gateway, scope):
    return {"Authorization": f"Bearer {gateway.token(scope)}"}


def test_only_a_local_address_needs_no_token(gateway):
    assert {status_for(gateway, address) for address in LOCAL} == {200}
    assert {status_for(gateway, address) for address in GLOBAL} == {401}


@pytest.mark.parametrize("address", TRANSLATED)
def test_translated_global_address_needs_a_token(gateway, address):
    assert status_for(gateway, address) == 401


def test_forwarded_request_needs_a_token(gateway):
    assert {gateway.http.get("/metrics", headers=headers).status_code for headers in FORWARDED} == {401}


@pytest.mark.parametrize(("scope", "status"), [(TokenScope.ADMIN, 200), (TokenScope.SUBMIT, 403)])
def test_only_an_admin_token_reads_from_anywhere(gateway, scope, status):
    headers = bearer(gateway, scope)
    assert status_for(gateway, GLOBAL[0], headers) == status
    assert gateway.http.get("/metrics", headers=headers | FORWARDED[0]).status_code == status


def test_local_scrape_is_answered_whatever_token_it_sends(gateway):
    assert gateway.http.get("/metrics", headers={"Authorization": "Bearer pg_unknown"}).status_code == 200


@pytest.mark.parametrize("path", ["/healthz", "/readyz"])
def test_health_checks_need_no_token_from_anywhere(gateway, path):
    assert status_for(gateway, GLOBAL[0], FORWARDED[0], path) == 200
