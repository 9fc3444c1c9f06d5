"""Provider calls, result links and untrusted URLs behind an egress proxy. Every server is on loopback."""

from base64 import b64encode
from contextlib import closing

import httpx
import pytest

from domain.config.proxies import Proxies
from domain.errors import BadSetting, ProviderResponseLost, ProviderUnavailable, RequestRejected
from llamaparse.client import LlamaParseClient
from llamaparse.provider import DownloadFailed
from llamaparse.session import ApiSession, Call, Timeouts
from parsegate.egress import transport
from parsegate.egress.address_guard import AddressGuard
from parsegate.egress.transport import DeadlineTransport, guarded_client
from tests.support.system.certificates import server_context, write_certificate
from tests.support.system.egress_proxy import egress_proxy
from tests.support.system.raw_server import RawServer, answering, reply
from tests.support.system.servers import free_port

LOGIN = "Basic " + b64encode(b"me:hunter2").decode()
TIMEOUT = httpx.Timeout(5)


@pytest.fixture
def tls(tmp_path, monkeypatch):
    """The servers' TLS context, which SSL_CERT_FILE makes trusted."""
    certificate = write_certificate(tmp_path, "provider.test", "files.test")
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
    transport._default_tls.cache_clear()
    yield server_context(certificate)
    transport._default_tls.cache_clear()


def via(url, *hosts, **variables):
    return Proxies({"ALL_PROXY": url.replace("://", "://me:hunter2@"), **variables}, hosts)


def pay(proxies, base_url="https://provider.test", deadline_s=5.0, body=b"{}"):
    with closing(ApiSession(base_url, "llx-key", timeouts=Timeouts(), transport=None, proxies=proxies)) as session:
        call = Call(method="POST", path="/parse", body=body, deadline_s=deadline_s, limit_bytes=10**6, paid=True)
        return session.send(call).body


def download(proxies, url, allowed=()):
    with (
        LlamaParseClient("https://provider.test", "llx-key", proxies=proxies) as client,
        closing(client.downloader(AddressGuard(allowed))) as downloader,
        downloader.open(url) as file,
    ):
        return b"".join(file.chunks)


def loopback(host, port):
    return ["127.0.0.1"]


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_call_is_tunnelled_and_each_side_sees_only_its_own_credentials(tls, scheme):
    large = b"x" * 300_000
    with (
        RawServer(answering(reply(200, large)), tls=tls) as provider,
        egress_proxy(provider.port, tls if scheme == "https" else None) as proxy,
    ):
        assert pay(via(proxy.url), body=large) == large
    [connect], [request] = proxy.requests, provider.requests
    assert connect.line == "CONNECT provider.test:443 HTTP/1.1"
    assert (connect.headers["proxy-authorization"], connect.headers.get("authorization")) == (LOGIN, None)
    assert (request.headers.get("proxy-authorization"), request.body) == (None, large)


def test_plain_http_is_forwarded_without_a_tunnel():
    with RawServer(answering(reply(200, "ok"))) as proxy:
        assert pay(via(proxy.url), "http://provider.test:81") == b"ok"
    assert proxy.requests[0].line == "POST http://provider.test:81/parse HTTP/1.1"
    assert proxy.requests[0].headers["proxy-authorization"] == LOGIN


def test_simulator_and_no_proxy_hosts_are_reached_directly(tls, decoy):
    with RawServer(answering(reply(200, "ok"))) as plain, RawServer(answering(reply(200, "ok")), tls=tls) as secure:
        assert pay(via(decoy.url), plain.url) == b"ok"
        assert pay(via(decoy.url, NO_PROXY="127.0.0.1"), secure.url) == b"ok"


BEFORE_THE_TUNNEL = {
    **{str(status): answering(reply(status, f"me:hunter2 {LOGIN}")) for status in (302, 401, 403, 407, 502)},
    "closes": lambda talk: talk.read(),
    "resets": lambda talk: (talk.read(), talk.reset()),
    "garbage": answering(f"{LOGIN}\r\n\r\n".encode()),
    "hangs": lambda talk: talk.hang(),
    "drips": lambda talk: talk.drip(b"HTTP/1.1 200 OK\r\nX: " + b"x" * 10_000),
}


@pytest.mark.parametrize("fault", BEFORE_THE_TUNNEL)
def test_failure_before_the_tunnel_sends_nothing(fault):
    with RawServer(BEFORE_THE_TUNNEL[fault]) as proxy, pytest.raises(ProviderUnavailable, match="ALL_PROXY") as raised:
        pay(via(proxy.url), deadline_s=0.3)
    assert type(raised.value) is ProviderUnavailable
    assert not any(secret in str(raised.value) for secret in ("hunter2", LOGIN))


