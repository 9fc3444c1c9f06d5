"""The transport's connection pool: reuse, its limits, and no leak after a failure."""

from contextlib import closing

import httpx
import pytest

from parsegate.egress.transport import DeadlineTransport
from tests.support.system.raw_server import RawServer, answering, reply


def get(transport, url):
    return transport.handle_request(httpx.Request("GET", url, extensions={"timeout": {"pool": 0.01, "read": 5}}))


def test_a_request_beyond_the_limit_times_out_until_a_response_is_closed():
    with RawServer(answering(reply(200, b"a"))) as server, closing(DeadlineTransport(max_connections=1)) as transport:
        first = get(transport, server.url)
        with pytest.raises(httpx.PoolTimeout):
            get(transport, server.url)
        first.close()
        assert get(transport, server.url).read() == b"a"
        assert server.connections == 2  # The first had an unread body.


def test_failed_requests_give_their_connections_back():
    def hang_up(conversation):
        conversation.read()

    def cut_body(conversation):
        conversation.read()
        conversation.send(reply(200, b"abc")[:-1])

    with (
        RawServer(hang_up, cut_body, answering(reply(200, b"a"))) as server,
        closing(DeadlineTransport(max_connections=1)) as transport,
    ):
        for _ in range(2):
            with pytest.raises(httpx.RemoteProtocolError):
                get(transport, server.url).read()
        assert get(transport, server.url).read() == b"a"


def test_connections_stay_open_while_more_are_in_use_than_may_be_idle():
    with (
        RawServer(answering(reply(200, b"a"))) as server,
        closing(DeadlineTransport(max_keepalive_connections=1)) as transport,
    ):
        unread = [get(transport, server.url) for _ in range(2)]
        for _ in range(3):
            get(transport, server.url).read()
        assert server.connections == len(unread) + 1
