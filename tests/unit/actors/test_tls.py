"""No connection to an `amqps://` address is made without TLS."""

import pika
import pytest
from dramatiq.errors import ConnectionClosed

from actors.broker import RabbitBroker
from domain.errors import StoreUnavailable

WAYS_TO_CONNECT = {
    "a consumer": lambda broker: broker.consume("parse"),
    "a publisher": lambda broker: broker.declare_topology(),
    "Dramatiq's own": lambda broker: broker.connection,
}


@pytest.mark.parametrize("connect", WAYS_TO_CONNECT.values(), ids=WAYS_TO_CONNECT)
def test_connection_keeps_tls_while_pika_clears_it_for_another(connect, monkeypatch):
    broker = RabbitBroker(middleware=[])
    broker.connect_to("amqps://worker:hush@127.0.0.1:9/v")
    has_tls = []

    def stop_while_connecting(parameters):
        has_tls.append(parameters.ssl_options is not None)
        parameters.ssl_options = None  # as in `pika.connection.Connection.__init__`
        raise ConnectionRefusedError

    monkeypatch.setattr(pika, "BlockingConnection", stop_while_connecting)
    for _ in range(2):
        broker.stopping.set()  # skips the backoff
        with pytest.raises((ConnectionClosed, StoreUnavailable, ConnectionRefusedError)):
            connect(broker)
    assert has_tls == [True, True]
