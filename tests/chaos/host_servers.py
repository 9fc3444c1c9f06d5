"""RabbitMQ and PostgreSQL, each on a test host of its own."""

import os
from pathlib import Path
from typing import Any, Final

import httpx
import psycopg

from tests.chaos.network import SUBNET, Network
from tests.support.system.servers import START_DEADLINE_S, Postgres, RabbitMQ, postgres_binary, require_binary
from tests.support.waiting import until

POSTGRES_PORT: Final = 5432
"""The same on every host, so that a failover changes only the address."""


class Broker(RabbitMQ):
    """A node that the other hosts can reach."""

    def __init__(self, folder: Path, network: Network) -> None:
        self.network = network
        self.host = network.add("rabbitmq")
        super().__init__(folder / self.host)

    @property
    def url(self) -> str:
        return super().url.replace("127.0.0.1", self.host)

    def start(self) -> Broker:
        with self.network.on(self.host):
            return super().start()

    def count(self, queue: str, kind: str) -> int:
        """A queue's `messages` or `messages_unacknowledged`, as they were up to five seconds ago."""
        with self.network.on(self.host):
            answer = httpx.get(f"{self.management_url}/api/queues/{self.vhost}/{queue}", timeout=30)
        return int(answer.raise_for_status().json()[kind])

    def _prepare(self) -> None:
        super()._prepare()
        listener = f"listeners.tcp.hosts = {self.network.addresses[self.host]}:{self.port}\n"
        (self.folder / "conf.d" / "95-hosts.conf").write_text(listener)


class Database(Postgres):
    """A server that the other hosts can reach."""

    def __init__(self, folder: Path, network: Network) -> None:
        self.network = network
        self.host = network.add("postgres")
        super().__init__(folder / self.host)
        self.listen_addresses += f",{network.addresses[self.host]}"

    @property
    def url(self) -> str:
        return super().url.replace("127.0.0.1", self.host)

    def start(self) -> Database:
        with self.network.on(self.host):
            return super().start()

    def execute(self, statement: str, *parameters: object) -> list[Any]:
        """Run a statement, and return the first column of its rows."""
        with psycopg.connect(self.url, autocommit=True) as connection:
            cursor = connection.execute(statement, parameters)
            return [row[0] for row in cursor] if cursor.description else []

    def configure(self, setting: str, value: str) -> None:
        """Change a setting of the running server, also for its open connections."""
        self.execute(f"ALTER SYSTEM SET {setting} = '{value}'")
        self.execute("SELECT pg_reload_conf()")
        until(lambda: self.execute(f"SHOW {setting}") == [value], what=f"{setting} is {value}")

    def connections_from(self, host: str) -> int:
        """How many connections of a host the server holds."""
        query = "SELECT pid FROM pg_stat_activity WHERE client_addr = %s"
        return len(self.execute(query, self.network.addresses[host]))

    def _prepare(self) -> None:
        super()._prepare()
        self.port = POSTGRES_PORT
        with (self.data / "pg_hba.conf").open("a") as rules:
            rules.write(f"host all,replication all {SUBNET}.0/24 md5\n")


class Standby(Database):
    """A synchronous standby. It has every confirmed commit, so a failover to it needs no `parsegate db restored`."""

    def __init__(self, folder: Path, primary: Database) -> None:
        super().__init__(folder, primary.network)
        self.primary = primary
        self.password = primary.password

    def start(self) -> Standby:
        super().start()
        self.primary.configure("synchronous_standby_names", "*")
        query = "SELECT sync_state FROM pg_stat_replication"
        until(lambda: self.primary.execute(query) == ["sync"], what="the standby is synchronous")
        return self

    def promote(self) -> None:
        """Make it a primary. PostgreSQL refuses this unless it is a standby."""
        assert self.execute("SELECT pg_promote()") == [True], "the standby was not promoted"

    def _prepare(self) -> None:
        if self.account:
            os.chown(self.folder, self.account.pw_uid, self.account.pw_gid)
        program = require_binary(postgres_binary("pg_basebackup"), self.package)
        options = ["--write-recovery-conf", "--checkpoint=fast", "--no-sync"]
        command = [program, *options, f"--dbname={self.primary.url}", f"--pgdata={self.data}"]
        if self._spawn(command, {}, self.account).wait(START_DEADLINE_S) != 0:
            raise self._failed("pg_basebackup failed")
        super()._prepare()
