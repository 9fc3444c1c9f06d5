"""What a document costs on S3: requests, and memory for a large upload.

`parsegate up` stores its files in SeaweedFS, behind a proxy that counts requests. The memory figure is the kernel's
high-water mark (`VmHWM`) from the start of an upload until its job has completed, less the resident memory before it.
"""

import json
import os
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import IO, Final

import httpx

from bench.kit import Spread, Table, interleaved, is_full
from bench.memory import MB, status_mb, up_settings
from llamaparse.simulator import SimulatorSettings, serve
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support.system.object_store import S3, SeaweedFS, fresh_prefix, running_seaweedfs
from tests.support.system.processes import Program
from tests.support.waiting import until

MAX_PER_DOCUMENT: Final = 10
MAX_PER_ARTIFACT: Final = 2
MAX_GROWTH_MB: Final = 64
UPLOAD_MB: Final = 120
QUICK_UPLOAD_MB: Final = 5
OPTIONS: Final = json.dumps({"output_options": {"images_to_save": ["screenshot"]}})


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Measure in a new process and a new prefix, once per round."""
    upload_mb = UPLOAD_MB if is_full(seconds) else QUICK_UPLOAD_MB
    with running_seaweedfs(folder / "seaweedfs") as server:
        found = interleaved(rounds, {"S3": partial(measure, folder, server, upload_mb)}, say)
    document, artifact, growth = (Spread.of(found["S3"][name]) for name in ("document", "artifact", "growth_mb"))
    rows = [
        ("requests to upload and parse a document and read its Markdown", document.shown()),
        ("requests to download an artifact", artifact.shown()),
        (f"rise in peak memory for a {upload_mb} MB upload, MB", growth.shown()),
    ]
    targets = [
        (f"a document takes at most {MAX_PER_DOCUMENT} requests", document.most <= MAX_PER_DOCUMENT),
        (f"an artifact takes at most {MAX_PER_ARTIFACT}", artifact.most <= MAX_PER_ARTIFACT),
        (f"the upload raises memory by at most {MAX_GROWTH_MB} MB", growth.most <= MAX_GROWTH_MB),
    ]
    return Table(name="store", columns=("figure", "measured"), rows=rows, data=found, targets=targets)


def measure(folder: Path, server: SeaweedFS, upload_mb: int) -> Mapping[str, float]:
    """Requests per document and per artifact, and the rise in peak memory in megabytes."""
    pdf = sample_path(SAMPLES[0]).read_bytes()
    with fresh_prefix(server) as s3, _running(folder, s3) as (http, pid), tempfile.TemporaryFile(dir=folder) as large:
        requests = s3.proxy.requests
        _parse(http, "a.txt", b"An ordinary document.")
        requests.clear()
        url = _parse(http, "a.pdf", pdf)
        http.get(f"{url}/result").raise_for_status()
        per_document = len(requests)
        artifacts = http.get(f"{url}/artifacts").json()["artifacts"]
        requests.clear()
        for artifact in artifacts:
            http.get(f"{url}/artifacts/{artifact['name']}").raise_for_status()
        per_artifact = len(requests) / len(artifacts)
        _write_padded(large, pdf, upload_mb)
        Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets the high-water mark
        before_mb = status_mb(pid, "VmRSS")
        _parse(http, "large.pdf", large)
        return {"document": per_document, "artifact": per_artifact, "growth_mb": status_mb(pid, "VmHWM") - before_mb}


@contextmanager
def _running(folder: Path, s3: S3) -> Iterator[tuple[httpx.Client, int]]:
    with (
        tempfile.TemporaryDirectory(dir=folder) as data,
        serve(SimulatorSettings(latency_s=0.01)) as provider,
        Program(
            "up", "--port", "0", folder=folder, environment=up_settings(data, provider.base_url) | s3.environment
        ) as up,
        httpx.Client(base_url=up.ready_url(), timeout=120) as http,
    ):
        http.headers["Authorization"] = f"Bearer {Path(data, 'admin-token').read_text().strip()}"
        yield http, up.process.pid


def _write_padded(file: IO[bytes], pdf: bytes, megabytes: int) -> None:
    """Write a PDF with random bytes before its last `startxref`, which leaves every offset valid."""
    body, keyword, end = pdf.rpartition(b"startxref")
    file.write(body)
    for _ in range(megabytes):
        file.write(b"%" + os.urandom(MB // 2).hex().encode() + b"\n")
    file.write(keyword + end)
    file.seek(0)


def _parse(http: httpx.Client, name: str, content: bytes | IO[bytes]) -> str:
    """The URL of the completed job."""
    response = http.post("/v1/documents", files={"file": (name, content)}, data={"options": OPTIONS})
    url = response.raise_for_status().headers["Location"]
    until(lambda: http.get(url).json()["state"] == "completed", 120, what="not completed")
    return url
