"""A RabbitMQ 4 node with definitions.json: user permissions, message size limits and full queues."""

import re
import secrets
import shlex
import textwrap
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import httpx
import pika
import pytest
from pika.exceptions import ChannelClosedByBroker, ProbableAuthenticationError

from domain.errors import BadSetting, StoreRefused
from domain.wire.messages import EVENTS_EXCHANGE, QUEUES, SUBMIT_EXCHANGE, queue_arguments
from gateway.publishing.amqp_publisher import AmqpPublisher
from gateway.publishing.publisher import Publisher
from models.admin.dead_letters import open_dead_letters
from parsegate.doctor.broker_checks import check_broker, check_policies
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway
from tests.support.system.rabbitmq4 import RabbitMQ4
from tests.support.system.servers import ROOT, RabbitMQ
from tests.support.waiting import until

pytestmark = pytest.mark.tier("full")  # starts a RabbitMQ of its own

USERS: Final = ("admin", "gateway", "worker", "clock", "uploads", "events")
MAX_BYTES: Final = 4 * 1024 * 1024
FULL_AT: Final = 3


@dataclass(frozen=True)
class NodeWithUsers:
    """A running node and its users' passwords."""

    node: RabbitMQ
    passwords: dict[str, str]

    def url(self, user: str, password: str | None = None) -> str:
        """The URL of a user, with another password if one is given."""
        word = self.passwords[user] if password is None else password
        return f"amqp://{user}:{word}@127.0.0.1:{self.node.port}/{self.node.vhost}"


def passwords_of_the_containers(passwords: dict[str, str]) -> str:
    """The file that docker-compose.yml makes beside definitions.json."""
    compose = (ROOT / "docker-compose.yml").read_text()
    found = re.search(r"^    content: \|\n((?: {6}.*\n)+)", compose, re.MULTILINE)
    assert found is not None
    content = textwrap.dedent(found[1])
    return re.sub(r"\$\{RABBITMQ_(\w+)_PASSWORD:[^}]*\}", lambda name: passwords[name[1].lower()], content)


@pytest.fixture(scope="module")
def rabbit(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeWithUsers]:
    """A node of the module's own."""
    passwords = {user: secrets.token_hex(16) for user in USERS}
    node = RabbitMQ4(tmp_path_factory.mktemp("node"))
    node.definitions.mkdir()
    (node.definitions / "20-passwords.json").write_text(passwords_of_the_containers(passwords))
    try:
        yield NodeWithUsers(node.start(), passwords)
    finally:
        node.stop()


def test_compose_runs_the_series_that_is_tested_here(rabbit: NodeWithUsers) -> None:
    with channel(rabbit.node.url) as opened:
        version = opened.connection._impl.server_properties["version"]
    assert f"image: rabbitmq:{version.rpartition('.')[0]}-management" in (ROOT / "docker-compose.yml").read_text()


@contextmanager
def channel(url: str) -> Iterator[Any]:
    connection = pika.BlockingConnection(pika.URLParameters(url))
    try:
        yield connection.channel()
    finally:
        connection.close()


def can_connect(url: str) -> bool:
    try:
        with channel(url):
            return True
    except ProbableAuthenticationError:
        return False


def code_of(url: str, act: Callable[[Any], object]) -> int | None:
    """Return the code with which RabbitMQ closes the channel, or None if the action is allowed."""
    with channel(url) as opened:
        opened.confirm_delivery()
        try:
            act(opened)
        except ChannelClosedByBroker as closed:
            return int(closed.reply_code)
        return None


def purged(rabbit: NodeWithUsers, queue: str) -> int:
    """How many messages were in the queue, which is empty now."""
    with channel(rabbit.node.url) as outside:
        return int(outside.queue_purge(queue).method.message_count)


