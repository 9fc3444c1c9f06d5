"""What OCR requests cost the gateway: hundreds that wait for their jobs at once, and one with a large inline file.

The simulator is paused while the requests wait. Threads, CPU and memory are those of the process that serves HTTP.
"""

from __future__ import annotations

import json
import re
import time
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Final
from urllib.parse import urlsplit
from uuid import uuid4

import httpx

from bench.kit import TICKS, Table, is_full
from bench.path import PROVIDER_LIMITS, starter
from tests.support.gateway_harness import EVENT, RawConnection, sign
from tests.support.samples.local_parsing import pdf_of
from tests.support.system.installation import SECRET_KEY, run_to_end, start_processes
from tests.support.system.processes import Program
from tests.support.system.servers import Postgres, RabbitMQ, free_port
from tests.support.system.sql_proxy import SqlProxy, sql_proxy
from tests.support.waiting import until

WAITING: Final = 200
INLINE_MB: Final = 300
QUICK_WAITING: Final = 20
QUICK_INLINE_MB: Final = 60
WEBHOOKS: Final = 50
TIMEOUT_S: Final = 120.0
MAX_MORE_THREADS: Final = 10
MAX_MORE_MB: Final = 30
MAX_STOP_S: Final = 5.0

MORE_THREADS: Final = "more threads than when idle"
ANSWERED: Final = "requests that got their own pages"
REFUSED: Final = "requests answered with 503 at shutdown"
STOP: Final = "seconds from SIGTERM to the last answer"
MORE_MB: Final = "more peak memory for the inline file, MB"


