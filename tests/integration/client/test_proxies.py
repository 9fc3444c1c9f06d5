"""Which requests go through a proxy. No request is sent."""

import os

import httpx
import pytest

from parsegate_client import Client, ConfigurationError
from parsegate_client._connection import _find_proxy
from tests.support.scripted_gateway import TOKEN

PROXY = "http://127.0.0.1:3128"


@pytest.fixture(autouse=True)
def no_proxy_variables(monkeypatch):
    for name in list(os.environ):
        if name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)


@pytest.mark.parametrize(
    ("no_proxy", "url", "is_direct"),
    [
        ("", "http://gate.example.test", False),
        ("", "http://127.0.0.2:8080", True),
        ("", "http://localhost:8080", True),
        ("", "http://[::1]:8080", True),
        ("*", "http://gate.example.test", True),
        ("localhost, *", "http://gate.example.test", True),
        ("example.test", "http://gate.example.test:8080", True),
        (".example.test", "http://gate.example.test", True),
        ("other.test, GATE.example.test", "http://gate.example.test", True),
        ("ample.test", "http://gate.example.test", False),
        ("example.test:8080", "http://gate.example.test:8080", True),
        ("example.test:8080", "http://gate.example.test:9090", False),
        ("http://gate.example.test", "http://gate.example.test:8080", True),
        ("https://gate.example.test", "http://gate.example.test", False),
        ("192.0.2.7", "http://192.0.2.7:8080", True),
        ("192.0.2.7/32", "http://192.0.2.7:8080", True),
        ("192.0.2.7/24", "http://192.0.2.7:8080", True),
        ("all://gate.example.test", "http://gate.example.test:8080", True),
        ("192.0.2.8/32", "http://192.0.2.7:8080", False),
        ("http://GATE.example.test", "http://gate.example.test:8080", True),
        ("2001:db8::7/128", "http://[2001:db8::7]:8080", True),
        ("2001:db8::7", "http://[2001:db8::7]:8080", True),
        ("[2001:db8::7]", "http://[2001:db8::7]:8080", True),
        ("2001:db8::/32", "http://gate.example.test", False),
    ],
)
def test_no_proxy_names_the_servers_that_are_reached_directly(monkeypatch, no_proxy, url, is_direct):
    monkeypatch.setenv("HTTP_PROXY", PROXY)
    monkeypatch.setenv("NO_PROXY", no_proxy)
    assert _find_proxy(httpx.URL(url)) == (None if is_direct else PROXY)


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({"HTTP_PROXY": PROXY}, None),
        ({"ALL_PROXY": "127.0.0.1:3128"}, PROXY),
        ({"ALL_PROXY": "127.0.0.1:1", "https_proxy": PROXY}, PROXY),
    ],
)
def test_the_servers_scheme_chooses_the_variable(monkeypatch, variables, expected):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert _find_proxy(httpx.URL("https://gate.example.test")) == expected


def test_an_unusable_proxy_is_named_without_its_password(monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", "ftp://ann:secret@127.0.0.1:3128")
    with pytest.raises(ConfigurationError, match="HTTP_PROXY") as raised:
        Client("http://gate.example.test", TOKEN)
    assert "secret" not in str(raised.value)
