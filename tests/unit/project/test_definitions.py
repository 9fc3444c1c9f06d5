"""RabbitMQ's definitions.json matches the code, grants least privilege, and never drops messages silently."""

import json
import re
from collections import defaultdict
from pathlib import Path
from typing import Any, Final

import pytest

from domain.wire.messages import DELIVERY_LIMIT, EVENTS_EXCHANGE, MAX_BODY_BYTES, QUEUES, SUBMIT_EXCHANGE, declarations
from models.admin.dead_letters import LOCK_QUEUE
from parsegate.doctor.broker_checks import POLICIES

ROOT = Path(__file__).parents[3]
DEFINITIONS: Final[dict[str, list[dict[str, Any]]]] = json.loads((ROOT / "definitions.json").read_text())
VHOST: Final = "parsegate"
DEFAULT_EXCHANGE: Final = "amq.default"
"""What permissions call it."""
DEAD_LETTERS: Final = {f"{queue}.XQ" for queue in QUEUES}

POWERFUL: Final = {"administrator", "monitoring", "policymaker", "management", "impersonator"}
"""Tags that give rights (rabbitmq.com/docs/management#permissions, /docs/validated-user-id); others are words."""

Rights = dict[str, set[str]]
"""Names by what may be done with them: configure, write, read."""


def for_declaring() -> Rights:
    """The permissions needed to declare the topology (rabbitmq.com/docs/access-control)."""
    needed: Rights = defaultdict(set)
    for method, arguments in declarations():
        if method == "queue_bind":
            needed["write"].add(arguments["queue"])
            needed["read"].add(arguments["exchange"])
        else:
            needed["configure"].add(arguments.get("queue") or arguments["exchange"])
        if "x-dead-letter-exchange" in arguments.get("arguments", {}):
            needed["read"].add(arguments["queue"])
            needed["write"].add(arguments["arguments"]["x-dead-letter-exchange"] or DEFAULT_EXCHANGE)
    return needed


def with_more(rights: Rights, **more: set[str]) -> Rights:
    return {what: rights.get(what, set()) | more.get(what, set()) for what in ("configure", "write", "read")}


ROLES: Final[dict[str, Rights]] = {
    "gateway": with_more(for_declaring(), configure={LOCK_QUEUE}, read=DEAD_LETTERS),
    "worker": with_more(for_declaring(), configure={LOCK_QUEUE}, read=DEAD_LETTERS, write={EVENTS_EXCHANGE}),
    "clock": with_more(for_declaring(), configure={LOCK_QUEUE}, read=DEAD_LETTERS, write={EVENTS_EXCHANGE}),
    "uploads": with_more({}, write={SUBMIT_EXCHANGE}),
    "events": with_more({}, configure={"events.mine"}, write={"events.mine"}, read={"events.mine", EVENTS_EXCHANGE}),
}
"""Publishing to a queue uses the default exchange, which declaring already requires.

`parsegate up` runs the gateway, worker and scheduler together as the worker's user.
"""


def every_name() -> set[str]:
    """All our names, RabbitMQ's built-in names, and near misses of ours."""
    ours = {arguments.get("queue") or arguments["exchange"] for _, arguments in declarations()} | {
        "events.mine",
        LOCK_QUEUE,
    }
    near = {changed for name in ours for changed in (f"x{name}", f"{name}x", f"{name}.x", name.replace(".", "-"))}
    return ours | (near - {"events.minex", "events.mine.x"}) | {DEFAULT_EXCHANGE, "amq.topic", "amq.gen-x", "events"}


def test_definitions_match_the_declared_topology() -> None:
    """RabbitMQ would reject every declaration of a queue whose arguments differ."""
    declared: list[tuple[str, dict[str, Any]]] = []
    for queue in DEFINITIONS["queues"]:
        assert not queue["auto_delete"]
        arguments = {"queue": queue["name"], "durable": queue["durable"], "arguments": queue["arguments"]}
        declared.append(("queue_declare", arguments))
    for exchange in DEFINITIONS["exchanges"]:
        assert (exchange["auto_delete"], exchange["internal"], exchange["arguments"]) == (False, False, {})
        arguments = {"exchange": exchange["name"], "exchange_type": exchange["type"], "durable": exchange["durable"]}
        declared.append(("exchange_declare", arguments))
    for binding in DEFINITIONS["bindings"]:
        assert (binding["destination_type"], binding["routing_key"], binding["arguments"]) == ("queue", "", {})
        declared.append(("queue_bind", {"queue": binding["destination"], "exchange": binding["source"]}))
    assert declared == list(declarations())


@pytest.mark.parametrize("role", ROLES)
def test_each_role_may_do_what_it_needs_and_nothing_else(role: str) -> None:
    (rights,) = (rights for rights in DEFINITIONS["permissions"] if rights["user"] == role)
    # RabbitMQ looks for the pattern anywhere in the name.
    given = {what: {name for name in every_name() if re.search(rights[what], name)} for what in ROLES[role]}
    assert given == ROLES[role]


def test_users_have_no_password_and_only_one_is_an_administrator() -> None:
    users = {user["name"]: user for user in DEFINITIONS["users"]}
    assert set(users) == {*ROLES, "admin"} == {rights["user"] for rights in DEFINITIONS["permissions"]}
    assert {user["password_hash"] for user in users.values()} == {""}
    assert {name for name, user in users.items() if POWERFUL & set(user["tags"])} == {"admin"}
    assert all(user["tags"] for user in users.values()), "on the management pages they say what a user is for"


def test_everything_is_in_one_vhost() -> None:
    assert [vhost["name"] for vhost in DEFINITIONS["vhosts"]] == [VHOST]
    others = [entry for kind, entries in DEFINITIONS.items() if kind not in {"vhosts", "users"} for entry in entries]
    assert {entry["vhost"] for entry in others} == {VHOST}


def test_full_queues_refuse_and_dead_letters_stay() -> None:
    """Each queue has exactly one policy, and an operator's policy touches none of them."""
    for queue in DEFINITIONS["queues"]:
        (policy,) = (policy for policy in DEFINITIONS["policies"] if re.search(policy["pattern"], queue["name"]))
        limits = dict(policy["definition"])
        assert limits.pop("overflow") == "reject-publish"
        if queue["name"] in DEAD_LETTERS:
            # From RabbitMQ 4.0 on, a queue without a limit of its own deletes what was looked at 20 times.
            assert limits == {"delivery-limit": 2**31 - 1}
        else:
            assert set(limits) == {"max-length", "max-length-bytes"}
        assert not [
            parameter
            for parameter in DEFINITIONS["parameters"]
            if re.search(parameter["value"]["pattern"], queue["name"])
        ]
    assert DELIVERY_LIMIT >= 20


def test_max_message_size_allows_reencoded_dead_letters() -> None:
    """Non-ASCII characters take up to three times the space when a body is re-encoded."""
    found = re.search(r"^max_message_size = (\d+)$", (ROOT / "rabbitmq.conf").read_text(), re.MULTILINE)
    assert found is not None
    assert 3 * MAX_BODY_BYTES <= int(found[1]) <= 4 * MAX_BODY_BYTES


def test_doctor_advises_the_shipped_policies() -> None:
    shipped = {policy["name"]: (policy["pattern"], policy["definition"]) for policy in DEFINITIONS["policies"]}
    assert {name: (pattern, json.loads(definition)) for name, (pattern, definition) in POLICIES.items()} == shipped
