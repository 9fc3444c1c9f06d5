"""Connection URLs and error classification for RabbitMQ and PostgreSQL.

The gateway and the actors both connect to RabbitMQ and may not import each other, so their shared settings live here,
without importing pika.
"""

import re
from typing import Final
from urllib.parse import parse_qs, quote, unquote, urlsplit

from domain.errors import BadSetting, StoreRefused, StoreUnavailable

DEFAULT_VHOST: Final = "parsegate"
HEARTBEAT_S: Final = 6
"""RabbitMQ redelivers a silent worker's messages after two to three heartbeats, so within 18 s.

That matters because the worker may have prefetched all pending work. RabbitMQ's guide warns of false disconnects below
5 s.
"""
CONNECT_TIMEOUT_S: Final = 5
BLOCKED_TIMEOUT_S: Final = 30
"""How long a worker waits on a broker blocked by a memory or disk alarm before treating it as unavailable."""

_AMQP_REJECTION: Final = re.compile(r"(?:ACCESS_REFUSED|NOT_ALLOWED|PRECONDITION_FAILED).*")
_DATABASE_REJECTION: Final = re.compile(
    r"password authentication failed.*|(?:database|role) \"[^\"]*\" does not exist.*|no pg_hba\.conf entry.*"
    r"|permission denied for database.*|no password supplied.*"
    r"|SASL authentication failed.*|no such (?:database|user).*"  # PgBouncer's words
)
"""The PostgreSQL client exposes no error code while connecting, so the message is matched.

A non-English message does not match, and start-up then waits as it does for an unavailable server.
"""


def build_amqp_url(url: str, *, name: str, blocked_timeout_s: int | None = None) -> str:
    """Add timeouts and the default vhost to an AMQP URL for pika. Options already in the query are kept.

    Args:
        name: the connection name shown in RabbitMQ's management UI.
        blocked_timeout_s: how long the connection may stay blocked; unlimited by default.

    Raises:
        BadSetting: the URL is malformed. The message omits it, because it contains a password.
    """
    options: dict[str, object] = {
        "heartbeat": HEARTBEAT_S,
        "socket_timeout": CONNECT_TIMEOUT_S,
        "stack_timeout": 2 * CONNECT_TIMEOUT_S,
        "connection_attempts": 1,
        "client_properties": {"connection_name": name},
    }
    if blocked_timeout_s is not None:
        options["blocked_connection_timeout"] = blocked_timeout_s
    try:
        parts = urlsplit(url)
        lacks_password = parts.username is not None and parts.password is None
        if parts.scheme not in {"amqp", "amqps"} or not parts.hostname or lacks_password:
            raise ValueError
    except ValueError:
        raise malformed_amqp_url() from None
    given = parse_qs(parts.query, keep_blank_values=True)
    added = [f"{option}={quote(str(value))}" for option, value in options.items() if option not in given]
    path = f"/{DEFAULT_VHOST}" if parts.path in {"", "/"} else parts.path
    return parts._replace(path=path, query="&".join([*filter(None, [parts.query]), *added])).geturl()


def malformed_amqp_url() -> BadSetting:
    return BadSetting("PARSEGATE_AMQP_URL must have the form amqp://user:password@host:port/vhost")


def display_address(url: str) -> str:
    """Return a server's address or a SQLite path for display, without credentials or options."""
    scheme, _, rest = url.partition("://")
    address = re.split(r"[?#]", rest, maxsplit=1)[0]
    return unquote(address.removeprefix("/")) if scheme == "sqlite" else address.rpartition("@")[2]


def describe_root_cause(error: BaseException | None) -> str:
    """Describe the innermost of pika's nested errors in one line. pika's errors contain no credentials."""
    while error is not None:
        inner = getattr(error, "exceptions", None) or [getattr(error, "exception", None)]
        if not isinstance(inner[-1], BaseException):
            inner = error.args[:1] if error.args and isinstance(error.args[0], BaseException) else ()
        if not inner:
            break
        error = inner[-1]
    return " ".join(f"{type(error).__name__}: {error}".split())


def classify_broker_error(error: BaseException) -> StoreUnavailable:
    """Map a pika error to `StoreRefused` if RabbitMQ rejected the request, else to `StoreUnavailable`."""
    message = describe_root_cause(error)
    if message.startswith("AMQPConnectorStackTimeout"):
        return StoreUnavailable("RabbitMQ is unavailable: it accepts connections but does not respond")
    if message.startswith("ConnectionBlockedTimeout"):
        return StoreUnavailable(
            "RabbitMQ is blocking publishers because of a memory or disk alarm; run 'rabbitmq-diagnostics alarms'"
        )
    match = _AMQP_REJECTION.search(message)
    if match is None:
        return StoreUnavailable(f"RabbitMQ is unavailable: {message[:300]}")
    detail = match[0].rstrip("'\") .")
    return StoreRefused(
        f"RabbitMQ rejected the request ({detail[:300]}); check the user, password and vhost in PARSEGATE_AMQP_URL"
    )


def classify_database_error(message: str) -> StoreUnavailable:
    """Map a database client's message to `StoreRefused` if access was denied, else to `StoreUnavailable`."""
    # Behind a pooler, PostgreSQL's excerpt of the statement can include its values.
    message = " ".join(re.split(r"\n\w+ \d+:", message)[0].split())
    match = _DATABASE_REJECTION.search(message)
    if match is None:
        return StoreUnavailable(f"the database is unavailable: {message}")
    return StoreRefused(f"the database rejected the connection ({match[0]}); check PARSEGATE_DATABASE_URL")


def redact_query(url: str) -> str:
    """Hide a URL's query and fragment, which may contain secrets."""
    bare = url.partition("?")[0].partition("#")[0]
    return bare if bare == url else f"{bare}?..."
