"""Errors on a company's network name the variable that fixes them."""

import ssl

import pytest

from domain.errors import ProviderUnavailable
from domain.settings import read_settings
from llamaparse.client import LlamaParseClient
from parsegate.cli.connection import describe_error
from parsegate.doctor.checks import run_checks
from parsegate.egress import transport
from parsegate_client import AsyncClient, Client, ConfigurationError, ConnectionFailed, certificates
from tests.support.system.certificates import server_context, write_certificate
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
        ("Basic Constraints of CA cert not marked critical", "3.13"),
        ("Missing Authority Key Identifier", "3.13"),
        ("CA cert does not include key usage extension", "3.13"),
        ("unable to get local issuer certificate", "export SSL_CERT_FILE"),
        ("self-signed certificate in certificate chain", "export SSL_CERT_FILE"),
    ],
)
def test_a_strict_python_gets_the_advice_that_fits_the_cause(cause, expected, monkeypatch):
    monkeypatch.setattr(certificates, "_IS_STRICT", True)

    assert expected in certificates.certificate_advice(f"[SSL: CERTIFICATE_VERIFY_FAILED] {cause} (_ssl.c:1020)")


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