def test_upload_service_may_only_submit(rabbit: NodeWithUsers) -> None:
    url, forbidden = rabbit.url("uploads"), 403
    assert code_of(url, lambda to: to.basic_publish(SUBMIT_EXCHANGE, "", b"{}", mandatory=True)) is None
    assert purged(rabbit, "submit") == 1
    others: dict[str, Callable[[Any], object]] = {
        "publish to a queue": lambda to: to.basic_publish("", "submit", b"{}"),
        "publish an event": lambda to: to.basic_publish(EVENTS_EXCHANGE, "document.parsed", b"{}"),
        "take one": lambda to: to.basic_get("submit"),
        "consume": lambda to: to.basic_consume("submit", lambda *_: None),
        "purge": lambda to: to.queue_purge("submit"),
        "delete": lambda to: to.queue_delete("submit"),
        "declare": lambda to: to.queue_declare("submit", durable=True, arguments=queue_arguments("submit")),
        "declare another": lambda to: to.queue_declare("mine"),
        "declare a nameless one": lambda to: to.queue_declare("", exclusive=True),
        "bind": lambda to: to.queue_bind("parse", SUBMIT_EXCHANGE),
    }
    assert {what: code_of(url, act) for what, act in others.items()} == dict.fromkeys(others, forbidden)


def test_user_without_dead_letter_access_is_refused_immediately(rabbit: NodeWithUsers) -> None:
    with pytest.raises(StoreRefused, match="ACCESS_REFUSED"):
        open_dead_letters(rabbit.url("uploads")).__enter__()


def test_event_listener_may_use_only_its_own_queues(rabbit: NodeWithUsers) -> None:
    url = rabbit.url("events")
    with channel(url) as listening, channel(rabbit.url("worker")) as worker:
        listening.queue_declare("events.archive", durable=True)
        listening.queue_bind("events.archive", EVENTS_EXCHANGE, "document.*")
        worker.confirm_delivery()
        worker.basic_publish(EVENTS_EXCHANGE, "document.parsed", b"{}", mandatory=True)
        assert until(lambda: listening.basic_get("events.archive", auto_ack=True)[2], what="the event") == b"{}"
        archive = f"{rabbit.node.management_url}/api/queues/{rabbit.node.vhost}/events.archive"
        limited = "old-events-go-when-nobody-reads-them"
        until(lambda: httpx.get(archive).json().get("operator_policy") == limited, what="its operator's policy")
        listening.queue_delete("events.archive")
    others: dict[str, Callable[[Any], object]] = {
        "take an order": lambda to: to.basic_get("submit"),
        "make events up": lambda to: to.basic_publish(EVENTS_EXCHANGE, "document.parsed", b"{}"),
        "send events to a worker": lambda to: to.queue_bind("submit", EVENTS_EXCHANGE, "#"),
    }
    assert {what: code_of(url, act) for what, act in others.items()} == dict.fromkeys(others, 403)


def test_a_message_over_the_limit_is_refused(rabbit: NodeWithUsers) -> None:
    url = rabbit.url("uploads")
    assert code_of(url, lambda to: to.basic_publish(SUBMIT_EXCHANGE, "", bytes(MAX_BYTES))) is None
    assert code_of(url, lambda to: to.basic_publish(SUBMIT_EXCHANGE, "", bytes(MAX_BYTES + 1))) == 406
    assert purged(rabbit, "submit") == 1


def test_every_queue_has_its_policy(rabbit: NodeWithUsers) -> None:
    """As the management pages show it."""
    vhost = httpx.get(f"{rabbit.node.management_url}/api/vhosts/{rabbit.node.vhost}").json()
    assert vhost["description"].startswith("Parsegate: documents on their way")

    def shown() -> dict[str, str | None]:
        queues = httpx.get(f"{rabbit.node.management_url}/api/queues/{rabbit.node.vhost}").json()
        return {queue["name"]: queue.get("policy") for queue in queues}

    work, dead = "work-is-refused-when-a-queue-is-full", "dead-letters-are-never-deleted"
    expected = {f"{queue}{end}": dead if end == ".XQ" else work for queue in QUEUES for end in ("", ".DQ", ".XQ")}
    until(lambda: shown() == expected, what="a policy for each queue")


