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

from domain.errors import BadSetting, StoreUnavailable
from domain.messages import QUEUES, declarations
from domain.servers import BLOCKED_TIMEOUT_S, amqp_address, broker_trouble, malformed_amqp_url, place
from domain.setting_sources import without_password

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
            return f"{version} at {place(url)} lets us in; {names}: made when a gateway or worker starts"
        dead = sum(_count(connection, f"{name}.XQ") for name in QUEUES)
        _try_rights(connection)
    said = f"; {dead} dead letters ('parsegate dead-letters list')" if dead else ""
    return f"{version} at {place(url)} lets us in, has every queue, and gives the rights that all parts need{said}"


def look_at_workers(url: str) -> str:
    """Whether somebody takes messages from each queue.

    Raises:
        StoreUnavailable: messages wait, and nobody takes them; or RabbitMQ can't be used now.
    """
    with _connected(url) as connection:
        if _missing(connection):
            return "none has run yet: start 'parsegate worker'"
        seen = {queue: connection.channel().queue_declare(queue, passive=True).method for queue in QUEUES}
    idle = [queue for queue, found in seen.items() if not found.consumer_count]
    if waiting := [f"{queue} ({seen[queue].message_count})" for queue in idle if seen[queue].message_count]:
        raise StoreUnavailable(f"nobody takes the messages that wait in {', '.join(waiting)}")
    return f"none takes from {', '.join(idle)}, and nothing waits there" if idle else "some take from every queue"


@contextmanager
def _connected(url: str) -> Iterator[pika.BlockingConnection]:
    try:
        parameters = pika.URLParameters(amqp_address(url, name="parsegate doctor", blocked_timeout_s=BLOCKED_TIMEOUT_S))
    except (ValueError, TypeError):
        raise malformed_amqp_url() from None
    try:
        with pika.BlockingConnection(parameters) as connection:
            yield connection
    except (AMQPError, OSError) as error:
        raise broker_trouble(error) from error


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
        raise BadSetting("--management must be http://HOST:PORT, with USER:PASSWORD@ before the host if need be")
    asked, broker, shown = urlsplit(management), urlsplit(amqp_url), without_password(management)
    user = asked if asked.username else broker
    address = f"{asked.scheme}://{asked.netloc.rpartition('@')[2]}/api/queues/{broker.path[1:]}"
    try:
        login = unquote(user.username or ""), unquote(user.password or "")
        # No proxy from the environment is told the password.
        answer = httpx.get(address, auth=login, timeout=WAIT_S, trust_env=False)
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise StoreUnavailable(f"{shown} does not answer: {type(error).__name__}") from None
    if answer.status_code != 200:
        raise BadSetting(f"{shown} answers {answer.status_code}: name a user in it who has the tag monitoring")
    try:
        found = {queue["name"]: queue.get("policy") for queue in answer.json()}
    except (ValueError, TypeError, KeyError, AttributeError):
        raise BadSetting(f"{shown} leads to something else than RabbitMQ's management pages") from None
    if without := [name for name in _ALL if not found.get(name)]:
        words = "may fill the disk: import definitions.json, see docs/rabbitmq.md"
        raise BadSetting(f"{', '.join(without)}: without a policy, and {words}")
    return f"each queue has one: {', '.join(sorted({str(found[name]) for name in _ALL}))}"


def _version(connection: Any) -> str:
    said = str(connection._impl.server_properties.get("version", "0"))
    numbers = tuple(int(part) for part in said.split(".")[:2] if part.isdigit())
    if numbers < LEAST_VERSION:
        raise BadSetting(f"RabbitMQ {said} is too old: 3.10 or newer is needed")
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
        words = "give its user the rights of docs/rabbitmq.md" if refused.reply_code == 403 else "see docs/rabbitmq.md"
        raise BadSetting(f"RabbitMQ refuses what every process needs ({refused.reply_text}): {words}") from None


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
