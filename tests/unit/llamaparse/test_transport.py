"""The HTTP transport enforces its deadline however the server behaves."""

import datetime
import itertools
import ssl
import threading
from collections.abc import Sequence
from pathlib import Path

import httpcore
import httpx
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from parsegate.egress.address_guard import AddressGuard
from parsegate.egress.transport import GRACE_S, RATE_WINDOW_S, DeadlineTransport, MinimumRate, Resolver
from tests.support.system.raw_server import Conversation, RawServer, Script, answering, reply

DEADLINE_S = 0.3
"""These servers answer or hang up after many seconds, so a call that ignores its deadline ends without a timeout."""


def call(
    url: str, deadline_s: float | None = DEADLINE_S, content: bytes = b"", transport: DeadlineTransport | None = None
) -> httpx.Response:
    """One call whose own timeouts are long: only the deadline can end it."""
    extensions = {} if deadline_s is None else {"deadline_s": deadline_s}
    with httpx.Client(transport=transport or DeadlineTransport(), timeout=20) as client:
        return client.post(url, content=content, extensions=extensions)


def drip_headers(conversation: Conversation) -> None:
    conversation.read()
    conversation.drip(reply(200, "late" * 100))


def drip_body(conversation: Conversation) -> None:
    conversation.read()
    head, _, body = reply(200, "late" * 100).partition(b"\r\n\r\n")
    conversation.send(head + b"\r\n\r\n")
    conversation.drip(body)


def drip_continues(conversation: Conversation) -> None:
    conversation.read()
    while not conversation.closing.wait(0.02):
        conversation.send(b"HTTP/1.1 100 Continue\r\n\r\n")


def hang(conversation: Conversation) -> None:
    conversation.hang()


def reset(conversation: Conversation) -> None:
    conversation.read()
    conversation.reset()


def say_nothing(conversation: Conversation) -> None:
    conversation.read()


def read_slowly(conversation: Conversation) -> None:
    """Fast enough for every single send, far too slow for the whole."""
    while not conversation.closing.wait(0.005):
        conversation.sock.recv(128 * 1024)


class Clock:
    """Stands still until a test moves it."""

    now = 0.0

    def __call__(self) -> float:
        return self.now


@pytest.mark.parametrize(
    ("script", "error"),
    [
        (drip_headers, httpx.ReadTimeout),
        (drip_body, httpx.ReadTimeout),
        (drip_continues, httpx.ReadTimeout),
        (hang, httpx.ReadTimeout),
    ],
)
def test_a_server_that_drips_cannot_stretch_a_call(script: Script, error: type[Exception]) -> None:
    with RawServer(script) as server, pytest.raises(error):
        call(server.url)


def test_a_server_that_reads_slowly_cannot_stretch_an_upload() -> None:
    with RawServer(read_slowly) as server, pytest.raises(httpx.WriteTimeout):
        call(server.url, content=bytes(64 * 1024 * 1024))


def test_the_time_already_spent_counts() -> None:
    """Nearly all of the time passes before the first byte. The next one has only the rest."""
    clock = Clock()

    def script(conversation: Conversation) -> None:
        conversation.read()
        clock.now = 100 - DEADLINE_S
        conversation.send(b"H")
        conversation.hang()

    with RawServer(script) as server, pytest.raises(httpx.ReadTimeout):
        call(server.url, deadline_s=100, transport=DeadlineTransport(clock=clock))


def test_dns_time_counts_toward_the_deadline() -> None:
    clock = Clock()

    def resolve(host: str, port: int) -> Sequence[str]:
        clock.now = 100 - DEADLINE_S
        return ["127.0.0.1"]

    with RawServer(hang) as server, pytest.raises(httpx.ConnectTimeout):
        call(f"https://name.test:{server.port}", 100, transport=DeadlineTransport(resolve=resolve, clock=clock))


def test_without_a_deadline_the_own_timeouts_count() -> None:
    client = httpx.Client(transport=DeadlineTransport(), timeout=0.2)
    with RawServer(hang) as server, client, pytest.raises(httpx.ReadTimeout):
        client.get(server.url)


def test_the_shorter_of_timeout_and_deadline_counts() -> None:
    client = httpx.Client(transport=DeadlineTransport(), timeout=0.2)
    with RawServer(hang) as server, client, pytest.raises(httpx.ReadTimeout):
        client.get(server.url, extensions={"deadline_s": 20.0})


def test_a_reused_connection_keeps_to_the_later_deadline() -> None:
    """The first call's deadline has passed when the second, longer one reads; the third is short again."""

    def script(conversation: Conversation) -> None:
        conversation.read()
        conversation.send(reply(200, "one"))
        conversation.read()
        conversation.send(reply(200, "two"))
        conversation.read()
        conversation.hang()

    clock = Clock()
    with RawServer(script) as server, httpx.Client(transport=DeadlineTransport(clock=clock), timeout=20) as client:
        assert client.get(server.url, extensions={"deadline_s": 100.0}).text == "one"
        clock.now = 200.0
        assert client.get(server.url, extensions={"deadline_s": 300.0}).text == "two"
        with pytest.raises(httpx.ReadTimeout):
            client.get(server.url, extensions={"deadline_s": DEADLINE_S})
        assert server.connections == 1


def test_the_clock_is_injected() -> None:
    """The deadline passes on the given clock, without any waiting."""
    ticks = iter([0.0, 1.0, 1e6, 1e6, 1e6])
    passed = pytest.raises(httpx.TimeoutException, match="deadline")
    with RawServer(answering(reply(200, "x"))) as server, passed:
        call(server.url, deadline_s=100, transport=DeadlineTransport(clock=lambda: next(ticks)))


