"""A private nginx on loopback, with the configuration in `deploy/nginx/`."""

import shutil
import socket
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.system.servers import ROOT, Server, free_port, require_binary

PREFIX = "/parsegate"
MAIN = """
daemon off;
master_process off;
pid nginx.pid;
error_log stderr;
events {}
http {
    access_log access.log;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    include parsegate.conf;
}
"""


def _binary() -> str | None:
    return shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")


class Nginx(Server):
    """Forwards `url` to a gateway on `gateway_port`, which may start later."""

    name = "nginx"
    package = "nginx"

    def __init__(self, folder: Path, gateway_port: int, certificate: Path | None, edits: Mapping[str, str]) -> None:
        super().__init__(folder)
        self.gateway_port, self._certificate, self._edits = gateway_port, certificate, edits

    @classmethod
    def installed(cls) -> bool:
        return _binary() is not None

    @property
    def url(self) -> str:
        """The value for PARSEGATE_PUBLIC_URL."""
        return f"{'https' if self._certificate else 'http'}://127.0.0.1:{self.port}{PREFIX}"

    @property
    def access_log(self) -> str:
        return (self.folder / "access.log").read_text()

    def _prepare(self) -> None:
        self.port, certificate = free_port(), self._certificate
        edits = {
            "127.0.0.1:8080": f"127.0.0.1:{self.gateway_port}",
            "listen 443 ssl": f"listen 127.0.0.1:{self.port}{' ssl' if certificate else ''}",
            "ssl_certificate /etc/ssl/certs/example.org.pem;": f"ssl_certificate {certificate};" * bool(certificate),
            "ssl_certificate_key /etc/ssl/private/example.org.key;": (
                f"ssl_certificate_key {certificate};" * bool(certificate)
            ),
            **self._edits,
        }
        text = (ROOT / "deploy/nginx/parsegate.conf").read_text()
        for old, new in edits.items():
            assert old in text, old
            text = text.replace(old, new)
        (self.folder / "parsegate.conf").write_text(text)
        (self.folder / "nginx.conf").write_text(MAIN)

    def _start_process(self):
        return self._spawn(
            [require_binary(_binary(), self.package), "-p", str(self.folder), "-c", "nginx.conf", "-e", "stderr"], {}
        )

    def _ready(self) -> bool:
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.port), timeout=2):
            return True
        return False


@contextmanager
def nginx(
    gateway_port: int, *, certificate: Path | None = None, edits: Mapping[str, str] | None = None
) -> Iterator[Nginx]:
    """Run nginx, with TLS if there is a `certificate`. `edits` replaces text in the shipped configuration."""
    with tempfile.TemporaryDirectory() as folder:
        server = Nginx(Path(folder), gateway_port, certificate, edits or {})
        try:
            yield server.start()
        finally:
            server.stop()
