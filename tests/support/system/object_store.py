"""A real S3 server (SeaweedFS) on loopback, behind a proxy that counts requests and can fail.

The fixture `s3` gives a test a prefix of its own, and a key that may use nothing outside `ROOT`. Pass `s3.environment`
to the programs that the test starts; the test's own process has it already.
"""

import asyncio
import json
import os
import re
import secrets
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from tests.support.system import conda
from tests.support.system.servers import Server, free_port
from tests.support.system.tcp_proxy import TcpProxy

BUCKET, ROOT = "documents", "parsegate"
ADMIN_KEY, LIMITED_KEY, SECRET = "admin", "limited", "not-a-secret"
_REQUEST_LINE = re.compile(rb"(GET|PUT|POST|HEAD|DELETE) (/\S*) HTTP/1\.1\r\n")


class SeaweedFS(Server):
    """One SeaweedFS process with its S3 API and the bucket `BUCKET`."""

    name = "SeaweedFS"
    package = "seaweedfs"
    _ports: Sequence[str] = ()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def client(self) -> Any:
        """A botocore client with every permission, which bypasses the proxy."""
        # Imported here, because it would slow down the start of every test run.
        import botocore.config  # noqa: PLC0415
        import botocore.session  # noqa: PLC0415

        config = botocore.config.Config(proxies={}, retries={"total_max_attempts": 1})
        keys = {"aws_access_key_id": ADMIN_KEY, "aws_secret_access_key": SECRET}
        session = botocore.session.get_session()
        session.set_config_variable("defaults_mode", "legacy")  # "auto" would ask the instance metadata service
        return session.create_client("s3", "us-east-1", endpoint_url=self.url, config=config, **keys)

    def stop(self) -> None:
        super().stop()
        # SeaweedFS also listens on a Unix socket for each port, always in /tmp.
        for option in self._ports:
            for socket in Path("/tmp").glob(f"seaweedfs-*-{option.partition('=')[2]}.sock"):
                socket.unlink(missing_ok=True)

    def _prepare(self) -> None:
        self.port = free_port()
        limited = [f"{action}:{BUCKET}/{ROOT}/*" for action in ("Read", "Write", "List")]
        identities = [
            {"name": key, "credentials": [{"accessKey": key, "secretKey": SECRET}], "actions": actions}
            for key, actions in {ADMIN_KEY: ["Admin", "Read", "Write", "List"], LIMITED_KEY: limited}.items()
        ]
        (self.folder / "s3.json").write_text(json.dumps({"identities": identities}))
        ports = ["master.port", "volume.port", "filer.port"]
        ports += [f"{part}.port.grpc" for part in ("master", "volume", "filer", "s3")]
        self._ports = [f"-s3.port={self.port}", *(f"-{name}={free_port()}" for name in ports)]

    def _start_process(self) -> subprocess.Popen[bytes]:
        private = ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-s3.port.iceberg=0"]
        small = ["-master.volumeSizeLimitMB=256", "-volume.max=64", "-volume.minFreeSpace=0", "-master.raftHashicorp"]
        weed = str(conda.install(self.package) / "weed")
        command = [weed, "server", "-dir=.", "-s3", "-s3.config=s3.json", *private, *small, *self._ports]
        self._probe = self.client()
        return self._spawn(
            command,
            {"HOME": str(self.folder), "AWS_EC2_METADATA_DISABLED": "true"},
        )

    def _ready(self) -> bool:
        with suppress(Exception):
            self._probe.create_bucket(Bucket=BUCKET)
        with suppress(Exception):
            for _ in range(2):  # The second write waits about 15 s for the bucket's volumes.
                self._probe.put_object(Bucket=BUCKET, Key="ready", Body=b"ready")
            self._probe.close()
            return True
        return False


