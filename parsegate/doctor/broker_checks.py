"""The RabbitMQ checks of `parsegate doctor`: version, queues, permissions, dead letters, workers and policies."""

import re
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final
from urllib.parse import unquote, urlsplit
from uuid import uuid4

import httpx
import pika
from pika.exceptions import AMQPError, ChannelClosedByBroker, UnroutableError

from domain.config.servers import BLOCKED_TIMEOUT_S, classify_broker_error, display_address
from domain.config.sources import redact_url
from domain.errors import BadSetting, StoreUnavailable
from domain.wire.messages import QUEUES, declarations
from models.admin.amqp_url import read_amqp_url

TIMEOUT_S: Final = 5.0
MIN_VERSION: Final = (3, 10)
"""The first version whose quorum queues dead-letter at least once, reject when full and accept policies."""
_ACCESS_REFUSED: Final = 403
_NOT_FOUND: Final = 404
_ALL_QUEUES: Final = (*QUEUES, *(f"{name}.XQ" for name in QUEUES))
_ANY_QUEUE: Final = f"({'|'.join(QUEUES)})"
POLICIES: Final = {
    "work-is-refused-when-a-queue-is-full": (
        rf"^{_ANY_QUEUE}(\.DQ)?$",
        '{"max-length": 1000000, "max-length-bytes": 1073741824, "overflow": "reject-publish"}',
    ),
    "dead-letters-are-never-deleted": (
        rf"^{_ANY_QUEUE}\.XQ$",
        '{"overflow": "reject-publish", "delivery-limit": 2147483647}',
    ),
}
"""The pattern and definition of each policy in definitions.json, which is not installed with the package."""


def check_broker(url: str) -> str:
    """Check RabbitMQ and return a summary.

    This redeclares the existing queues and exchanges, which changes nothing except to restore a lost binding.

    Raises:
        BadSetting: the URL is malformed, the server is too old, or the user lacks a permission.
        StoreUnavailable: RabbitMQ is unavailable.
    """
    with _connect(url) as connection:
        version = _check_version(connection)
        if missing := _find_missing(connection):
            names = ", ".join(missing)
            return f"{version} at {display_address(url)} accepts the login; a gateway or worker will create {names}"
        dead_count = sum(_message_count(connection, f"{name}.XQ") for name in QUEUES)
        _check_permissions(connection)
    suffix = f"; {dead_count} dead letters ('parsegate dead-letters list')" if dead_count else ""
    return f"{version} at {display_address(url)} accepts the login and has all required queues and permissions{suffix}"


def check_workers(url: str) -> str:
    """Check that each queue has a consumer, and return a summary.

    Raises:
        BadSetting: the user lacks a permission.
        StoreUnavailable: a queue has messages but no consumer, or RabbitMQ is unavailable.
    """
    with _connect(url) as connection:
        if _find_missing(connection):
            return "no worker has run yet; start 'parsegate worker'"
        stats = {queue: connection.channel().queue_declare(queue, passive=True).method for queue in QUEUES}
    idle = [queue for queue, status in stats.items() if not status.consumer_count]
    if waiting := [f"{queue} ({stats[queue].message_count})" for queue in idle if stats[queue].message_count]:
        raise StoreUnavailable(f"No worker is consuming the messages in {', '.join(waiting)}.")
    return f"these empty queues have no worker: {', '.join(idle)}" if idle else "every queue has a worker"


@contextmanager
def _connect(url: str) -> Iterator[pika.BlockingConnection]:
    parameters = read_amqp_url(url, name="parsegate doctor", blocked_timeout_s=BLOCKED_TIMEOUT_S)
    try:
        with pika.BlockingConnection(parameters) as connection:
            yield connection
    except (AMQPError, OSError) as error:
        raise classify_broker_error(error) from error


