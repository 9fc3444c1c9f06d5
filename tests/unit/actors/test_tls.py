"""No connection to an `amqps://` address is made without TLS."""

import pika
import pytest
from dramatiq.errors import ConnectionClosed

from actors.broker import RabbitBroker
from domain.errors import BadSetting, StoreUnavailable
from gateway.publishing.amqp_session import amqp_parameters
from models.admin.dead_letters import open_dead_letters
from parsegate.doctor.broker_checks import check_broker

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


USERS_OF_THE_URL = {
    "worker": lambda url: RabbitBroker(middleware=[]).connect_to(url),
    "gateway": amqp_parameters,
    "doctor": check_broker,
    "dead letters": lambda url: open_dead_letters(url).__enter__(),
}


@pytest.mark.parametrize("use", USERS_OF_THE_URL.values(), ids=USERS_OF_THE_URL)
@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ("{'cafile':'/missing/ca.pem'}", "No such file"),
        (f"{{'cafile':'{__file__}'}}", "no certificate"),
        ("{'password':'hush'", "{'cafile':"),
        ("/etc/ca.pem", "{'cafile':"),
        ("'ca.pem'", "{'cafile':"),
        ("{cafile:'ca.pem'}", "{'cafile':"),
    ],
    ids=["missing file", "no certificate", "unclosed", "path", "text", "unquoted key"],
)
def test_unusable_ssl_options_are_named_without_secrets(use, options, cause):
    with pytest.raises(BadSetting, match="ssl_options") as failure:
        use(f"amqps://worker:hush@127.0.0.1:9/v?ssl_options={options}")
    assert cause in str(failure.value)
    assert "hush" not in str(failure.value)
