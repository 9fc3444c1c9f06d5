"""Tells the bundled simulator from any other provider. The simulator says so in a header of every response."""

from contextlib import closing
from typing import Final, Protocol
from urllib.parse import urlsplit

import httpx

from domain.config.proxies import Proxies
from parsegate.egress.transport import DeadlineTransport

SIMULATOR_HEADER: Final = "Parsegate-Simulator"
PROBE_HEADER: Final = "Parsegate-Probe"
"""The simulator neither counts a request with this header nor applies a fault to it."""
PROBE_PATH: Final = "/api/v2/parse/versions"
"""A free route of the provider's own, so that a proxy treats the probe like any other call."""
PROBE_TIMEOUT_S: Final = 3.0
_PROVIDER_DOMAIN: Final = ".llamaindex.ai"


class ExpectedProvider(Protocol):
    """Decides whether the responses of the simulator, or of another provider, may be used."""

    def is_simulator(self) -> bool:
        """Whether only the simulator may answer."""

    def accepts(self, *, is_simulator: bool) -> bool:
        """Whether a response from the simulator, or from another provider, may be used."""


def probe_is_simulator(base_url: str, proxies: Proxies) -> bool | None:
    """Ask whether the simulator runs at an address, without sending a key. Return None if nothing answers."""
    try:
        if (urlsplit(base_url).hostname or "").endswith(_PROVIDER_DOMAIN):
            return False
        with DeadlineTransport(max_keepalive_connections=0, proxies=proxies) as transport:
            return probe_through(transport, base_url)
    except ValueError, httpx.InvalidURL:
        return None


def probe_through(transport: httpx.BaseTransport, base_url: str) -> bool | None:
    """Like `probe_is_simulator`, over the given transport."""
    request = httpx.Request(
        "GET",
        base_url.rstrip("/") + PROBE_PATH,
        headers={PROBE_HEADER: "1", "User-Agent": "parsegate"},
        extensions={"timeout": httpx.Timeout(PROBE_TIMEOUT_S).as_dict(), "deadline_s": PROBE_TIMEOUT_S},
    )
    try:
        response = transport.handle_request(request)
        with closing(response):
            if SIMULATOR_HEADER in response.headers:
                response.read()  # It is short, and the connection can then be used again.
    except httpx.TransportError:
        return None
    return response_is_simulator(response.status_code, response.headers)


def response_is_simulator(status: int, headers: httpx.Headers) -> bool | None:
    """Whether the simulator sent a response. None for an error that a proxy in front of it may have sent."""
    if SIMULATOR_HEADER in headers:
        return True
    return None if status >= 500 or status in {408, 429} else False
