"""Three nodes of RabbitMQ behind a load balancer, one of which is killed at a time."""

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import cycle
from pathlib import Path
from random import Random
from subprocess import CalledProcessError
from typing import Final

from tests.chaos.scenarios import RESTARTED_S, USUAL_S, FaultReport, Scenario, now, repeat_fault, webhook_returns
from tests.chaos.site import Distributed, processes_over, start_together
from tests.support.system.servers import Postgres, RabbitMQ
from tests.support.system.tcp_proxy import proxy_to
from tests.support.waiting import until


class Member(RabbitMQ):
    """A node that joins another one's cluster: they share a port mapper, a cookie, and users.

    Args:
        first: the other one.
    """

    def __init__(self, folder: Path, first: RabbitMQ) -> None:
        super().__init__(folder)
        self.first = first
        self.user, self.password = first.user, first.password

    def join(self) -> None:
        """Join the cluster, discarding this node's data."""
        self.stop_app()
        self.control("reset")
        self.control("join_cluster", self.first.node)
        self.start_app()

    def _start_port_mapper(self) -> None:
        """The first node's is enough."""

    def _environment(self) -> dict[str, str]:
        shared = {"HOME": str(self.first.folder), "ERL_EPMD_PORT": str(self.first.epmd_port)}
        return super()._environment() | shared


@dataclass(kw_only=True)
class Clustered(Distributed):
    """A distributed installation over several nodes.

    Args:
        nodes: all of them.
    """

    nodes: Sequence[RabbitMQ]


@contextmanager
def clustered(folder: Path) -> Iterator[Clustered]:
    """Processes that know one address, behind which are three nodes."""
    first, postgres = RabbitMQ(folder / "rabbitmq-1"), Postgres(folder / "postgres")
    members = [Member(folder / f"rabbitmq-{number}", first) for number in (2, 3)]
    with ExitStack() as stack:
        for server in (first, postgres, *members):
            stack.callback(server.stop)
        start_together(first, postgres)
        start_together(*members)
        for member in members:
            member.join()
        balancer = stack.enter_context(proxy_to(*(node.port for node in (first, *members))))
        amqp_url = first.url.replace(f":{first.port}/", f":{balancer.port}/")
        spread_queues(first, [first, *members])
        site = stack.enter_context(processes_over(folder, first, postgres, amqp_url))
        yield Clustered(**vars(site), nodes=[first, *members])


def spread_queues(first: RabbitMQ, nodes: Sequence[RabbitMQ]) -> None:
    """Replicate every queue to every node. The first node declared them before the others joined."""
    for member in nodes[1:]:
        first.control("grow", member.node, "all", program="rabbitmq-queues")
    output = first.control("list_queues", "-p", first.vhost, "--silent", "name", "members")
    alone = [line for line in output.splitlines() if not all(node.node in line for node in nodes)]
    assert output.strip(), "there are no queues"
    assert not alone, f"on fewer nodes than there are: {alone}"


def is_dispensable(node: RabbitMQ) -> bool:
    """Whether the others have a majority of every queue without it: one that was just started has to catch up first."""
    try:
        node.control("check_if_node_is_quorum_critical", program="rabbitmq-queues")
    except CalledProcessError:
        return False
    return True


def kill_nodes(site: Clustered, seconds: float, random: Random) -> FaultReport:
    """One node after the other; while it is away the others go on, and it is back before the next one goes.

    The last one stays away until the flow is going without it.
    """
    nodes, failovers_s, away = cycle(site.nodes), list[float](), list[RabbitMQ]()

    def bring_back() -> None:
        away.pop().launch()

    def strike() -> datetime:
        if away:
            bring_back()
            time.sleep(random.uniform(1, 3))  # all three are at work for a while
        node = next(nodes)
        until(lambda: is_dispensable(node), RESTARTED_S)
        node.kill()
        killed_at = now()
        until(lambda: webhook_returns(site, 204), USUAL_S)
        failovers_s.append((now() - killed_at).total_seconds())
        away.append(node)
        return killed_at

    return replace(repeat_fault(strike, seconds, random, 1, 3), failover_s=max(failovers_s), finish=bring_back)


CLUSTER: Final = (Scenario("cluster, a node killed", kill_nodes),)
