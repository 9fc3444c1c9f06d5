"""Four worker processes on PostgreSQL: duplicates are paid for once, and a lowered budget applies to all
immediately.
"""

import json
import time
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest

from models.db.database import close_connection, open_database
from models.tables import LedgerEntry
from tests.support.money import pdf
from tests.support.provider.simulator_control import body_of
from tests.support.system.installation import Start, installation, run_to_end

pytestmark = pytest.mark.tier("full")

WORKERS = [("worker", "--processes", "4", "--threads", "4")]
SIMULATOR = ("simulator", "--port", "0", "--parse-limit", "500/1", "--upload-limit", "500/1")
SETTINGS = {"PARSEGATE_PARSE_LIMIT": "500/1", "PARSEGATE_UPLOAD_LIMIT": "500/1"}
LIMIT_S = 120.0


def submit_all(http: httpx.Client, contents: Sequence[str]) -> list[str]:
    def submit(numbered: tuple[int, str]) -> str:
        number, content = numbered
        answer = http.post("/v1/documents", files={"file": ("note.txt", content)}, data={"user_id": f"{number:032x}"})
        return str(answer.raise_for_status().json()["job_id"])

    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(submit, enumerate(contents, 1)))


def wait_for_states(http: httpx.Client, job_ids: Sequence[str], states: set[str]) -> list[dict[str, object]]:
    """The jobs, once each is in one of the states."""
    until = time.monotonic() + LIMIT_S
    while True:
        jobs = [http.get(f"/v1/documents/{job_id}").raise_for_status().json() for job_id in job_ids]
        if {str(job["state"]) for job in jobs} <= states:
            return jobs
        assert time.monotonic() < until, Counter((job["state"], job["message"]) for job in jobs)
        time.sleep(0.5)  # the cores are the workers'


@pytest.mark.timeout(300)
def test_concurrent_duplicates_are_paid_once(
    start_program: Start, amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    with installation(
        start_program, amqp_url, postgres_url, tmp_path, workers=WORKERS, simulator=SIMULATOR, **SETTINGS
    ) as system:
        job_ids = submit_all(system.http, [f"Policy {number % 5}.\n" for number in range(100)])
        jobs = wait_for_states(system.http, job_ids, {"completed"})
        stats = httpx.get(f"{system.simulator_url}/_sim/stats").json()
        assert stats["jobs_created"] == 5
        assert Counter(job["provenance"] for job in jobs) == {"real": 5, "cached": 95}
        text = system.http.get(f"/v1/documents/{job_ids[7]}/result").raise_for_status().text
        assert "Policy 2" in text
        assert "ledger: ok" in run_to_end(start_program("doctor", environment=system.settings))


@pytest.mark.timeout(300)
def test_concurrent_overlapping_selections_pay_for_each_page_once(start_program, amqp_url, postgres_url, tmp_path):
    content = pdf(24)
    selections = [range(first, first + 5) for first in range(1, 21)] * 2
    with installation(
        start_program, amqp_url, postgres_url, tmp_path, workers=WORKERS, simulator=SIMULATOR, **SETTINGS
    ) as system:

        def submit(pages):
            options = {"page_ranges": {"target_pages": f"{pages[0]}-{pages[-1]}"}}
            data = {"tier": "fast", "options": json.dumps(options)}
            response = system.http.post("/v1/documents", files={"file": ("book.pdf", content)}, data=data)
            return response.raise_for_status().json()["job_id"]

        with ThreadPoolExecutor(8) as pool:
            job_ids = list(pool.map(submit, selections))
        wait_for_states(system.http, job_ids, {"completed"})
        assert httpx.get(f"{system.simulator_url}/_sim/stats").json()["credits_billed"] == 24
        for job_id, pages in zip(job_ids, selections, strict=True):
            result = system.http.get(f"/v1/documents/{job_id}/result?format=json").raise_for_status().json()
            assert [body_of(page["text"]) for page in result["pages"]] == [
                f"This is page {number}." for number in pages
            ]


@pytest.mark.timeout(300)
def test_lowered_budget_applies_as_soon_as_the_request_returns(
    start_program: Start, amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    with installation(
        start_program, amqp_url, postgres_url, tmp_path, workers=WORKERS, simulator=SIMULATOR, **SETTINGS
    ) as system:
        open_database(postgres_url)
        try:
            http = system.http
            http.put("/v1/budget", json={"budget": "global/day", "limit_credits": 100_000}).raise_for_status()
            job_ids = submit_all(http, [f"Policy {number}.\n" for number in range(200)])
            until = time.monotonic() + LIMIT_S
            while reservation_count() < 20:
                assert time.monotonic() < until
            http.put("/v1/budget", json={"budget": "global/day", "limit_credits": 20}).raise_for_status()
            when_lowered = reservation_count()
            assert 20 <= when_lowered < 200
            jobs = wait_for_states(http, job_ids, {"completed", "deferred"})
            # An unsent job that no longer fits waits again, so fewer may complete.
            assert sum(job["state"] == "completed" for job in jobs) <= when_lowered
            assert reservation_count() == when_lowered
            assert "ledger: ok" in run_to_end(start_program("doctor", environment=system.settings))
        finally:
            close_connection()


def reservation_count() -> int:
    """How many reservations were ever accepted."""
    return int(LedgerEntry.select().where(LedgerEntry.kind == "reserve").count())
