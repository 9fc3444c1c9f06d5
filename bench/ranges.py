"""How much more CPU a document takes in many page ranges than in a few.

`parsegate up` parses one PDF with `split`. Whenever a range reaches the simulator, the budget is raised by one more.
The figure is the CPU time of Parsegate's processes from the upload until the job has completed, without the simulator.
"""

from __future__ import annotations

import random
import tempfile
import time
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Final

import httpx
from fpdf import FPDF

from bench.flight import HIGH_RATE_LIMITS
from bench.kit import Spread, Table, cpu_s, interleaved, is_full, ratio
from bench.memory import up_settings
from llamaparse.simulator import SimulatorSettings, serve
from tests.support.provider.proxy import PARSE, Exchange, provider_proxy
from tests.support.system.processes import Program
from tests.support.system.servers import free_port

PAGES: Final = 2_000
RANGES: Final = (10, 200)
QUICK_PAGES: Final = 40
QUICK_RANGES: Final = (2, 4)
MAX_RATIO: Final = 3
CREDITS_PER_PAGE: Final = 3
"""On the tier `cost_effective`, whose results have items."""
LINES_PER_PAGE: Final = 40
WORDS_PER_LINE: Final = 12
TIMEOUT_S: Final = 900.0


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Measure both numbers of ranges in a new process, once per round."""
    pages, (few, many) = (PAGES, RANGES) if is_full(seconds) else (QUICK_PAGES, QUICK_RANGES)
    document = make_document(folder / "book.pdf", pages)
    names = {count: f"{pages:,} pages in {count} ranges" for count in (few, many)}
    subjects = {name: partial(measure, folder, document, pages, count) for count, name in names.items()}
    found = interleaved(rounds, subjects, say)
    ratios = {name: ratio(found, name, names[few], "cpu_s") for name in names.values()}
    rows = [(name, Spread.of(found[name]["cpu_s"]).shown(1), f"{times:.2f}") for name, times in ratios.items()]
    target = f"{many} ranges take at most {MAX_RATIO} times the CPU of {few}"
    return Table(
        name="ranges",
        columns=("document", "CPU seconds", f"vs. {few} ranges"),
        rows=rows,
        data=found,
        targets=[(target, ratios[names[many]] <= MAX_RATIO)],
    )


def make_document(path: Path, pages: int) -> Path:
    """A PDF whose pages are full of text."""
    letters = random.Random(0)
    words = ["".join(letters.choices("abcdefghijklmnopqrstuvwxyz", k=letters.randint(2, 9))) for _ in range(5_000)]
    pdf = FPDF()
    pdf.set_font("Helvetica", size=10)
    for _ in range(pages):
        pdf.add_page()
        for line in range(LINES_PER_PAGE):
            pdf.text(20, 20 + 6 * line, " ".join(letters.choices(words, k=WORDS_PER_LINE)))
    pdf.output(str(path))
    return path


def measure(folder: Path, document: Path, pages: int, ranges: int) -> Mapping[str, float]:
    """The CPU seconds for one document in so many ranges."""
    sent: list[str] = []

    def allow_next_range() -> None:
        credits_allowed = (len(sent) + 1) * (pages // ranges) * CREDITS_PER_PAGE
        http.put("/v1/budget", json={"limit_credits": credits_allowed}).raise_for_status()

    def on_request(exchange: Exchange) -> None:
        if (exchange.method, exchange.path) == ("POST", PARSE):
            sent.append(exchange.request_json["page_ranges"]["target_pages"])
            allow_next_range()

    settings = SimulatorSettings(latency_s=0.1, parse_limit="1000/1", upload_limit="1000/1")
    port = free_port()
    environment = {**HIGH_RATE_LIMITS, "PARSEGATE_PUBLIC_URL": f"http://127.0.0.1:{port}"}
    with (
        tempfile.TemporaryDirectory(dir=folder) as data,
        serve(settings) as simulator,
        provider_proxy(simulator.base_url, on_request) as url,
        Program("up", "--port", str(port), folder=folder, environment=up_settings(data, url) | environment) as up,
        httpx.Client(base_url=up.ready_url(), timeout=60) as http,
    ):
        http.headers["Authorization"] = f"Bearer {Path(data, 'admin-token').read_text().strip()}"
        allow_next_range()
        before_s = cpu_s(up.process.pid)
        form = {"tier": "cost_effective", "split": "true"}
        accepted = http.post("/v1/documents", files={"file": (document.name, document.read_bytes())}, data=form)
        parsed_pages = _wait(http, accepted.raise_for_status().json()["job_id"])
        used_s = cpu_s(up.process.pid) - before_s
    assert (parsed_pages, len(sent)) == (pages, ranges), f"{parsed_pages} pages in the ranges {sent}"
    return {"cpu_s": used_s}


def _wait(http: httpx.Client, job_id: str) -> int:
    """The pages of a job, once it has completed. It asks rarely, because answering counts as CPU time."""
    deadline = time.monotonic() + TIMEOUT_S
    while (job := http.get(f"/v1/documents/{job_id}").json())["state"] != "completed":
        assert job["state"] != "failed", job["message"]
        assert time.monotonic() < deadline, f"the job is still {job['state']}: {job['message']}"
        time.sleep(2)
    return int(job["parsed_pages"])
