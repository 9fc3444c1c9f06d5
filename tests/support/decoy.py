"""The only thing that a test of the address guard may point a running gateway or worker at.

If the guard is broken, the request arrives here instead of at somebody's real service. Other address ranges are tested
on the pure function, in unit/test_address_guard.py.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.system.raw_server import RawServer, answering, reply

SECOND_LOOPBACK = "127.0.0.2"
"""For tests that need one allowed and one refused address: PARSEGATE_PRIVATE_HOSTS ignores ports."""


@contextmanager
def decoy_server(host: str = "127.0.0.1") -> Iterator[RawServer]:
    """A loopback server that fails the test if anything connects to it."""
    with RawServer(answering(reply(200, "Private.")), host=host) as server:
        yield server
    assert server.connections == 0, f"the address guard let a connection through to {server.url}"
