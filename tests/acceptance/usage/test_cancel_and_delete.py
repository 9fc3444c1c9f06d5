"""Cancelling and deleting jobs in a real process releases reservations and removes the provider's copies."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.support.samples.fifty_documents import stats_of
from tests.support.system.embedded_server import client_of, settings_of
from tests.support.system.processes import Program
from tests.support.waiting import until

Start = Callable[..., Program]


@pytest.fixture
def slow(start_program: Start) -> str:
    """A simulator whose jobs take an hour."""
    return start_program("simulator", "--port", "0", "--latency", "3600").wait_for(r"ready on (http://\S+)")[1]


@pytest.fixture
def http(start_program: Start, tmp_path: Path, slow: str) -> Iterator[httpx.Client]:
    up = start_program("up", "--port", "0", environment=settings_of(tmp_path, slow))
    with client_of(tmp_path / "data", up.wait_for(r"ready on (http://\S+)")[1]) as client:
        yield client
    assert "Traceback" not in up.output


def submit(http: httpx.Client) -> str:
    answer = http.post("/v1/documents", files={"file": ("a.txt", b"a word")})
    return str(answer.raise_for_status().json()["job_id"])


def job_of(http: httpx.Client, job_id: str) -> dict[str, Any]:
    return dict(http.get(f"/v1/documents/{job_id}").raise_for_status().json())


def test_delete_removes_local_and_provider_data(
    http: httpx.Client, slow: str, start_program: Start, tmp_path: Path
) -> None:
    job_id = submit(http)
    until(lambda: job_of(http, job_id)["state"] == "parsing")
    settings = {"PARSEGATE_DATA_DIR": str(tmp_path / "data")}
    refused = start_program("jobs", "delete", job_id, environment=settings)
    assert (refused.process.wait(30), job_of(http, job_id)["state"]) == (2, "parsing"), refused.output
    assert "--yes" in refused.output
    deleted = start_program("jobs", "delete", "--yes", job_id, environment=settings)
    assert deleted.process.wait(30) == 0, deleted.output
    assert "removed   raw file  files/user/" in deleted.output
    until(lambda: http.get(f"/v1/documents/{job_id}/erasure").json()["finished_at"] is not None)
    erasure = start_program("jobs", "erasure", job_id, environment=settings)
    assert erasure.process.wait(30) == 0
    assert f"removed   provider job  {slow}/api/v2/parse/" in erasure.output
    assert (stats_of(slow)["jobs_deleted"], stats_of(slow)["files"]) == (1, 0)
    assert not [path for path in (tmp_path / "data" / "store").rglob("*") if path.is_file()]
    assert http.get("/v1/budget").json()["reserved_usd"] == 0


def test_cancel_stops_provider_job_and_releases_reservation(http: httpx.Client, slow: str) -> None:
    job_id = submit(http)
    until(lambda: job_of(http, job_id)["state"] == "parsing")
    assert http.get("/v1/budget").json()["reserved_usd"] > 0
    http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    until(lambda: stats_of(slow)["jobs"]["CANCELLED"] == 1)
    until(lambda: http.get("/v1/budget").json()["reserved_usd"] == 0)
