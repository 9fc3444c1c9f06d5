"""The choice of an egress proxy. Nothing here opens a connection."""

from base64 import b64encode

import pytest

from domain.config.proxies import Proxies
from domain.errors import BadSetting
from domain.settings import read_settings


@pytest.mark.parametrize(
    ("variables", "url", "expected"),
    [
        ({"HTTPS_PROXY": "a:3128"}, "https://api.test", "http://a:3128"),
        ({"HTTPS_PROXY": "a:1", "https_proxy": "https://b/"}, "https://api.test", "https://b:443"),
        ({"HTTPS_PROXY": "a:1"}, "http://api.test", None),
        ({"HTTP_PROXY": "a:1"}, "https://api.test", None),
        ({"HTTP_PROXY": "a:1", "all_proxy": "b:1"}, "http://api.test", "http://a:1"),
        ({"https_proxy": " ", "ALL_PROXY": "[::1]:1"}, "https://api.test", "http://[::1]:1"),
        ({"ALL_PROXY": "127.0.0.1:1"}, "http://127.0.0.1:9009", None),
        ({"ALL_PROXY": "127.0.0.1:1"}, "https://localhost:9009", "http://127.0.0.1:1"),
        ({"ALL_PROXY": "a:1"}, "https://[::1]:9009", None),
        ({"ALL_PROXY": "socks5://a:1"}, "http://localhost:9009", None),
        ({"ALL_PROXY": "socks5://a:1"}, "https://localhost:9009", None),
        ({"ALL_PROXY": "socks5://a:1", "HTTPS_PROXY": "b:2"}, "https://api.test", "http://b:2"),
        ({"ALL_PROXY": "socks5://a:1", "NO_PROXY": "api.test"}, "https://api.test", None),
    ],
)
def test_proxy_is_chosen_by_scheme(variables, url, expected):
    proxy = read_settings(variables, None).proxies.for_url(url)
    assert (proxy and proxy.url) == expected


@pytest.mark.parametrize(
    ("entry", "host", "is_direct"),
    [
        ("*", "api.test", True),
        ("x, Good.test", "api.good.test.", True),
        (".good.test", "good.test", True),
        ("*.good.test", "api.good.test", True),
        ("good.test", "notgood.test", False),
        ("good.test:443", "good.test", True),
        ("good.test:8443", "good.test", False),
        ("192.0.2.0/24", "192.0.2.7", True),
        ("2.7", "192.0.2.7", False),
        ("2001:db8::1", "[2001:db8::1]", True),
        ("[2001:db8::1]:443", "[2001:db8::1]", True),
        (".,,", "good.test", False),
    ],
)
def test_no_proxy(entry, host, is_direct):
    assert (Proxies({"HTTPS_PROXY": "a:1", "no_proxy": entry}).for_url(f"https://{host}") is None) == is_direct


def test_credentials_are_decoded_and_never_shown(tmp_path):
    (tmp_path / ".env").write_text("HTTPS_PROXY=http://me:hunter%402@a:1\n")
    settings = read_settings({}, tmp_path / ".env")
    proxy = settings.proxies.for_url("https://api.test")
    assert proxy.authorization == b"Basic " + b64encode(b"me:hunter@2")
    assert "hunter" not in f"{settings!r} {proxy!r} {proxy.url} {settings.model_dump()}"
    assert "Basic" not in repr(proxy)


@pytest.mark.parametrize("name", ["ALL_PROXY", "all_proxy"])
def test_a_socks_proxy_is_refused_instead_of_bypassed(name):
    with pytest.raises(BadSetting, match=name):
        read_settings({name: "SOCKS5h://a:1"}, None).proxies.for_url("https://api.test")


@pytest.mark.parametrize("value", ["socks5://me:hunter@a:1", "http://me:hunter/2@a", "me:hunter", "me:1#hunter@a", "["])
def test_invalid_proxy_is_reported_without_its_value(value):
    proxies = read_settings({"HTTPS_PROXY": value}, None).proxies
    with pytest.raises(BadSetting, match="HTTPS_PROXY") as raised:
        proxies.for_url("https://api.test")
    assert "hunter" not in str(raised.value)


def test_wildcard_does_not_hand_local_names_to_the_proxy():
    proxies = read_settings({"PARSEGATE_PROXY_HOSTS": "*, files.internal"}, None).proxies
    names = ["good.test", "files.internal", "wiki", "wiki.", "db.internal", "printer.local"]
    assert [name for name in names if proxies.may_resolve(name, 443)] == names[:2]


def test_proxy_hosts_are_not_urls():
    with pytest.raises(BadSetting, match="PARSEGATE_PROXY_HOSTS"):
        read_settings({"PARSEGATE_PROXY_HOSTS": "https://good.test"}, None)
