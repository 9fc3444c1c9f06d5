"""Installations for fault injection, each with its own servers."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import httpx

from tests.chaos.supervisor import Supervisor
from tests.support.system.installation import SECRET_KEY, start_processes
from tests.support.system.servers import Postgres, RabbitMQ, Server, free_port
from tests.support.system.tcp_proxy import TcpProxy, proxy_to
from tests.support.time_zone import noon_zone
from tests.support.waiting import until

DAILY: Final = "global/day"
BUDGET_S: Final = 60.0
"""How long the gateway may need until it takes a new limit."""
DOCUMENTS_PER_S: Final = 5
"""Documents a second that go to the provider: few enough that the faults strike while they are in flight."""
SETTINGS: Final = {
    "PARSEGATE_DAILY_BUDGET_USD": "0.00125",
    "PARSEGATE_BUDGET_TIMEZONE": noon_zone(),
    "PARSEGATE_PARSE_LIMIT": f"{DOCUMENTS_PER_S}/1",
    "PARSEGATE_UPLOAD_LIMIT": "100/1",
    # Above the simulator's 3 s after which a job is made whose creation seemed to fail, and the 5 s that its list lags.
    "PARSEGATE_DOUBT_SECONDS": "10",
    "PARSEGATE_POLL_AFTER_SECONDS": "2",
}
SIMULATOR: Final = ("--parse-limit", "100/1", "--upload-limit", "200/1", "--latency", "0.2")


@dataclass(kw_only=True)
class Site:
    """An installation with its servers and clients.

    Args:
        http: an admin's client of the gateway.
        amqp_url: where an upload service publishes; None without RabbitMQ.
        ordered: credits that all documents can cost that were ordered so far.
        limited_to: credits of the day's budget.
    """

    folder: Path
    http: httpx.Client
    simulator: httpx.Client
    supervisor: Supervisor
    amqp_url: str | None = None
    ordered: int = 0
    limited_to: float = 0

    def taken(self) -> float:
        """Credits of the day's budget that are spent or reserved."""
        budgets = self.http.get("/v1/budget").raise_for_status().json()["budgets"]
        [daily] = [budget for budget in budgets if budget["budget"] == DAILY]
        return float(daily["spent_credits"] + daily["reserved_credits"])

    def limit(self, credits: float) -> None:
        """Set the day's budget as soon as the gateway is there to take it."""
        until(lambda: self._takes(credits), BUDGET_S)
        self.limited_to = credits

    def _takes(self, credits: float) -> bool:
        try:
            answer = self.http.put("/v1/budget", json={"budget": DAILY, "limit_credits": credits})
        except httpx.TransportError:
            return False
        assert answer.status_code in {200, 503}, answer.text
        return answer.status_code == 200

    def stats(self) -> dict[str, Any]:
        """Return the simulator's counters."""
        return dict(self.simulator.get("/_sim/stats").raise_for_status().json())

    def struck(self) -> int:
        """How many faults the simulator has had so far."""
        return sum(self.stats()["faults"].values())


@dataclass(kw_only=True)
class Distributed(Site):
    """Separate processes over RabbitMQ and PostgreSQL.

    Args:
        settings: what its processes share.
        line: between them and the provider.
    """

    settings: dict[str, str]
    rabbitmq: RabbitMQ
    postgres: Postgres
    line: TcpProxy


def start_together(*servers: Server) -> None:
    """Start servers at the same time."""
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda server: server.start(), servers))


@contextmanager
def embedded(folder: Path) -> Iterator[Site]:
    """``parsegate up`` with SQLite and in-process queues."""
    with ExitStack() as stack:
        supervisor = stack.enter_context(Supervisor(folder))
        simulator_url = supervisor.start("simulator", "--port", "0", *SIMULATOR).ready_url()
        port, data = free_port(), folder / "data"
        settings = SETTINGS | {
            "PARSEGATE_DATA_DIR": str(data),
            "PARSEGATE_SECRET_KEY": SECRET_KEY,
            "PARSEGATE_PUBLIC_URL": f"http://127.0.0.1:{port}",
            "LLAMA_CLOUD_API_KEY": "llx-test",
            "LLAMA_CLOUD_BASE_URL": simulator_url,
        }
        url = supervisor.start("up", "--port", str(port), environment=settings).ready_url()
        http = stack.enter_context(client_of(url, (data / "admin-token").read_text().strip()))
        simulator = stack.enter_context(httpx.Client(base_url=simulator_url))
        yield Site(folder=folder, http=http, simulator=simulator, supervisor=supervisor)


@contextmanager
def distributed(folder: Path) -> Iterator[Distributed]:
    """Gateway, two workers and clock over one RabbitMQ and PostgreSQL."""
    rabbitmq, postgres = RabbitMQ(folder / "rabbitmq"), Postgres(folder / "postgres")
    with ExitStack() as stack:
        stack.callback(postgres.stop)
        stack.callback(rabbitmq.stop)
        start_together(rabbitmq, postgres)
        yield stack.enter_context(processes_over(folder, rabbitmq, postgres, rabbitmq.url))


@contextmanager
def processes_over(folder: Path, rabbitmq: RabbitMQ, postgres: Postgres, amqp_url: str) -> Iterator[Distributed]:
    """The processes of a distributed installation."""
    port = free_port()
    with ExitStack() as stack:
        line = stack.enter_context(proxy_to(port))
        supervisor = stack.enter_context(Supervisor(folder))
        started = start_processes(
            supervisor.start,
            amqp_url,
            postgres.url,
            folder,
            workers=[("worker", "--threads", "4")] * 2,
            simulator=("simulator", "--port", str(port), *SIMULATOR),
            **SETTINGS,
            LLAMA_CLOUD_BASE_URL=line.url,
        )
        yield Distributed(
            folder=folder,
            http=stack.enter_context(client_of(started.settings["PARSEGATE_PUBLIC_URL"], started.token)),
            simulator=stack.enter_context(httpx.Client(base_url=started.simulator_url)),
            supervisor=supervisor,
            amqp_url=amqp_url,
            settings=started.settings,
            rabbitmq=rabbitmq,
            postgres=postgres,
            line=line,
        )


def client_of(url: str, token: str) -> httpx.Client:
    """An admin's client."""
    return httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token}"}, timeout=30)