def test_nothing_is_sent_after_the_absolute_deadline() -> None:
    """Billable calls rely on this, however long the process was paused beforehand."""
    client = httpx.Client(transport=DeadlineTransport(clock=lambda: 1000.0))
    with RawServer(answering(reply(200, "x"))) as server, client:
        assert client.get(server.url, extensions={"deadline_s": 60.0, "until": 1001.0}).text == "x"
        with pytest.raises(httpx.TimeoutException, match="deadline"):
            client.get(server.url, extensions={"deadline_s": 60.0, "until": 999.0})
        assert len(server.requests) == 1


@pytest.mark.parametrize("drip", [drip_headers, drip_body])
def test_server_below_the_minimum_transfer_rate_times_out(drip: Script) -> None:
    """Each read seems to take a second; no more than a hundred are waited for."""
    seconds = itertools.count()
    transport = DeadlineTransport(clock=lambda: float(next(seconds)))
    with (
        RawServer(drip) as server,
        httpx.Client(transport=transport, timeout=20) as client,
        pytest.raises(httpx.ReadTimeout, match="10,240"),
    ):
        client.get(server.url, extensions={"deadline_s": 1e6, "least_bytes_per_s": 10 * 1024})
    assert next(seconds) < 4 * (GRACE_S + RATE_WINDOW_S)


def test_minimum_rate_is_checked_per_window_after_a_grace_period() -> None:
    minimum_rate = MinimumRate(10)
    for _ in range(30):
        minimum_rate.record(0, 1.0)
    for _ in range(120):
        minimum_rate.record(10, 1.0)
    for _ in range(59):
        minimum_rate.record(9, 1.0)
    with pytest.raises(httpcore.ReadTimeout):
        minimum_rate.record(9, 1.0)


def test_a_slow_look_up_is_cut_off() -> None:
    released, answered = threading.Event(), threading.Event()

    def resolve(host: str, port: int) -> Sequence[str]:
        released.wait(30)
        answered.set()
        return []

    with pytest.raises(httpx.ConnectTimeout):
        call("http://name.test/", transport=DeadlineTransport(resolve=resolve))
    assert not answered.is_set()
    released.set()


def test_a_slow_tls_handshake_is_cut_off() -> None:
    """The server accepts and never answers the hello."""
    with RawServer(hang) as server, pytest.raises(httpx.ConnectTimeout):
        call(server.url.replace("http:", "https:"))


def test_the_next_address_is_tried() -> None:
    with RawServer(answering(reply(200, "x"))) as server:
        transport = DeadlineTransport(resolve=lambda host, port: ["127.0.0.2", "127.0.0.1"])
        assert call(f"http://two.test:{server.port}", deadline_s=10, transport=transport).text == "x"


@pytest.mark.parametrize(
    "url", ["http://127.0.0.1:1/", "http://a..b/", f"http://{'a' * 64}.test/", "http://127.0.0.1:99999/"]
)
def test_unreachable_url_raises_connect_error(url: str) -> None:
    with pytest.raises(httpx.ConnectError):
        call(url, deadline_s=10)


@pytest.mark.parametrize(
    ("script", "error"),
    [
        (reset, httpx.ReadError),
        (say_nothing, httpx.RemoteProtocolError),
        (answering(b"not HTTP at all\r\n\r\n"), httpx.RemoteProtocolError),
        (answering(b"HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n"), httpx.RemoteProtocolError),
    ],
)
def test_a_broken_connection_is_httpx_own_error(script: Script, error: type[Exception]) -> None:
    with RawServer(script) as server, pytest.raises(error):
        call(server.url, deadline_s=10)


def test_a_streamed_body_that_is_not_read_gives_its_connection_back() -> None:
    with RawServer(answering(reply(200, "x" * 1000))) as server:
        transport = DeadlineTransport(max_connections=1)
        with httpx.Client(transport=transport, timeout=2) as client:
            for _ in range(3):
                with client.stream("GET", server.url):
                    pass


def fixed(*addresses: str) -> Resolver:
    return lambda host, port: addresses


@pytest.fixture
def certificate(tmp_path: Path) -> Path:
    """A self-signed certificate for good.test, with its key, in one file."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "good.test")])
    now = datetime.datetime.now(datetime.UTC)
    made = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now - datetime.timedelta(hours=1))
        .not_valid_after(now + datetime.timedelta(hours=1))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("good.test")]), critical=False)
        .sign(key, hashes.SHA256())
    )
    path = tmp_path / "certificate.pem"
    path.write_bytes(
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        + made.public_bytes(serialization.Encoding.PEM)
    )
    return path


def test_tls_checks_the_name_though_it_connects_to_the_address(certificate: Path) -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate)
    names: list[str | None] = []
    tls.sni_callback = lambda sock, name, context: names.append(name)
    trusting = ssl.create_default_context(cafile=str(certificate))
    with RawServer(answering(reply(200, "x")), tls=tls) as server:
        transport = DeadlineTransport(
            guard=AddressGuard(["127.0.0.1"]), resolve=fixed("127.0.0.1"), ssl_context=trusting
        )
        with httpx.Client(transport=transport, timeout=5) as client:
            assert client.get(f"https://good.test:{server.port}", extensions={"deadline_s": 5.0}).text == "x"
            with pytest.raises(httpx.ConnectError, match="certificate"):
                client.get(f"https://bad.test:{server.port}")
    assert names == ["good.test", "bad.test"]


def test_a_server_that_drips_over_tls_cannot_stretch_a_call(certificate: Path) -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate)
    trusting = ssl.create_default_context(cafile=str(certificate))

    transport = DeadlineTransport(resolve=fixed("127.0.0.1"), ssl_context=trusting)
    with RawServer(drip_body, tls=tls) as server, pytest.raises(httpx.ReadTimeout):
        call(f"https://good.test:{server.port}", transport=transport)
