"""A thousand documents race for a budget that fits a hundred, then three hundred: those run, and the others wait."""

import sys
import time
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from uuid import uuid4

import httpx
import pytest

from tests.support.samples.documents import new_pdf
from tests.support.samples.fifty_documents import billed, stats_of
from tests.support.system.embedded_server import client_of, settings_of
from tests.support.system.installation import Start, installation, run_to_end
from tests.support.system.processes import Program
from tests.support.time_zone import noon_zone

pytestmark = pytest.mark.tier("full")

DOCUMENTS = 1000
FIT, FIT_AFTERWARDS = 100, 300
CREDITS = 3000
"""One page of `cost_effective`, in millicredits."""
PAGE_USD = CREDITS / 1000 * 0.00125
LIMIT_S = 400.0
RACE = {
    "PARSEGATE_DAILY_BUDGET_USD": f"{FIT * PAGE_USD:.4f}",
    "PARSEGATE_PARSE_LIMIT": "4000/10",
    "PARSEGATE_UPLOAD_LIMIT": "4000/10",
    "PARSEGATE_READ_LIMIT": "8000/10",
    "PARSEGATE_POLL_AFTER_SECONDS": "30",
    "PARSEGATE_BUDGET_TIMEZONE": noon_zone(),
}
WITH_SIXTEEN_WORKERS = """
from parsegate import cli
from parsegate.runtime import stack

stack.WORKER_THREADS = 16
cli.main()
"""
SIMULATOR = ("simulator", "--port", "0", "--parse-limit", "5000/1", "--upload-limit", "5000/1")


def a_page(number: int) -> bytes:
    pdf = new_pdf()
    pdf.add_page()
    pdf.set_font("Helvetica", size=12)
    pdf.cell(0, 10, f"Document number {number}")
    return bytes(pdf.output())


def submit_all(http: httpx.Client) -> list[str]:
    """Submit every document, sixteen at a time."""

    def submit(number: int) -> str:
        answer = http.post(
            "/v1/documents", files={"file": (f"{number}.pdf", a_page(number))}, data={"document_id": str(uuid4())}
        )
        assert answer.status_code == 202, answer.text
        return str(answer.json()["job_id"])

    with ThreadPoolExecutor(16) as pool:
        return list(pool.map(submit, range(DOCUMENTS)))


def wait_for_states(http: httpx.Client, job_ids: Sequence[str], wanted: dict[str, int]) -> None:
    """Return once the jobs are in the wanted states."""
    until = time.monotonic() + LIMIT_S
    while True:
        # One list request instead of a thousand leaves the CPU to the workers.
        jobs = http.get("/v1/documents", params={"limit": DOCUMENTS}).raise_for_status().json()["items"]
        assert {job["job_id"] for job in jobs} == set(job_ids)
        states = Counter(job["state"] for job in jobs)
        if states == wanted:
            return
        assert time.monotonic() < until, (states, Counter(job["message"] for job in jobs).most_common(5))
        time.sleep(2.0)


def race(http: httpx.Client, simulator_url: str) -> None:
    job_ids = submit_all(http)
    check(http, simulator_url, job_ids, FIT)
    raised = http.put("/v1/budget", json={"daily_limit_usd": FIT_AFTERWARDS * PAGE_USD})
    assert raised.status_code == 200, raised.text
    check(http, simulator_url, job_ids, FIT_AFTERWARDS)


def check(http: httpx.Client, simulator_url: str, job_ids: Sequence[str], fit: int) -> None:
    """As many as fit are parsed and paid, once each, and all others wait."""
    wait_for_states(http, job_ids, {"completed": fit, "deferred": DOCUMENTS - fit})
    stats = stats_of(simulator_url)
    assert (stats["jobs_created"], billed(stats)) == (fit, fit * CREDITS)
    assert set(stats["by_parsegate_job"].values()) == {1}
    assert stats["answers_429"] == 0
    assert http.get("/v1/budget").json()["spent_usd"] == pytest.approx(fit * PAGE_USD)


@pytest.mark.timeout(1200)
def test_sixteen_threads_race_on_postgresql(
    start_program: Start, fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    workers = [("worker", "--processes", "4", "--threads", "4")]
    with installation(
        start_program, fresh_amqp_url, postgres_url, tmp_path, workers=workers, simulator=SIMULATOR, **RACE
    ) as system:
        race(system.http, system.simulator_url)
        assert "ledger: ok" in run_to_end(start_program("doctor", environment=system.settings))


@pytest.mark.timeout(1200)
def test_sixteen_threads_race_on_sqlite(start_program: Start, tmp_path: Path) -> None:
    simulator_url = start_program(*SIMULATOR).wait_for(r"ready on (http://\S+)")[1]
    settings = settings_of(tmp_path, simulator_url) | RACE
    arguments = ("-c", WITH_SIXTEEN_WORKERS, "up", "--port", "0")
    with Program(*arguments, folder=tmp_path, environment=settings, executable=sys.executable) as up:
        with client_of(tmp_path / "data", up.wait_for(r"ready on (http://\S+)")[1]) as http:
            race(http, simulator_url)
        assert up.stop() == 0, up.output
