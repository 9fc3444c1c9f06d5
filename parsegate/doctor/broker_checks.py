"""What `parsegate doctor` looks at in RabbitMQ: version, queues, rights, dead letters, and policies where it may."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final
from urllib.parse import unquote, urlsplit
from uuid import uuid4

import httpx
import pika
from pika.exceptions import AMQPError, ChannelClosedByBroker, UnroutableError

from domain.config.servers import (
    BLOCKED_TIMEOUT_S,
    build_amqp_url,
    classify_broker_error,
    display_address,
    malformed_amqp_url,
)
from domain.config.sources import redact_url
from domain.errors import BadSetting, StoreUnavailable
from domain.wire.messages import QUEUES, declarations

WAIT_S: Final = 5.0
LEAST_VERSION: Final = (3, 10)
"""The first whose quorum queues move dead letters at least once, refuse when full, and take policies."""
_ALL: Final = (*QUEUES, *(f"{name}.XQ" for name in QUEUES))


def look_at_broker(url: str) -> str:
    """What was seen of RabbitMQ, in a sentence. It is asked to declare what it has, which makes nothing new
    but a binding that was lost.

    Raises:
        BadSetting: the URL is malformed, the server is too old, or the user lacks a right.
        StoreUnavailable: it can't be used now.
    """
    with _connected(url) as connection:
        version = _version(connection)
        if missing := _missing(connection):
            names = ", ".join(missing)
            return f"{version} at {display_address(url)} accepts the login; a gateway or worker will create {names}"
        dead = sum(_count(connection, f"{name}.XQ") for name in QUEUES)
        _try_rights(connection)
    said = f"; {dead} dead letters ('parsegate dead-letters list')" if dead else ""
    return f"{version} at {display_address(url)} accepts the login and has all required queues and permissions{said}"


def look_at_workers(url: str) -> str:
    """Whether somebody takes messages from each queue.

    Raises:
        StoreUnavailable: messages wait, and nobody takes them; or RabbitMQ can't be used now.
    """
    with _connected(url) as connection:
        if _missing(connection):
            return "no worker has run yet; start 'parsegate worker'"
        seen = {queue: connection.channel().queue_declare(queue, passive=True).method for queue in QUEUES}
    idle = [queue for queue, found in seen.items() if not found.consumer_count]
    if waiting := [f"{queue} ({seen[queue].message_count})" for queue in idle if seen[queue].message_count]:
        raise StoreUnavailable(f"No worker is consuming the messages in {', '.join(waiting)}.")
    return f"these empty queues have no worker: {', '.join(idle)}" if idle else "every queue has a worker"


@contextmanager
def _connected(url: str) -> Iterator[pika.BlockingConnection]:
    try:
        parameters = pika.URLParameters(
            build_amqp_url(url, name="parsegate doctor", blocked_timeout_s=BLOCKED_TIMEOUT_S)
        )
    except (ValueError, TypeError):
        raise malformed_amqp_url() from None
    try:
        with pika.BlockingConnection(parameters) as connection:
            yield connection
    except (AMQPError, OSError) as error:
        raise classify_broker_error(error) from error


def look_at_policies(management: str, amqp_url: str) -> str:
    """Whether each queue has a policy, which limits its length. Only the management pages tell.

    Args:
        management: their address, with user and password if they are not those of `amqp_url`.

    Raises:
        BadSetting: a queue has none, or the user may not see them.
        StoreUnavailable: the pages do not answer.
    """
    if re.fullmatch(r"https?://([^/?#@]*@)?[\w.:\[\]-]+/?", management) is None:
        # Not repeated: it may hold a password where none is looked for.
        raise BadSetting("Invalid --management URL. Use http://HOST:PORT or http://USER:PASSWORD@HOST:PORT.")
    asked, broker, shown = urlsplit(management), urlsplit(amqp_url), redact_url(management)
    user = asked if asked.username else broker
    address = f"{asked.scheme}://{asked.netloc.rpartition('@')[2]}/api/queues/{broker.path[1:]}"
    try:
        login = unquote(user.username or ""), unquote(user.password or "")
        # No proxy from the environment is told the password.
        answer = httpx.get(address, auth=login, timeout=WAIT_S, trust_env=False)
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise StoreUnavailable(f"Cannot reach {shown} ({type(error).__name__}).") from None
    if answer.status_code != 200:
        raise BadSetting(f"{shown} returned HTTP {answer.status_code}. Put a user with the monitoring tag in the URL.")
    try:
        found = {queue["name"]: queue.get("policy") for queue in answer.json()}
    except (ValueError, TypeError, KeyError, AttributeError):
        raise BadSetting(f"{shown} is not RabbitMQ's management API. Check --management.") from None
    if without := [name for name in _ALL if not found.get(name)]:
        words = "These queues have no policy and can fill the disk"
        raise BadSetting(f"{words}: {', '.join(without)}. Import definitions.json; see docs/rabbitmq.md.")
    return f"every queue has a policy: {', '.join(sorted({str(found[name]) for name in _ALL}))}"


def _version(connection: Any) -> str:
    said = str(connection._impl.server_properties.get("version", "0"))
    numbers = tuple(int(part) for part in said.split(".")[:2] if part.isdigit())
    if numbers < LEAST_VERSION:
        minimum = ".".join(map(str, LEAST_VERSION))
        raise BadSetting(f"RabbitMQ {said} is too old. Upgrade to {minimum} or newer.")
    return f"RabbitMQ {said}"


def _try_rights(connection: Any) -> None:
    """Declare what there is, and publish to nobody."""
    channel = connection.channel()
    channel.confirm_delivery()
    try:
        for method, arguments in declarations():
            getattr(channel, method)(**arguments)
        channel.basic_publish("", f"parsegate-doctor-{uuid4().hex}", b"", mandatory=True)
    except UnroutableError:
        return
    except ChannelClosedByBroker as refused:
        words = "Grant the user the permissions in" if refused.reply_code == 403 else "See"
        raise BadSetting(
            f"RabbitMQ refused a required operation ({refused.reply_text}). {words} docs/rabbitmq.md."
        ) from None


def _missing(connection: Any) -> list[str]:
    """The queues and exchanges that are not there."""
    found = []
    for method, arguments in declarations():
        if method != "queue_bind":
            try:
                getattr(connection.channel(), method)(**arguments, passive=True)
            except ChannelClosedByBroker:
                found.append(arguments.get("queue") or arguments["exchange"])
    return found


def _count(connection: Any, queue: str) -> int:
    return int(connection.channel().queue_declare(queue, passive=True).method.message_count)
