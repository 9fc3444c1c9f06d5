"""How much one large result raises the peak memory of the process that stores it.

`parsegate up` runs the same worker code as `parsegate worker`. A stand-in in front of the simulator replaces one job's
result by a large one. The figure is the kernel's high-water mark (`VmHWM`) during that job, less the resident memory
before it, after one ordinary document. An inline result's size is that of the response's JSON.
"""

import json
import os
import random
import re
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

import httpx

from bench.kit import Spread, Table, interleaved, is_full
from llamaparse.simulator import SimulatorSettings, serve
from tests.support.provider.proxy import PARSE, Exchange, provider_proxy
from tests.support.system.processes import Program
from tests.support.system.raw_server import Conversation, RawServer
from tests.support.waiting import until

MB: Final = 1_000_000
PAGE_CHARS: Final = 5_000
MAX_GROWTH_FOR_LINKS_MB: Final = 64
MAX_GROWTH_FACTOR: Final = 4
LATIN, CYRILLIC = "abcdefghijklmnopqrstuvwxyz", "абвгдежзиклмнопрстуфхцчшэюя"


@dataclass(frozen=True)
class Case:
    """A large result: linked files, or pages in the response itself."""

    files: int = 0
    file_mb: int = 0
    pages: int = 0
    alphabet: str = LATIN
    items: bool = False


CASES: Final[Mapping[str, Case]] = {
    "one linked file": Case(files=1, file_mb=250),
    "250 linked files": Case(files=250, file_mb=1),
    "inline: Markdown and text": Case(pages=5_000),
    "inline: Markdown and text, Cyrillic": Case(pages=1_000, alphabet=CYRILLIC),
    "inline: with items and boxes": Case(pages=1_000, items=True),
}
QUICK_CASES: Final[Mapping[str, Case]] = {
    "one linked file": Case(files=1, file_mb=5),
    "inline: with items and boxes": Case(pages=20, items=True),
}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Measure every case in a new process, once per round."""
    cases = CASES if is_full(seconds) else QUICK_CASES
    found = interleaved(rounds, {name: partial(measure, folder, case) for name, case in cases.items()}, say)
    rows, targets = [], []
    for name, case in cases.items():
        size_mb, growth = found[name]["size_mb"][0], Spread.of(found[name]["growth_mb"])
        rows.append((name, f"{size_mb:.0f}", growth.shown(), f"{growth.middle / size_mb:.2f}"))
        limit_mb = MAX_GROWTH_FOR_LINKS_MB if case.files else MAX_GROWTH_FACTOR * size_mb
        targets.append((f"{name}: at most {limit_mb:.0f} MB", growth.most <= limit_mb))
    columns = ("result", "size, MB", "rise in peak memory, MB", "times its size")
    return Table(name="memory", columns=columns, rows=rows, data=found, targets=targets)


def measure(folder: Path, case: Case) -> Mapping[str, float]:
    """The size of a case's result, and how far storing it raises the peak memory, in megabytes."""
    replacement: dict[str, Any] = {}

    def replace_result(exchange: Exchange) -> None:
        if replacement and exchange.path.startswith(f"{PARSE}/") and exchange.response_json.get("text"):
            exchange.response_json = {"job": exchange.response_json["job"], **replacement}

    with (
        tempfile.TemporaryDirectory(dir=folder) as data,
        serve(SimulatorSettings(latency_s=0.01)) as simulator,
        RawServer(partial(_send_files, megabytes=case.file_mb)) as files,
        provider_proxy(simulator.base_url, on_response=replace_result) as provider_url,
        Program("up", "--port", "0", folder=folder, environment=up_settings(data, provider_url)) as up,
        httpx.Client(base_url=up.ready_url(), timeout=60) as http,
    ):
        http.headers["Authorization"] = f"Bearer {Path(data, 'admin-token').read_text().strip()}"
        _parse(http, b"An ordinary document.")
        replacement.update(_result(case, files.url))
        Path(f"/proc/{up.process.pid}/clear_refs").write_text("5")  # resets the high-water mark
        before_mb = status_mb(up.process.pid, "VmRSS")
        job_id = _parse(http, b"A document with a large result.")
        growth_mb = status_mb(up.process.pid, "VmHWM") - before_mb
        stored = sum(path.stat().st_size for path in Path(data).rglob("*.zip"))
        assert stored >= case.files * case.file_mb * MB, f"job {job_id} was completed without its files"
    size = case.files * case.file_mb * MB or len(json.dumps(replacement))
    return {"size_mb": size / MB, "growth_mb": growth_mb}


def up_settings(data: str, provider_url: str) -> dict[str, str]:
    return {
        "PARSEGATE_DATA_DIR": data,
        "PARSEGATE_DAILY_BUDGET_USD": "unlimited",
        "PARSEGATE_PRIVATE_HOSTS": "127.0.0.1",
        "LLAMA_CLOUD_API_KEY": "llx-bench",
        "LLAMA_CLOUD_BASE_URL": provider_url,
    }


def _parse(http: httpx.Client, content: bytes) -> str:
    job_id: str = http.post("/v1/documents", files={"file": ("a.txt", content)}).raise_for_status().json()["job_id"]
    until(lambda: http.get(f"/v1/documents/{job_id}").json()["state"] == "completed", 120, what="not completed")
    return job_id


def _result(case: Case, files_url: str) -> dict[str, Any]:
    letters = random.Random(0)
    texts = ["".join(letters.choices(case.alphabet + " " * 5, k=PAGE_CHARS)) for _ in range(case.pages)] or ["a"]
    pages = list(enumerate(texts, 1))
    images = [{"filename": f"{n}.png", "index": n, "presigned_url": f"{files_url}/{n}"} for n in range(case.files)]
    result = {
        "markdown": {"pages": [{"page_number": n, "success": True, "markdown": text} for n, text in pages]},
        "text": {"pages": [{"page_number": n, "text": text} for n, text in pages]},
        "images_content_metadata": {"images": images, "total_count": len(images)},
    }
    if case.items:
        result["items"] = {"pages": [{"page_number": n, "success": True, "items": _items(text)} for n, text in pages]}
    return result


def _items(text: str) -> list[dict[str, Any]]:
    lines = (text[start : start + 20] for start in range(0, len(text), 20))
    box = {"x": 72.5, "y": 140.25, "w": 451.0, "h": 12.5, "confidence": 0.97}
    return [{"type": "text", "md": line, "value": line, "bbox": [box]} for line in lines]


def _send_files(conversation: Conversation, *, megabytes: int) -> None:
    block = os.urandom(MB)
    while True:
        conversation.read()
        conversation.send(f"HTTP/1.1 200 OK\r\nContent-Length: {megabytes * MB}\r\n\r\n".encode())
        for _ in range(megabytes):
            conversation.send(block)


def status_mb(pid: int, name: str) -> float:
    found = re.search(rf"^{name}:\s*(\d+) kB", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE)
    assert found is not None
    return int(found[1]) * 1024 / MB
