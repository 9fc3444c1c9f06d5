"""Errors on a company's network name the variable that fixes them."""

import ssl

import httpx
import pytest

from domain.errors import ProviderUnavailable
from domain.settings import read_settings
from llamaparse.client import LlamaParseClient
from parsegate.cli.connection import describe_error
from parsegate.doctor.checks import run_checks
from parsegate.egress import transport
from parsegate_client import AsyncClient, Client, ConfigurationError, ConnectionFailed, certificates
from tests.support.system.certificates import server_context, write_certificate, write_company_certificates
from tests.support.system.raw_server import RawServer, answering, reply


@pytest.fixture
def certificate(tmp_path):
    transport._default_tls.cache_clear()
    yield write_certificate(tmp_path)
    transport._default_tls.cache_clear()


@pytest.fixture
def url(certificate):
    """A server whose certificate nobody trusts."""
    with RawServer(answering(reply(200, b"{}")), tls=server_context(certificate)) as server:
        yield f"https://127.0.0.1:{server.port}"


def test_doctor_names_the_variable_for_an_untrusted_certificate(url, tmp_path):
    settings = read_settings(
        {
            "PARSEGATE_DATA_DIR": str(tmp_path),
            "LLAMA_CLOUD_API_KEY": "llx-test",
            "LLAMA_CLOUD_BASE_URL": url,
            "PARSEGATE_PUBLIC_URL": url,
            "PARSEGATE_URL": url,
            "PARSEGATE_TOKEN": "token",
        }
    )

    naming = [found for found in run_checks(settings, []) if "SSL_CERT_FILE" in found.message + found.fix]

    assert {found.name: found.ok for found in naming} == {"gateway": False, "public URL": False, "provider": False}


def test_the_message_of_a_waiting_job_names_it_too(url):
    with LlamaParseClient(url, "llx-test") as client, pytest.raises(ProviderUnavailable, match="SSL_CERT_FILE"):
        client.list_jobs()


def test_a_gateway_with_an_untrusted_certificate_is_not_taken_for_a_stopped_one(url):
    with Client(url, "token") as client, pytest.raises(ConnectionFailed) as caught:
        client.ping()

    assert "SSL_CERT_FILE" in describe_error(caught.value)
    assert "parsegate up" not in describe_error(caught.value)


@pytest.mark.parametrize(
    ("cause", "expected"),
    [
        ("Basic Constraints of CA cert not marked critical", "RFC 5280"),
        ("Missing Authority Key Identifier", "RFC 5280"),
        ("CA cert does not include key usage extension", "RFC 5280"),
        ("unable to get local issuer certificate", "export SSL_CERT_FILE"),
        ("self-signed certificate in certificate chain", "export SSL_CERT_FILE"),
    ],
)
def test_the_advice_fits_the_cause(cause, expected):
    assert expected in certificates.certificate_advice(f"[SSL: CERTIFICATE_VERIFY_FAILED] {cause} (_ssl.c:1020)")


def through_the_workers_transport(url):
    with httpx.Client(verify=transport._default_tls()) as http:
        return http.get(url).status_code == 200


def through_the_client(url):
    with Client(url, "token", check_server=False, max_retries=0) as client:
        return client.request("GET", "/v1/mode").status_code == 200


@pytest.mark.usefixtures("certificate")
@pytest.mark.parametrize("connect", [through_the_workers_transport, through_the_client])
def test_a_company_ca_in_the_variable_need_not_follow_rfc_5280_but_names_are_checked(connect, tmp_path, monkeypatch):
    ca, issued = write_company_certificates(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(ca))
    answer = answering(reply(200, b"{}", headers={"Correlation-Id": "1"}))

    with RawServer(answer, tls=server_context(issued)) as server:
        assert connect(f"https://127.0.0.1:{server.port}")
        with pytest.raises((httpx.ConnectError, ConnectionFailed), match="mismatch"):
            connect(f"https://localhost:{server.port}")


def test_a_certificate_for_another_host_is_not_blamed_on_its_ca(url, certificate):
    trusting = ssl.create_default_context(cafile=certificate)
    by_name = url.replace("127.0.0.1", "localhost")
    with (
        Client(by_name, "token", verify=trusting) as client,
        pytest.raises(ConnectionFailed, match="mismatch") as caught,
    ):
        client.ping()

    assert "SSL_CERT_FILE" not in str(caught.value)


@pytest.mark.parametrize("kind", [Client, AsyncClient])
@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("HTTPS_PROXY", "ftp://me:hunter2@proxy"),
        ("SSL_CERT_FILE", "missing.pem"),
    ],
)
def test_a_client_names_the_variable_that_it_cannot_use(kind, name, value, monkeypatch):
    monkeypatch.setenv(name, value)

    with pytest.raises(ConfigurationError, match=name) as caught:
        kind("https://gateway.test", "token")

    assert "hunter2" not in str(caught.value)