def check_policies(management_url: str, amqp_url: str) -> str:
    """Check that each queue has a policy to limit its length. Only the management API shows policies.

    Args:
        management_url: includes a user and password if they differ from those in `amqp_url`.

    Raises:
        BadSetting: a queue has no policy, or the user may not see policies.
        StoreUnavailable: the management API is unreachable.
    """
    if re.fullmatch(r"https?://([^/?#@]*@)?[\w.:\[\]-]+/?", management_url) is None:
        # Do not echo the URL: a malformed one may contain a password that redaction would miss.
        raise BadSetting("Invalid --management URL. Use http://HOST:PORT or http://USER:PASSWORD@HOST:PORT.")
    management, broker, display_url = urlsplit(management_url), urlsplit(amqp_url), redact_url(management_url)
    user = management if management.username else broker
    address = f"{management.scheme}://{management.netloc.rpartition('@')[2]}/api/queues/{broker.path[1:]}"
    try:
        login = unquote(user.username or ""), unquote(user.password or "")
        # Ignore proxies from the environment, which would see the password.
        response = httpx.get(address, auth=login, timeout=TIMEOUT_S, trust_env=False)
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise StoreUnavailable(f"Cannot reach {display_url} ({type(error).__name__}).") from None
    if response.status_code != 200:
        raise BadSetting(
            f"{display_url} returned HTTP {response.status_code}. Put a user with the monitoring tag in the URL."
        )
    try:
        policies = {queue["name"]: queue.get("policy") for queue in response.json()}
    except ValueError, TypeError, KeyError, AttributeError:
        raise BadSetting(f"{display_url} is not RabbitMQ's management API. Check --management.") from None
    if without_policy := [name for name in _ALL_QUEUES if name in policies and not policies[name]]:
        message = f"These queues have no policy and can fill the disk: {', '.join(without_policy)}."
        commands = _policy_commands(without_policy, vhost=unquote(broker.path[1:]))
        raise BadSetting(f"{message} Run `{commands}`, or enter these values under Admin > Policies.")
    if not policies.keys() >= set(_ALL_QUEUES):
        return "not checked; a gateway or worker must create the queues first"
    return f"every queue has a policy: {', '.join(sorted({str(policies[name]) for name in _ALL_QUEUES}))}"


def _policy_commands(queues: list[str], vhost: str) -> str:
    """The commands that add the policies of these queues. Importing definitions.json would also clear passwords."""
    return " && ".join(
        shlex.join(["rabbitmqctl", "set_policy", "-p", vhost, "--apply-to", "queues", name, pattern, definition])
        for name, (pattern, definition) in POLICIES.items()
        if any(re.match(pattern, queue) for queue in queues)
    )


def _check_version(connection: Any) -> str:
    version = str(connection._impl.server_properties.get("version", "0"))
    numbers = tuple(int(part) for part in version.split(".")[:2] if part.isdigit())
    if numbers < MIN_VERSION:
        minimum = ".".join(map(str, MIN_VERSION))
        raise BadSetting(f"RabbitMQ {version} is too old. Upgrade to {minimum} or newer.")
    return f"RabbitMQ {version}"


def _check_permissions(connection: Any) -> None:
    """Redeclare the topology and publish an unroutable message."""
    channel = connection.channel()
    channel.confirm_delivery()
    try:
        for method, arguments in declarations():
            getattr(channel, method)(**arguments)
        channel.basic_publish("", f"parsegate-doctor-{uuid4().hex}", b"", mandatory=True)
    except UnroutableError:
        return
    except ChannelClosedByBroker as error:
        raise _refusal(error) from None


def _refusal(error: ChannelClosedByBroker) -> BadSetting:
    advice = "Grant the user the permissions in" if error.reply_code == _ACCESS_REFUSED else "See"
    return BadSetting(f"RabbitMQ refused a required operation ({error.reply_text}). {advice} docs/deploy.md.")


def _find_missing(connection: Any) -> list[str]:
    """Return the queues and exchanges that do not exist.

    Raises:
        BadSetting: RabbitMQ does not say. From 4.2.6, even a passive declaration needs a permission.
    """
    missing = []
    for method, arguments in declarations():
        if method != "queue_bind":
            try:
                getattr(connection.channel(), method)(**arguments, passive=True)
            except ChannelClosedByBroker as error:
                if error.reply_code != _NOT_FOUND:
                    raise _refusal(error) from None
                missing.append(arguments.get("queue") or arguments["exchange"])
    return missing


def _message_count(connection: Any, queue: str) -> int:
    return int(connection.channel().queue_declare(queue, passive=True).method.message_count)
