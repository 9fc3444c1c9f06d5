"""Smoke tests for `scripts/bench`: each benchmark runs and meets its speed-independent targets.

Missing peers are skipped.
"""

import os
import socket
import subprocess
import sys

import pytest
from playwright.sync_api import Error as BrowserError

from bench import web_pages
from bench.kit import ROOT
from tests.support.samples.local_parsing import pdf_of

LIMIT_S = 240.0
EXPECTED_OUTPUT = {
    "webhooks": ["| webhooks/s | p99 ms |"],
    "path": ["| Parsegate |", "| plain Dramatiq, PostgreSQL |"],
    "pace": ["- Reached: no answer of 429: 0", "- Reached: nothing paid twice: 0"],
    "latency": [
        "| Parsegate with webhooks, idle |",
        "| Parsegate with webhooks, at half load |",
        "| Parsegate without webhooks, jobs of 3 s |",
        "| SDK, jobs of 3 s |",
        "| Parsegate without webhooks, 5 at a time |",
    ],
    "distance": ["| 2 workers, 20 ms away |", "| 2 workers, 20 ms away, beside a deferred job |"],
    "scale": ["| 1 worker |", "| 2 gateways |", "jobs in flight cost no thread"],
    "ceilings": [
        "| commits of one row |",
        "| reservations in one budget |",
        "| settlements |",
        "| rate-limit permits |",
    ],
    "growth": [
        "| a document |",
        "| a scheduler pass |",
        "| claiming due jobs |",
        "| first page of the job list |",
        "| a budget check |",
        "| a budget's balance |",
    ],
    "import": ["| 1,000 |", "- Reached: under 300 MB"],
    "urls": ["| Third and later |", "- Reached: bytes downloaded from the third run on: 0"],
    "large-results": ["| `items`, five at once |", "- Reached: the server stays under 800 MB"],
    "mailbox": ["| its own server |", "- Reached: each process stays under 300 MB"],
    "store": ["- Reached: a document takes at most 10 requests", "- Reached: an artifact takes at most 2"],
    "scans": ["| Shadow |", "- Reached: no more errors than plain Tesseract"],
    "local-folder": ["| bare liteparse |", "| without verification |", "| with verification |"],
    "reports": ["| overview, dashboard |", "| usage by tag, API |", "| usage by user, command line |"],
}


@pytest.mark.parametrize("name", EXPECTED_OUTPUT)
def test_a_comparison_runs(name: str) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "bench", "--quick", name],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=LIMIT_S,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert [words for words in EXPECTED_OUTPUT[name] if words not in done.stdout] == []


def test_quality_measures_every_target_from_a_relative_folder(tmp_path) -> None:
    for folder in ("pages", "filings"):
        (tmp_path / folder).mkdir()
    (tmp_path / "pages/a.pdf").write_bytes(pdf_of(("The rent is due on Friday.",)))
    (tmp_path / "pages/a.md").write_text("The rent is due on Friday.")
    (tmp_path / "filings/report.pdf").write_bytes(pdf_of(("Prose",), ("y = 2 x",)))
    output = subprocess.check_output(
        [sys.executable, "-m", "bench", "--quick", "quality", "--data", "pages", "--filings", "filings"],
        cwd=ROOT,
        env={**os.environ, "BENCH_CALLER_FOLDER": str(tmp_path)},
        text=True,
        timeout=LIMIT_S,
    )
    results = [line.split(" | ")[1].removesuffix(" |") for line in output.splitlines() if line.startswith("| Routing")]
    assert results == ["1 of 1", "1.000", "0.0% lost, 0.0% added, of 0", "0 of 3", "50%"]


def test_web_pages_counts_lost_and_added_words(tmp_path) -> None:
    (tmp_path / "a.html").write_text("<title>Depot rules</title><p>Open at seven<p style='opacity:0'>faded<p hidden>no")
    command = [sys.executable, "-m", "bench", "--quick", "web-pages", "--data", str(tmp_path)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=LIMIT_S, check=True)
    assert "| 1 | 4 | 25.00% | 50.00% | 1 |" in done.stdout
    assert "a.html loses 1 of 4 words" in done.stderr


def test_the_browser_for_web_pages_cannot_even_reach_loopback(tmp_path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, web_pages.offline_browser(tmp_path) as browser:
        with pytest.raises(BrowserError, match="net::ERR_"):
            browser.new_page().goto(f"http://127.0.0.1:{server.getsockname()[1]}/")
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()