@dataclass(frozen=True)
class Server:
    """`program` serves HTTP at `url`. With `database`, every process's statements are counted."""

    program: Program
    url: str
    token: str
    provider_url: str
    database: SqlProxy | None = None

    def status(self, name: str) -> int:
        text = Path(f"/proc/{self.program.process.pid}/status").read_text()
        return int(re.findall(rf"^{name}:\s*(\d+)", text, re.MULTILINE)[0])

    def cpu_s(self) -> float:
        fields = Path(f"/proc/{self.program.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / TICKS


def start_embedded(folder: Path, provider_url: str, stack: ExitStack) -> Server:
    start = starter(folder, stack)
    settings = {
        "LLAMA_CLOUD_BASE_URL": provider_url,
        "LLAMA_CLOUD_API_KEY": "llx-test",
        "PARSEGATE_DAILY_BUDGET_USD": "unlimited",
        "PARSEGATE_SECRET_KEY": SECRET_KEY,
    }
    port = free_port()
    settings["PARSEGATE_PUBLIC_URL"] = f"http://127.0.0.1:{port}"
    program = start("up", "--port", str(port), environment=settings)
    url = program.ready_url()
    token = run_to_end(start("token", "create", "--name", "bench", "--scope", "submit", environment=settings))
    return Server(program, url, token.strip(), provider_url)


def start_distributed(folder: Path, provider_url: str, stack: ExitStack) -> Server:
    broker = RabbitMQ(folder / "rabbitmq")
    postgres = Postgres(folder / "postgres")
    for server in (broker, postgres):
        stack.callback(server.stop)
        server.start()
    proxy = stack.enter_context(sql_proxy(postgres.url))
    programs: list[Program] = []
    start = starter(folder, stack, programs)
    started = start_processes(
        start, broker.url, proxy.database_url, folder, simulator=None, LLAMA_CLOUD_BASE_URL=provider_url
    )
    (gateway,) = (program for program in programs if program.name == "gateway")
    return Server(gateway, started.settings["PARSEGATE_PUBLIC_URL"], started.token, provider_url, proxy)


def send_requests(server: Server, count: int, stack: ExitStack) -> dict[str, RawConnection]:
    """Send different documents, and return each one's text and connection once the provider has them all."""
    provider = stack.enter_context(httpx.Client(base_url=server.provider_url, timeout=TIMEOUT_S))

    def provider_jobs() -> int:
        return sum(provider.get("/_sim/stats").json()["jobs"].values())

    provider.put("/_sim/pause").raise_for_status()
    expected = provider_jobs() + count
    address = urlsplit(server.url)
    connections = {}
    for _ in range(count):
        text = f"Letter {uuid4()}"
        body = json.dumps({"document": {"document_url": f"data:text/plain;base64,{b64encode(text.encode()).decode()}"}})
        connection = stack.enter_context(RawConnection((str(address.hostname), address.port or 0)))
        connection.socket.settimeout(TIMEOUT_S)
        head = (
            f"POST /v1/ocr HTTP/1.1\nHost: bench\nAuthorization: Bearer {server.token}\nContent-Type: application/json"
        )
        connection.send(f"{head}\nContent-Length: {len(body)}", body.encode())
        connections[text] = connection
    until(lambda: provider_jobs() == expected, TIMEOUT_S, what="the provider lacks jobs")
    return connections


def webhook_ms(server: Server) -> float:
    """The median time to accept a signed webhook."""
    body = json.dumps(EVENT).encode()
    times = []
    with httpx.Client(base_url=server.url) as http:
        for _ in range(WEBHOOKS):
            job_id = str(uuid4())
            headers = {"LC-Signature": sign(job_id, body, SECRET_KEY)}
            response = http.post(f"/webhooks/llamaparse/{job_id}", content=body, headers=headers).raise_for_status()
            times.append(response.elapsed.total_seconds() * 1000)
    return median(times)


def observe(server: Server, seconds: float, when: str) -> dict[str, float]:
    time.sleep(1)  # The last steps end.
    statements = [] if server.database is None else server.database.statements
    statements_before = len(statements)
    cpu_before_s = server.cpu_s()
    time.sleep(seconds)
    figures = {f"CPU %, {when}": 100 * (server.cpu_s() - cpu_before_s) / seconds}
    if server.database is not None:
        figures[f"statements per second, all processes, {when}"] = (len(statements) - statements_before) / seconds
    return figures | {f"webhook ms, {when}": webhook_ms(server)}


def inline_body(megabytes: int) -> Iterator[bytes]:
    """A request for a one-page PDF that comment lines have made this large."""
    pdf = pdf_of(("A large file.",))
    yield b'{"model": "local", "document": {"document_url": "data:application/pdf;base64,'
    yield b64encode(pdf + b"\n" * (3 - len(pdf) % 3))
    half_megabyte = b64encode((b"%" + b"?" * 499 + b"\n") * 1000).replace(b"/", b"\\/")
    for _ in range(2 * megabytes):
        yield half_megabyte
    yield b64encode(pdf[pdf.rindex(b"startxref") :]) + b'"}}'


def inline_growth_mb(server: Server, megabytes: int) -> float:
    headers = {"Authorization": f"Bearer {server.token}", "Content-Type": "application/json"}

    def peak_kb_after(size: int) -> int:
        response = httpx.post(f"{server.url}/v1/ocr", content=inline_body(size), headers=headers, timeout=TIMEOUT_S)
        assert response.raise_for_status().json()["usage_info"]["doc_size_bytes"] >= size * 1_000_000
        return server.status("VmHWM")

    before_kb = peak_kb_after(0)
    return (peak_kb_after(megabytes) - before_kb) * 1024 / 1e6


def measure(server: Server, count: int, megabytes: int, seconds: float) -> dict[str, float]:
    # The inline file comes first, because peak memory never falls.
    figures = {MORE_MB: inline_growth_mb(server, megabytes)}
    figures |= observe(server, seconds, "idle")
    idle_threads = server.status("Threads")
    with ExitStack() as stack:
        connections = send_requests(server, count, stack)
        figures |= observe(server, seconds, "while they wait")
        figures[MORE_THREADS] = server.status("Threads") - idle_threads
        httpx.delete(f"{server.provider_url}/_sim/pause").raise_for_status()
        answers = {text: connection.answer() for text, connection in connections.items()}
        figures[ANSWERED] = sum(status == 200 and text.encode() in body for text, (status, _, body) in answers.items())
    with ExitStack() as stack:
        connections = send_requests(server, count, stack)
        begun = time.monotonic()
        server.program.terminate()
        figures[REFUSED] = sum(connection.answer()[0] == 503 for connection in connections.values())
        figures[STOP] = time.monotonic() - begun
    return figures


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """One round, however many are asked for: it mostly counts."""
    count, megabytes = (WAITING, INLINE_MB) if is_full(seconds) else (QUICK_WAITING, QUICK_INLINE_MB)
    found = {}
    for name, start in {"embedded": start_embedded, "distributed": start_distributed}.items():
        own_folder = folder / name
        own_folder.mkdir()
        with ExitStack() as stack:
            provider = starter(own_folder, stack)("simulator", "--port", "0", "--latency", "0", *PROVIDER_LIMITS)
            found[name] = measure(start(own_folder, provider.ready_url(), stack), count, megabytes, seconds)
        say(f"{name}: " + ", ".join(f"{figure} {value:.1f}" for figure, value in found[name].items()))
    return table(found, count, megabytes)


def table(found: Mapping[str, Mapping[str, float]], count: int, megabytes: int) -> Table:
    def values(figure: str) -> Sequence[float]:
        return [figures[figure] for figures in found.values()]

    def cell(value: float | None) -> str:
        return "" if value is None else f"{value:,.1f}".removesuffix(".0")

    names = sorted(found["distributed"], key=str.lower)
    return Table(
        name="ocr",
        columns=(f"{count} requests; one file of {megabytes} MB", *found),
        rows=[(name, *(cell(figures.get(name)) for figures in found.values())) for name in names],
        data=found,
        targets=[
            ("every request gets its own pages", min(values(ANSWERED)) == count),
            ("waiting requests hold no thread", max(values(MORE_THREADS)) <= MAX_MORE_THREADS),
            ("a shutdown answers every request", min(values(REFUSED)) == count),
            (f"within {MAX_STOP_S:g} s", max(values(STOP)) <= MAX_STOP_S),
            ("an inline file is not held in memory", max(values(MORE_MB)) <= MAX_MORE_MB),
        ],
    )