class S3Proxy(TcpProxy):
    """`cut` refuses connections, `hang` accepts them and never answers, and `resume` ends either.

    Attributes:
        requests: the method and target of each request so far.
        bytes_per_s: if set, limits each connection in both directions.
        break_after: if set, a connection is reset once it has carried this many response bytes.
        ignored_method: if set, requests with this method are never answered.
        ignored_path: limits `ignored_method` to the targets that contain it.
    """

    def __init__(self, port: int) -> None:
        super().__init__(port)
        self.requests: list[str] = []
        self.bytes_per_s: float | None = None
        self.break_after: int | None = None
        self.ignored_method: str | None = None
        self.ignored_path = ""
        self._is_hanging = False

    def hang(self) -> None:
        """Discard all traffic from now on."""
        self._is_hanging = True

    def resume(self) -> None:
        self.cut()
        self._is_hanging = False
        super().resume()

    async def pump_requests(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        is_ignored = False
        with suppress(OSError):
            while data := await reader.read(65536):
                if line := _REQUEST_LINE.match(data):
                    self.requests.append(b" ".join(line.groups()).decode())
                    is_ignored = line[1].decode() == self.ignored_method and self.ignored_path in line[2].decode()
                if not is_ignored:
                    await self._send(data, writer)
        writer.transport.abort()

    async def pump_responses(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        sent = 0
        with suppress(OSError):
            while data := await reader.read(65536):
                sent += len(data)
                if self.break_after is not None and sent > self.break_after:
                    break
                await self._send(data, writer)
            else:
                return writer.close()
        return writer.transport.abort()

    async def _send(self, data: bytes, writer: asyncio.StreamWriter) -> None:
        if self.bytes_per_s:
            await asyncio.sleep(len(data) / self.bytes_per_s)
        if not self._is_hanging:
            writer.write(data)
            await writer.drain()


class S3:
    """An empty prefix in the bucket.

    Attributes:
        url: the prefix as an ``s3://`` URL.
        environment: the variables that make Parsegate store its files there, through `proxy`.
        admin: a botocore client with every permission.
    """

    def __init__(self, admin: Any, proxy: S3Proxy) -> None:
        self.admin, self.proxy, self.prefix = admin, proxy, f"{ROOT}/{secrets.token_hex(4)}"
        self.url = f"s3://{BUCKET}/{self.prefix}"
        self.environment = {
            "PARSEGATE_RESULTS_URL": self.url,
            "AWS_ENDPOINT_URL": proxy.url,
            "AWS_ENDPOINT_URL_S3": proxy.url,
            "AWS_ACCESS_KEY_ID": LIMITED_KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        }

    def files(self) -> list[str]:
        """The paths of the objects below the prefix, without the store's marks."""
        pages = self.admin.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=f"{self.prefix}/")
        keys = [item["Key"] for page in pages for item in page.get("Contents", [])]
        return sorted(key.removeprefix(f"{self.prefix}/") for key in keys if not key.endswith(".mark"))

    def unfinished_uploads(self) -> list[str]:
        """The keys of the multipart uploads below the prefix."""
        found = self.admin.list_multipart_uploads(Bucket=BUCKET, Prefix=f"{self.prefix}/")
        return [upload["Key"] for upload in found.get("Uploads", [])]

    def read(self, path: str) -> bytes:
        return self.admin.get_object(Bucket=BUCKET, Key=f"{self.prefix}/{path}")["Body"].read()

    def write(self, path: str, content: bytes) -> None:
        self.admin.put_object(Bucket=BUCKET, Key=f"{self.prefix}/{path}", Body=content)


@contextmanager
def running_seaweedfs(folder: Path) -> Iterator[SeaweedFS]:
    server = SeaweedFS(folder)
    try:
        yield server.start()
    finally:
        server.stop()


@contextmanager
def fresh_prefix(server: SeaweedFS) -> Iterator[S3]:
    proxy = S3Proxy(server.port)
    try:
        proxy.resume()
        with closing(server.client()) as admin:
            yield S3(admin, proxy)
    finally:
        proxy.stop()


@pytest.fixture(scope="session")
def seaweedfs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SeaweedFS]:
    with running_seaweedfs(tmp_path_factory.mktemp("seaweedfs")) as server:
        yield server


@pytest.fixture
def s3(seaweedfs: SeaweedFS, monkeypatch: pytest.MonkeyPatch) -> Iterator[S3]:
    """A prefix and a proxy of the test's own."""
    with fresh_prefix(seaweedfs) as prefix:
        for name, value in prefix.environment.items():
            if name.startswith("AWS_"):
                monkeypatch.setenv(name, value)
        yield prefix
