"""An installation in which every server and process has a test host of its own."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import httpx

from tests.chaos.host_servers import Broker, Database, Standby
from tests.chaos.network import Network
from tests.chaos.site import SETTINGS, SIMULATOR, Site, client_of, start_together
from tests.chaos.supervisor import Supervisor
from tests.support.system.installation import start_processes
from tests.support.system.processes import Program

DATABASE_NAME: Final = "database"
"""The host name in the processes' database URL. A failover points it at the standby."""
PORT: Final = 8080
"""Where each process serves HTTP on its host, if only for its metrics."""
LISTEN_OPTIONS: Final = {
    "simulator": ("--host", "--port"),
    "gateway": ("--host", "--port"),
    "worker": ("--metrics-host", "--metrics-port"),
    "clock": ("--metrics-host", "--metrics-port"),
}
WORKER: Final = ("worker", "--threads", "4")


class Processes:
    """Parsegate's running processes, by host."""

    def __init__(self, network: Network, supervisor: Supervisor) -> None:
        self._network = network
        self._supervisor = supervisor
        self._programs: dict[str, Program] = {}

    def start(self, command: str, *options: str, environment: dict[str, str] | None = None) -> Program:
        """Start a process on a new host. A command that ends by itself runs on the driver."""
        if command not in LISTEN_OPTIONS:
            return self._supervisor.start(command, *options, environment=environment)
        host = self._network.add(command)
        address_option, port_option = LISTEN_OPTIONS[command]
        listen = (address_option, self._network.addresses[host], port_option, str(PORT))
        with self._network.on(host):
            self._programs[host] = self._supervisor.start(command, *options, *listen, environment=environment)
        return self._programs[host]

    def hosts(self, *commands: str) -> list[str]:
        """The hosts that run one of these commands, oldest first."""
        return [host for host, program in self._programs.items() if program.name in commands]

    def release(self, host: str) -> Program:
        """Return a host's process for the caller to end. It is not started again."""
        program = self._programs.pop(host)
        self._supervisor.release(program)
        return program


@dataclass(kw_only=True)
class OnHosts(Site):
    """A distributed installation on several test hosts.

    Args:
        settings: what its processes share.
        primary: the server that `DATABASE_NAME` leads to.
        standby: there is only one, so a run can have one failover.
    """

    settings: dict[str, str]
    network: Network
    processes: Processes
    broker: Broker
    primary: Database
    standby: Standby

    def add_worker(self) -> None:
        """Start a worker on a new host, and wait until it is ready."""
        self.processes.start(*WORKER, environment=self.settings).wait_for("worker ready")


def gauge(host: str, name: str) -> float:
    """Read a metric without labels from a host's process, within Prometheus's default timeout."""
    lines = httpx.get(f"http://{host}:{PORT}/metrics", timeout=10).raise_for_status().text.splitlines()
    values = [line.split()[1] for line in lines if line.startswith(f"{name} ")]
    assert values, f"{host} does not report {name}"
    return float(values[0])


@contextmanager
def on_hosts(folder: Path) -> Iterator[OnHosts]:
    """A gateway, two workers and two schedulers over RabbitMQ, and PostgreSQL with a standby."""
    network = Network()
    broker = Broker(folder, network)
    primary = Database(folder, network)
    standby = Standby(folder, primary)
    with ExitStack() as stack:
        for server in (broker, primary, standby):
            stack.callback(server.stop)
        start_together(broker, primary)
        standby.start()
        network.point(DATABASE_NAME, primary.host)
        supervisor = stack.enter_context(Supervisor(folder))
        processes = Processes(network, supervisor)
        gateway_url = f"http://gateway-1:{PORT}"
        started = start_processes(
            processes.start,
            broker.url,
            primary.url.replace(primary.host, DATABASE_NAME),
            folder,
            workers=[WORKER] * 2,
            simulator=("simulator", *SIMULATOR),
            port=PORT,
            **SETTINGS,
            PARSEGATE_PUBLIC_URL=gateway_url,
        )
        processes.start("clock", environment=started.settings).wait_for("ready")
        yield OnHosts(
            folder=folder,
            http=stack.enter_context(client_of(gateway_url, started.token)),
            simulator=stack.enter_context(httpx.Client(base_url=started.simulator_url)),
            supervisor=supervisor,
            amqp_url=broker.url,
            settings=started.settings,
            network=network,
            processes=processes,
            broker=broker,
            primary=primary,
            standby=standby,
        )