def test_the_doctor_sees_rights_and_policies(rabbit: NodeWithUsers) -> None:
    for user in ("gateway", "worker", "clock"):
        assert check_broker(rabbit.url(user))
    with pytest.raises(BadSetting, match=r"access to queue .* refused for user .uploads"):
        check_broker(rabbit.url("uploads"))
    pages, policies = rabbit.node.management_url, f"{rabbit.node.management_url}/api/policies/{rabbit.node.vhost}"
    name = "dead-letters-are-never-deleted"
    queues = f"{pages}/api/queues/{rabbit.node.vhost}"
    until(lambda: all(queue.get("policy") for queue in httpx.get(queues).json()), what="the pages show them")
    with pytest.raises(BadSetting) as malformed:
        check_policies("admin:hush@rabbit:15672", rabbit.url("gateway"))
    assert "hush" not in str(malformed.value)
    assert name in check_policies(pages, rabbit.node.url)
    with pytest.raises(BadSetting, match="401"):
        check_policies(f"http://127.0.0.1:{rabbit.node.management_port}", rabbit.url("gateway"))
    policy = httpx.get(f"{policies}/{name}").json()
    httpx.delete(f"{policies}/{name}").raise_for_status()
    try:
        until(lambda: httpx.get(f"{policies}/{name}").status_code == 404, what="it is gone")
        # The management API updates each queue separately.
        with pytest.raises(BadSetting, match=r"\.XQ") as missing:
            until(lambda: check_policies(pages, rabbit.node.url) == "", what="the doctor sees it")
        command = str(missing.value).split("`")[1]
        rabbit.node.control(*shlex.split(command.removeprefix("rabbitmqctl")))
        assert httpx.get(f"{policies}/{name}").json() == policy
        assert can_connect(rabbit.url("admin"))
    finally:
        httpx.put(f"{policies}/{name}", json=policy).raise_for_status()


@contextmanager
def small(rabbit: NodeWithUsers, queue: str) -> Iterator[None]:
    """A policy of few messages for a queue."""
    url = f"{rabbit.node.management_url}/api/policies/{rabbit.node.vhost}/small"
    limits = {"max-length": FULL_AT, "overflow": "reject-publish"}
    policy = {"pattern": f"^{queue}$", "definition": limits, "priority": 1, "apply-to": "queues"}
    httpx.put(url, json=policy).raise_for_status()
    try:
        yield
    finally:
        httpx.delete(url).raise_for_status()


def test_a_full_queue_is_a_503_until_there_is_room(rabbit: NodeWithUsers, tmp_path: Path) -> None:
    def publisher(_: ThreadPoolExecutor) -> Publisher:
        return AmqpPublisher(rabbit.url("gateway"))

    with (
        small(rabbit, "result-ingest"),
        state_of("sqlite", tmp_path),
        running_gateway(tmp_path / "store", publisher=publisher) as gateway,
    ):
        until(lambda: httpx.get(f"{gateway.url}/readyz").status_code == 200, what="the gateway is ready")
        jobs = [f"00000000-0000-4000-8000-{number:012x}" for number in range(20)]
        answers = [gateway.post_event(job) for job in jobs]
        taken = sum(answer.status_code == 204 for answer in answers)
        assert [answer.status_code for answer in answers] == [204] * taken + [503] * (len(jobs) - taken)
        assert FULL_AT <= taken < len(jobs)
        assert answers[-1].json()["type"] == "/problems/store_unavailable"
        assert purged(rabbit, "result-ingest") == taken
        until(lambda: gateway.post_event(jobs[0]).status_code == 204, what="there is room again")


def test_no_user_can_connect_before_a_password_is_set(rabbit: NodeWithUsers) -> None:
    """Follows docs/deploy.md. This clears the passwords, so it must be the last test in the module."""
    node = rabbit.node
    assert all(can_connect(rabbit.url(user)) for user in USERS)
    node.control("import_definitions", str(ROOT / "definitions.json"))
    urls = [rabbit.url(user, word) for user in USERS for word in ("", user, rabbit.passwords[user])]
    with ThreadPoolExecutor(len(urls)) as pool:  # RabbitMQ takes seconds to refuse somebody
        assert not any(pool.map(can_connect, urls))
    node.control("change_password", "uploads", "set-by-hand")
    assert can_connect(rabbit.url("uploads", "set-by-hand"))
    node.restart()
    assert can_connect(rabbit.url("uploads", "set-by-hand"))
