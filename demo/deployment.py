"""Starts the demo's servers and processes. Each process connects as its own user from definitions.json."""

import json
import os
import secrets
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from domain.settings import SIMULATOR_KEY
from tests.support.plan import DEFAULT_PLAN
from tests.support.system.private_run import begin_run, end_run, start_together
from tests.support.system.processes import Program, ProgramFailed
from tests.support.system.servers import ROOT, Postgres, RabbitMQ, free_port, tail

LOOPBACK: Final = "127.0.0.1"
DAILY_BUDGET_USD: Final = "10"


class Deployment:
    """RabbitMQ, PostgreSQL, Parsegate's three processes, the simulator and the example upload service.

    Attributes:
        settings: what Parsegate's processes share. None of the user's settings apply, so nothing can be billed.
        passwords: by RabbitMQ user.
        token: an admin's.
    """

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.logs, self.uploads = folder / "logs", folder / "uploads"
        self.rabbitmq, self.postgres = RabbitMQ(folder / "rabbitmq"), Postgres(folder / "postgresql")
        self.passwords: dict[str, str] = {}
        self.settings: dict[str, str] = {}
        self.gateway_url = self.simulator_url = self.upload_service_url = self.token = ""
        self._programs: dict[str, Program] = {}

    @property
    def management_url(self) -> str:
        """The address of RabbitMQ's management UI."""
        return f"http://{LOOPBACK}:{self.rabbitmq.management_port}"

    def amqp_url(self, user: str) -> str:
        """Return the URL with which one of RabbitMQ's users connects."""
        return f"amqp://{user}:{self.passwords[user]}@{LOOPBACK}:{self.rabbitmq.port}/{self.rabbitmq.vhost}"

    def start(self) -> None:
        """Start everything, and return when it is ready.

        Raises:
            StartFailed, ProgramFailed: a server or a process did not start.
        """
        self.logs.mkdir()
        self.uploads.mkdir()
        self._set_passwords()
        simulator = self._start("simulator", "simulator", "--port", "0")
        start_together([self.rabbitmq, self.postgres])
        self.simulator_url = simulator.ready_url()
        self._start_parsegate()

    def check_running(self) -> None:
        """Raise `ProgramFailed` if a server or a process has exited."""
        for server in (self.rabbitmq, self.postgres):
            if server.main is not None and server.main.poll() is not None:
                raise ProgramFailed(f"{server.name} exited. Its log ends with:\n{tail(server.output)}")
        for name, program in self._programs.items():
            if program.process.poll() is not None:
                raise ProgramFailed(f"The {name} exited. Its log ends with:\n{tail(program.log)}")

    def _set_passwords(self) -> None:
        """Give the shipped users passwords in a second definitions file, as docs/deploy.md describes."""
        shipped = json.loads((ROOT / "definitions.json").read_text())["users"]
        self.passwords = {user["name"]: secrets.token_hex(12) for user in shipped}
        users = [
            {"name": user["name"], "tags": user["tags"], "password": self.passwords[user["name"]]} for user in shipped
        ]
        self.rabbitmq.definitions.mkdir(parents=True)
        (self.rabbitmq.definitions / "20-passwords.json").write_text(json.dumps({"users": users}))

    def _start_parsegate(self) -> None:
        port = free_port()
        self.gateway_url = f"http://{LOOPBACK}:{port}"
        self.settings = {
            "PARSEGATE_AMQP_URL": self.amqp_url("worker"),
            "PARSEGATE_DATABASE_URL": self.postgres.url,
            "PARSEGATE_DATA_DIR": str(self.folder / "data"),
            "PARSEGATE_SECRET_KEY": secrets.token_hex(32),
            "PARSEGATE_SOURCE_ROOTS": str(self.uploads),
            "PARSEGATE_PUBLIC_URL": self.gateway_url,
            "PARSEGATE_DAILY_BUDGET_USD": DAILY_BUDGET_USD,
            "LLAMA_CLOUD_API_KEY": SIMULATOR_KEY,
            "LLAMA_CLOUD_BASE_URL": self.simulator_url,
        }
        self._run("db", "migrate")
        gateway = self._start("gateway", "gateway", "--port", str(port), PARSEGATE_AMQP_URL=self.amqp_url("gateway"))
        worker = self._start("worker", "worker")
        scheduler = self._start("scheduler", "clock", PARSEGATE_AMQP_URL=self.amqp_url("clock"))
        upload_service = self._start(
            "upload service",
            str(ROOT / "examples" / "upload_service.py"),
            executable=sys.executable,
            AMQP_URL=self.amqp_url("uploads"),
            UPLOADS=str(self.uploads),
            PORT="0",
        )
        self.token = self._run("token", "create", "--name", "demo", "--scope", "admin").strip()
        gateway.ready_url()
        worker.wait_for("worker ready")
        scheduler.wait_for("ready")
        self.upload_service_url = upload_service.ready_url()

    def _start(self, name: str, *arguments: str, executable: str | None = None, **more: str) -> Program:
        """Start a process that must keep running."""
        environment = self._environment() | more
        self._programs[name] = Program(*arguments, folder=self.logs, environment=environment, executable=executable)
        return self._programs[name]

    def _run(self, *arguments: str) -> str:
        """Run a command of Parsegate to its end, and return its output."""
        program = Program(*arguments, folder=self.logs, environment=self._environment())
        if program.wait() != 0:
            raise ProgramFailed(f"parsegate {' '.join(arguments)} failed:\n{program.output}")
        return program.output

    def _environment(self) -> dict[str, str]:
        isolation = {"TMPDIR": str(self.folder), "NO_PROXY": LOOPBACK, "no_proxy": LOOPBACK}
        return DEFAULT_PLAN | isolation | self.settings


@contextmanager
def running_deployment() -> Iterator[Deployment]:
    """Yield a running deployment. Afterwards, kill every process and delete all data, also after a signal."""
    os.umask(0o077)  # The files contain passwords.
    deployment = Deployment(begin_run("parsegate-demo-"))
    try:
        deployment.start()
        yield deployment
    finally:
        end_run([deployment.rabbitmq, deployment.postgres])
        shutil.rmtree(deployment.folder, ignore_errors=True)
