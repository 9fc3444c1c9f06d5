"""How long signed webhooks wait, and how much memory the server takes, while a large result is read.

`parsegate up` parses a CSV file of the largest size locally, and each route then serves its result. The memory is the
kernel's high-water mark (`VmHWM`) of the server's process, and beside it that of its largest child for a response.
"""

import json
import tempfile
import time
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final
from uuid import uuid4

import httpx

from bench.kit import Table, is_full
from bench.memory import MB, status_mb
from gateway.http import result_child
from gateway.http.result_bodies import LARGE_BYTES
from parsegate_local.file_types.file_kind import MAX_TEXT_BYTES
from tests.support.gateway_harness import sign
from tests.support.system.installation import SECRET_KEY
from tests.support.system.processes import Program

MAX_WEBHOOK_S: Final = 1.0
MAX_SERVER_MB: Final = 800
WEBHOOK_INTERVAL_S: Final = 0.05
AT_ONCE: Final = 5
READS: Final[Mapping[str, str]] = {
    "Markdown": "/v1/documents/{}/result",
    "`json`": "/v1/documents/{}/result?format=json",
    "`items`": "/v1/documents/{}/result?format=items",
    "SDK, Markdown and items": "/api/v2/parse/{}?expand=markdown,items",
    "LlamaIndex's reader, `json`": "/api/parsing/job/{}/result/json",
    "dashboard": "/dashboard/jobs/{}",
}

Request = Callable[[], int]
"""Makes a request, and returns the size of its response."""


@dataclass(frozen=True)
class Server:
    http: httpx.Client
    pid: int

    def read(self, method: str, path: str, content: bytes | None = None, headers: Mapping[str, str] = {}) -> int:
        with self.http.stream(method, path, content=content, headers=headers) as response:
            return sum(map(len, response.raise_for_status().iter_bytes()))

    def webhook_s(self) -> float:
        job_id = str(uuid4())
        body = json.dumps({"event_id": job_id, "event_type": "parse.success", "data": {"job_id": "pjb-1"}}).encode()
        headers = {"LC-Signature": sign(job_id, body, SECRET_KEY)}
        began = time.monotonic()
        self.http.post(f"/webhooks/llamaparse/{job_id}", content=body, headers=headers).raise_for_status()
        return time.monotonic() - began

    def children_mb(self) -> Iterator[float]:
        for children in Path(f"/proc/{self.pid}/task").glob("*/children"):
            with suppress(OSError, AssertionError):  # It has just ended.
                for pid in children.read_text().split():
                    if result_child.__name__ in Path(f"/proc/{pid}/cmdline").read_text():
                        yield status_mb(int(pid), "VmHWM")


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Measure every case once, in one server. Each figure is the worst of many samples."""
    size = MAX_TEXT_BYTES if is_full(seconds) else 2 * LARGE_BYTES
    found = {}
    with tempfile.TemporaryDirectory(dir=folder) as data:
        settings = {"PARSEGATE_DATA_DIR": data, "PARSEGATE_MODE": "mock", "PARSEGATE_SECRET_KEY": SECRET_KEY}
        with (
            Program("up", "--port", "0", folder=folder, environment=settings) as up,
            httpx.Client(base_url=up.ready_url(), timeout=900) as http,
        ):
            token = Path(data, "admin-token").read_text().strip()
            http.post("/dashboard/login", data={"token": token}, headers={"Origin": str(http.base_url).rstrip("/")})
            http.headers["Authorization"] = f"Bearer {token}"
            server = Server(http, up.process.pid)
            for name, requests in _cases(server, size):
                found[name] = _measure(server, requests)
                say(f"{name}: " + ", ".join(f"{key} {value:,.2f}" for key, value in found[name].items()))
    return _table(found)


def _cases(server: Server, size: int) -> Iterator[tuple[str, Sequence[Request]]]:
    def process(number: int) -> Request:
        return partial(server.read, "PUT", "/process", _csv(size, number), {"X-Filename": "orders.csv"})

    yield "`/process`, with parsing", [process(0)]
    job_id = server.http.get("/v1/documents").json()["items"][0]["job_id"]
    reads = {name: partial(server.read, "GET", path.format(job_id)) for name, path in READS.items()}
    yield from ((name, [read]) for name, read in reads.items())
    document = {"type": "document_url", "document_url": f"data:text/csv;base64,{b64encode(_csv(size, 0)).decode()}"}
    body = json.dumps({"model": "local", "document": document}).encode()
    yield "`/v1/ocr`", [partial(server.read, "POST", "/v1/ocr", body, {"Content-Type": "application/json"})]
    yield "Markdown, five at once", [reads["Markdown"]] * AT_ONCE
    yield "`items`, five at once", [reads["`items`"]] * AT_ONCE
    yield "`/process`, five new files at once", [process(number + 1) for number in range(AT_ONCE)]


def _csv(size: int, number: int) -> bytes:
    content = bytearray(f"order,date,customer,city,article,quantity,price,note {number}\n".encode())
    while len(content) < size:
        row = len(content)
        content += b"%d,2026-03-%02d,Customer %d,Hamburg,A-%d,%d,%d.50,paid\n" % (
            (row, row % 28 + 1, row % 9973, row % 733, row % 97, row % 499)
        )
    return bytes(content[: content.rindex(b"\n", 0, size) + 1])


def _measure(server: Server, requests: Sequence[Request]) -> dict[str, float]:
    Path(f"/proc/{server.pid}/clear_refs").write_text("5")  # resets the high-water mark
    began = time.monotonic()
    slowest_s = 0.0
    child_mb = 0.0
    with ThreadPoolExecutor(len(requests)) as threads:
        running = [threads.submit(request) for request in requests]
        while True:
            slowest_s = max(slowest_s, server.webhook_s())
            child_mb = max([child_mb, *server.children_mb()])
            if not wait(running, WEBHOOK_INTERVAL_S).not_done:
                break
    return {
        "response_mb": max(request.result() for request in running) / MB,
        "took_s": time.monotonic() - began,
        "webhook_s": slowest_s,
        "server_mb": status_mb(server.pid, "VmHWM"),
        "child_mb": child_mb,
    }


def _table(found: Mapping[str, Mapping[str, float]]) -> Table:
    formats = {"response_mb": ",.0f", "took_s": ".1f", "webhook_s": ".2f", "server_mb": ",.0f", "child_mb": ",.0f"}
    rows = [(name, *(format(figures[key], spec) for key, spec in formats.items())) for name, figures in found.items()]
    slowest_s = max(figures["webhook_s"] for figures in found.values())
    server_mb = max(figures["server_mb"] for figures in found.values())
    return Table(
        name="large-results",
        columns=("request", "response, MB", "seconds", "slowest webhook, s", "server, MB", "child, MB"),
        rows=rows,
        data=found,
        targets=[
            (f"every webhook is answered within {MAX_WEBHOOK_S:.0f} s", slowest_s <= MAX_WEBHOOK_S),
            (f"the server stays under {MAX_SERVER_MB} MB", server_mb < MAX_SERVER_MB),
        ],
    )