def test_unreachable_proxy_and_refused_forward_send_nothing():
    with RawServer(answering(reply(407))) as proxy:
        for url in (proxy.url, f"http://127.0.0.1:{free_port()}"):
            with pytest.raises(ProviderUnavailable, match="ALL_PROXY") as raised:
                pay(via(url), "http://provider.test")
            assert type(raised.value) is ProviderUnavailable


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_wrong_certificate_in_the_tunnel_sends_nothing(tls, scheme):
    with (
        RawServer(answering(reply()), tls=tls) as provider,
        egress_proxy(provider.port, tls if scheme == "https" else None) as proxy,
        pytest.raises(ProviderUnavailable, match="certificate") as raised,
    ):
        pay(via(proxy.url), "https://other.test")
    assert (type(raised.value), provider.requests) == (ProviderUnavailable, [])


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize("response", [b"", reply(200, "x" * 10_000)], ids=["closes", "drips"])
def test_failure_after_the_tunnel_is_in_doubt(tls, scheme, response):
    with (
        RawServer(lambda talk: (talk.read(), talk.drip(response)), tls=tls) as provider,
        egress_proxy(provider.port, tls if scheme == "https" else None) as proxy,
        pytest.raises(ProviderResponseLost),
    ):
        pay(via(proxy.url), deadline_s=1.5)
    assert len(provider.requests) == 1


def test_invalid_settings_are_reported_at_start(tls, monkeypatch, tmp_path):
    with pytest.raises(BadSetting, match="HTTPS_PROXY"):
        LlamaParseClient("https://provider.test", "llx-key", proxies=Proxies({"HTTPS_PROXY": "socks5://127.0.0.1:1"}))
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "missing.pem"))
    with pytest.raises(BadSetting, match="SSL_CERT_FILE"):
        LlamaParseClient("https://provider.test", "llx-key")


def test_https_result_link_is_resolved_by_the_proxy(tls):
    with RawServer(answering(reply(200, "file")), tls=tls) as files, egress_proxy(files.port) as proxy:
        assert download(via(proxy.url), "https://files.test/a") == b"file"
        assert download(via(proxy.url), "https://provider.test/a") == b"file"
        with pytest.raises(DownloadFailed):
            download(via(proxy.url), "https://not-in-the-certificate.test/a")
    assert [request.target for request in proxy.requests[:2]] == ["files.test:443", "provider.test:443"]
    assert len(files.requests) == 2


@pytest.mark.parametrize("url", ["http://files.test/a", "https://files.internal/a"])
def test_other_result_link_needs_a_checked_address_or_a_listed_host(decoy, url):
    def unresolvable(host, port):
        raise OSError("no such host")

    guarded = DeadlineTransport(guard=AddressGuard(), resolve=unresolvable, proxies=via(decoy.url))
    with httpx.Client(transport=guarded) as client, pytest.raises(httpx.ConnectError, match="PARSEGATE_PROXY_HOSTS"):
        client.get(url)


def test_tunnel_for_an_unlisted_host_leads_to_the_checked_address():
    with RawServer(answering(reply(200, "file"))) as files, egress_proxy(files.port) as proxy:

        def get(scheme, *allowed):
            guarded = DeadlineTransport(guard=AddressGuard(allowed), resolve=loopback, proxies=via(proxy.url))
            with httpx.Client(transport=guarded) as client:
                return client.get(f"{scheme}://files.test:{files.port}").text

        for scheme in ("http", "https"):
            with pytest.raises(RequestRejected):
                get(scheme)
        assert get("http", "127.0.0.1") == "file"
        assert [request.target for request in proxy.requests] == [f"127.0.0.1:{files.port}"]


def test_sources_and_callbacks_use_the_proxy_only_for_listed_hosts():
    with (
        RawServer(answering(reply(200, "ok"))) as proxy,
        guarded_client([], timeout=TIMEOUT, proxies=via(proxy.url, "files.test")) as client,
    ):
        assert client.get("http://eu.files.test/a", headers={"Host": "other.test"}).text == "ok"
        with pytest.raises(httpx.ConnectError, match="resolve"):
            client.get("http://other.test/a")
    assert [request.target for request in proxy.requests] == ["http://eu.files.test/a"]


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "2130706433", "files.test"])
def test_private_hosts_never_reach_the_proxy(decoy, host):
    with (
        guarded_client([], timeout=TIMEOUT, resolve=loopback, proxies=via(decoy.url, "*")) as client,
        pytest.raises(RequestRejected),
    ):
        client.get(f"https://{host}:{decoy.port}/")
