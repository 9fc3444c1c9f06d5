"""An in-memory bucket on loopback, for the behaviour of Amazon S3 that SeaweedFS does not share.

- A suffix range of an empty object gets 200 without `Content-Range` (apache/arrow-rs-object-store, issue 846).
- Reading an archived object gets 403 `InvalidObjectState`. It can still be listed, replaced and deleted.
- With Object Lock, an upload needs `Content-MD5` or another checksum (the reference of PutObject).
"""

import hashlib
import os
import threading
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, unquote, urlsplit

BUCKET = "documents"


class AmazonS3(ThreadingHTTPServer):
    """Serves any bucket name from one set of objects.

    Attributes:
        archived: the keys of the objects in Glacier.
        empty_range_status: Amazon answers 200, MinIO 206, and Ceph 416.
        checksums: the names of each upload's checksum headers.
        errors: for a method and a key, the status and code of its next answers.
    """

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.objects: dict[str, bytes] = {}
        self.archived: set[str] = set()
        self.has_object_lock = False
        self.empty_range_status = 200
        self.checksums: list[list[str]] = []
        self.errors: dict[tuple[str, str], list[tuple[int, str]]] = {}
        self.url = f"s3://{BUCKET}"
        endpoint = f"http://127.0.0.1:{self.server_port}"
        self.environment = {
            "AWS_ENDPOINT_URL": endpoint,
            "AWS_ENDPOINT_URL_S3": endpoint,
            "AWS_ACCESS_KEY_ID": "key",
            "AWS_SECRET_ACCESS_KEY": "not-a-secret",
            "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        }


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: AmazonS3

    @property
    def key(self) -> str:
        return unquote(urlsplit(self.path).path)[1:].partition("/")[2]

    def do_GET(self) -> None:
        if errors := self.server.errors.get(("GET", self.key)):
            self._fail(*errors.pop(0))
        elif not self.key:
            self._list()
        elif self.key not in self.server.objects:
            self._fail(404, "NoSuchKey")
        elif self.key in self.server.archived:
            self._fail(403, "InvalidObjectState")
        elif "Range" in self.headers:
            self._send_range(self.server.objects[self.key])
        else:
            self._send(200, self.server.objects[self.key])

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        names = [name.lower() for name in self.headers]
        checksums = [name for name in names if name.startswith(("content-md5", "x-amz-checksum-"))]
        self.server.checksums.append(checksums)
        digest = b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        if errors := self.server.errors.get(("PUT", self.key)):
            self._fail(*errors.pop(0))
        elif self.server.has_object_lock and not checksums:
            self._fail(400, "InvalidRequest")
        elif self.headers.get("Content-MD5", digest) != digest:
            self._fail(400, "BadDigest")
        else:
            self.server.objects[self.key] = body
            self.server.archived.discard(self.key)
            self._send(200)

    def do_DELETE(self) -> None:
        self.server.objects.pop(self.key, None)
        self._send(204)

    def _list(self) -> None:
        [prefix] = parse_qs(urlsplit(self.path).query)["prefix"]
        entries = "".join(
            f"<Contents><Key>{key}</Key><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
            for key in sorted(self.server.objects)
            if key.startswith(prefix)
        )
        self._send(200, f"<ListBucketResult>{entries}</ListBucketResult>".encode())

    def _send_range(self, content: bytes) -> None:
        size = len(content)
        first, _, last = self.headers["Range"].removeprefix("bytes=").partition("-")
        start = int(first) if first else max(size - int(last), 0)
        status = 206
        if start >= size:
            status = 416 if first else self.server.empty_range_status
        if status == 416:
            self._fail(416, "InvalidRange")
        elif status == 200:
            self._send(200)
        else:
            self._send(206, content[start:], f"bytes {start}-{size - 1}/{size}")

    def _fail(self, status: int, code: str) -> None:
        self._send(status, f"<Error><Code>{code}</Code><Message>{code}</Message></Error>".encode())

    def _send(self, status: int, body: bytes = b"", content_range: str | None = None) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Connection", "close")
        if content_range is not None:
            self.send_header("Content-Range", content_range)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments: object) -> None:
        pass


@contextmanager
def running_amazon_s3() -> Iterator[AmazonS3]:
    with AmazonS3() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
