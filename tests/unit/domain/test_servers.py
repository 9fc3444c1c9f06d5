"""Broker and database addresses and connection errors. Messages never include a password."""

import pika
import pytest
from pika.adapters.utils.connection_workflow import AMQPConnectorStackTimeout
from pika.exceptions import (
    ChannelClosedByBroker,
    ProbableAccessDeniedError,
    ProbableAuthenticationError,
    StreamLostError,
)

from domain.config.servers import (
    build_amqp_url,
    classify_broker_error,
    classify_database_error,
    describe_root_cause,
    display_address,
    redact_query,
)
from domain.errors import BadSetting, StoreRefused, StoreUnavailable


def test_broker_url_sets_all_timeouts() -> None:
    read = pika.URLParameters(build_amqp_url("amqp://a:p%2Fw@host/v", name="us", blocked_timeout_s=30))
    assert (read.host, read.virtual_host, read.credentials.password) == ("host", "v", "p/w")
    assert (read.heartbeat, read.socket_timeout, read.stack_timeout) == (6, 5, 10)
    assert (read.blocked_connection_timeout, read.connection_attempts) == (30, 1)
    assert read.client_properties == {"connection_name": "us"}


def test_explicit_url_options_are_kept() -> None:
    read = pika.URLParameters(build_amqp_url("amqps://host?heartbeat=7&stack_timeout=1.5", name="us"))
    assert (read.virtual_host, read.heartbeat, read.stack_timeout) == ("parsegate", 7, 1.5)
    assert read.blocked_connection_timeout is None
    assert read.ssl_options is not None


@pytest.mark.parametrize("url", ["", "host", "http://a:hush@host", "amqp://", "amqp://a:hush@[host"])
def test_a_malformed_url_is_refused_without_its_password(url: str) -> None:
    with pytest.raises(BadSetting) as refused:
        build_amqp_url(url, name="us")
    assert "PARSEGATE_AMQP_URL" in str(refused.value)
    assert "hush" not in str(refused.value)


@pytest.mark.parametrize(
    ("url", "where"),
    [
        ("amqp://user:hush@host:5671/v?password=hush", "host:5671/v"),
        ("postgresql://user:hu@sh@[::1]:5432/name#hush", "[::1]:5432/name"),
        ("postgresql://one:1,two:2/name", "one:1,two:2/name"),
        ("postgresql:///name?host=/run", "/name"),
        ("sqlite:////data/parsegate.db", "/data/parsegate.db"),
        ("sqlite:///parsegate.db", "parsegate.db"),
    ],
)
def test_displayed_address_omits_credentials(url: str, where: str) -> None:
    assert display_address(url) == where


@pytest.mark.parametrize(
    "error",
    [
        ProbableAuthenticationError("ConnectionClosedByBroker: (403) 'ACCESS_REFUSED - Login was refused'"),
        ProbableAccessDeniedError("ConnectionClosedByBroker: (530) 'NOT_ALLOWED - vhost v not found'"),
        ChannelClosedByBroker(403, "ACCESS_REFUSED - access to queue 'submit' refused"),
        ChannelClosedByBroker(406, "PRECONDITION_FAILED - inequivalent arg 'x-queue-type'"),
    ],
)
def test_broker_access_errors_are_classified_as_refused(error: Exception) -> None:
    trouble = classify_broker_error(error)
    assert isinstance(trouble, StoreRefused)
    assert "PARSEGATE_AMQP_URL" in str(trouble)


@pytest.mark.parametrize(
    "error",
    [
        AMQPConnectorStackTimeout("no answer"),
        ConnectionRefusedError(111, "refused"),
        ProbableAuthenticationError("StreamLostError: ('gone',)"),
        StreamLostError("gone"),
    ],
)
def test_broker_connection_errors_are_classified_as_unavailable(error: Exception) -> None:
    assert type(classify_broker_error(error)) is StoreUnavailable


@pytest.mark.parametrize(
    ("words", "refuses"),
    [
        ('FATAL:  password authentication failed for user "u"', True),
        ('FATAL:  database "d" does not exist', True),
        ('FATAL:  role "u" does not exist', True),
        ('FATAL:  no pg_hba.conf entry for host "h", user "u"', True),
        ("fe_sendauth: no password supplied", True),
        ("connection refused", False),
        ("FATAL:  the database system is starting up", False),
        ("FATAL:  sorry, too many clients already", False),
        ('relation "job" does not exist', False),
    ],
)
def test_database_errors_are_classified_as_refused_or_unavailable(words: str, refuses: bool) -> None:
    assert isinstance(classify_database_error(words), StoreRefused) is refuses


@pytest.mark.parametrize(
    ("error", "words"),
    [
        (
            ProbableAuthenticationError("ConnectionClosedByBroker: (403) 'ACCESS_REFUSED - Login was refused'"),
            "(ACCESS_REFUSED - Login was refused)",
        ),
        (AMQPConnectorStackTimeout("x"), "connections"),
        (
            ConnectionRefusedError(111, "no\none"),
            "ConnectionRefusedError: [Errno 111] no one",
        ),
        (StreamLostError(OSError("gone")), "OSError: gone"),
    ],
)
def test_broker_error_message_names_the_cause(error: Exception, words: str) -> None:
    assert "RabbitMQ" in str(classify_broker_error(error))
    assert words in str(classify_broker_error(error))


def test_database_error_message_names_the_cause() -> None:
    refused = classify_database_error('FATAL:  password authentication failed for user "u"\n')
    why = 'password authentication failed for user "u"'
    assert why in str(refused)
    assert "PARSEGATE_DATABASE_URL" in str(refused)
    assert "connection refused" in str(classify_database_error("connection\n  refused"))


def test_url_query_is_redacted() -> None:
    assert redact_query("https://host/a?sig=hush#x") == "https://host/a?..."
    assert redact_query("https://host/a#hush") == "https://host/a?..."
    assert redact_query("https://host/a") == "https://host/a"


class WorkflowError(Exception):
    """Mimics pika's workflow error, which holds one exception per attempt."""

    def __init__(self, *exceptions: BaseException) -> None:
        super().__init__("several")
        self.exceptions = exceptions


class ConnectorError(Exception):
    """Mimics pika's connector error, which wraps a socket error."""

    def __init__(self, exception: object) -> None:
        super().__init__("one")
        self.exception = exception


@pytest.mark.parametrize(
    ("error", "words"),
    [
        (None, "NoneType: None"),
        (ValueError("it is\n  so"), "ValueError: it is so"),
        (WorkflowError(ValueError("first"), ConnectorError(KeyError("last"))), "KeyError: 'last'"),
        (ConnectorError("no error"), "ConnectorError: one"),
        (RuntimeError(OSError("inside"), ValueError("beside")), "OSError: inside"),
    ],
)
def test_the_cause_is_the_innermost_error(error: BaseException | None, words: str) -> None:
    assert describe_root_cause(error) == words


def test_database_error_message_leaves_out_the_statement() -> None:
    error = classify_database_error("canceling statement due to lock timeout\nLINE 1: ...'private'), step1 AS (\n  ^")
    assert str(error).endswith("lock timeout")
