"""A private PgBouncer on loopback, in front of a PostgreSQL server."""

import os
import shutil
import socket
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.parse import unquote, urlsplit

from tests.support.system.servers import Server, free_port, require_binary, unprivileged_account


def _binary() -> str | None:
    return shutil.which("pgbouncer") or shutil.which("pgbouncer", path="/usr/sbin")


class PgBouncer(Server):
    """Serves every database of the server in `database_url`. It has stock settings, except for `settings`."""

    name = "PgBouncer"
    package = "pgbouncer"

    def __init__(self, folder: Path, database_url: str, **settings: object) -> None:
        super().__init__(folder)
        self._target, self._settings = urlsplit(database_url), settings

    @classmethod
    def installed(cls) -> bool:
        return _binary() is not None

    @property
    def url(self) -> str:
        login = self._target.netloc.rpartition("@")[0]
        return self._target._replace(netloc=f"{login}@127.0.0.1:{self.port}").geturl()

    def _prepare(self) -> None:
        self.port, target = free_port(), self._target
        (self.folder / "users.txt").write_text(f'"{unquote(target.username)}" "{unquote(target.password or "")}"\n')
        settings = {
            "listen_addr": "127.0.0.1",
            "listen_port": self.port,
            "unix_socket_dir": "",
            "auth_file": "users.txt",
            **self._settings,
        }
        lines = ["[databases]", f"* = host={target.hostname} port={target.port or 5432}", "[pgbouncer]"]
        lines += [f"{name} = {value}" for name, value in settings.items()]
        (self.folder / "pgbouncer.ini").write_text("\n".join(lines) + "\n")

    def _start_process(self):
        account = unprivileged_account() if os.geteuid() == 0 else None  # It refuses to run as root.
        for path in (self.folder, *self.folder.iterdir()) if account else ():
            os.chown(path, account.pw_uid, account.pw_gid)
        return self._spawn([require_binary(_binary(), self.package), "pgbouncer.ini"], {}, account)

    def _ready(self) -> bool:
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.port), timeout=2):
            return True
        return False


@contextmanager
def pgbouncer(database_url: str, **settings: object) -> Iterator[PgBouncer]:
    """Run a PgBouncer, whose `url` leads to the same database: `pgbouncer(url, pool_mode="transaction")`."""
    with tempfile.TemporaryDirectory() as folder:
        server = PgBouncer(Path(folder), database_url, **settings)
        try:
            yield server.start()
        finally:
            server.stop()
