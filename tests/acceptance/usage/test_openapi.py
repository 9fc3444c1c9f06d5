"""Schemathesis checks every operation against `/openapi.json` with valid and invalid requests."""

import json
import os
import re
import subprocess
import sysconfig
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit
from uuid import UUID, uuid4

import httpx
import pytest

from domain.job.documents import ParsedPage
from domain.job.states import JobState
from domain.job.submission import archive_path
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from domain.money.settlement import DriftKind
from domain.result.artifacts import IMAGE, IMAGES_PART, Artifact
from gateway import job_watcher
from gateway.dependencies import host_now
from gateway.llamacloud import completion
from models.admin.tokens import TokenScope
from models.db.database import transaction
from models.jobs.records import get_job
from models.money import drifts
from models.outbox import deliveries, endpoints
from models.storage.result_archive import write_archive
from models.tables import Job
from tests.acceptance.usage.schemathesis_hooks import SECRET_003
from tests.support import arrange
from tests.support.database import state_of
from tests.support.dead_letters import dead_letter_queues
from tests.support.gateway_harness import Gateway, complete, end, running_gateway, settings_of, uuid_of, walk
from tests.support.money import limit, reserve_credits

ROOT: Final = Path(__file__).parents[3]
CONFIGURATION: Final = Path(__file__).with_name("schemathesis.toml")
MIN_REQUESTS: Final = 2_000
FASTER: Final = 1_000
"""Speed-up of the gateway's monotonic clock, so that a ten-minute event stream ends within a second."""
KEY: Final = {"LLAMA_CLOUD_API_KEY": "llx-test", "LLAMAPARSE_WEBHOOK_SECRET": SECRET_003}
NEVER_SUCCEEDS: Final = {"takeEvent003"}
"""Its body must name one of the jobs, which is left to the tests of those webhooks."""
URLS: Final = ["https://example.org/a.pdf", "https://example.org/b.pdf"]
IMAGE_NAME: Final = "page_1.jpg"
PAGES: Final = [ParsedPage(1, text="A note.", markdown="# A note"), ParsedPage(2, text="More.")]


@pytest.fixture
def gateway(tmp_path: Path, fresh_amqp_url: str) -> Iterator[Gateway]:
    settings = settings_of(**KEY, PARSEGATE_AMQP_URL=fresh_amqp_url)
    with (
        state_of("sqlite", tmp_path),
        running_gateway(tmp_path / "store", settings=settings, monotonic=lambda: time.monotonic() * FASTER) as running,
    ):
        yield running


@pytest.fixture
def dead(fresh_amqp_url: str) -> None:
    """Dead letters, enough of them to be dropped and sent again."""
    with dead_letter_queues(fresh_amqp_url) as dead_queues:
        for number in range(40):
            dead_queues.add_dead_letter("notify", f"{number}".encode(), "the body is not a JSON object")


@pytest.fixture
def ocr_worker(gateway: Gateway, monkeypatch: pytest.MonkeyPatch) -> None:
    """Complete the jobs that the OCR routes' requests wait for. No real worker runs here."""
    progress_of = job_watcher.progress_of

    def complete_and_poll(job_ids):
        for job in list(Job.select().where(Job.job_id.in_(list(job_ids)), Job.state == JobState.RECEIVED)):
            with suppress(AssertionError):  # Another request has ended the job.
                complete(gateway, str(job.job_id), PAGES)
        return progress_of(job_ids)

    monkeypatch.setattr(job_watcher, "progress_of", complete_and_poll)
    # A long poll ends before the next look-up, so that it completes no job that other requests rely on.
    monkeypatch.setattr(completion, "MAX_WAIT_S", 0.0)


def submit(http: httpx.Client, tier: str = "agentic") -> str:
    """A job that was just made."""
    files = {"file": ("note.txt", f"A note, {uuid4()}".encode())}
    answer = http.post("/v1/documents", files=files, data={"tier": tier}).raise_for_status()
    return str(answer.json()["job_id"])


def add_image(gateway: Gateway, job: Job) -> None:
    """Give a completed job an archive with one image."""
    writer = gateway.store.new_writer(archive_path(job.document.user_id, job.document_id))
    with write_archive(writer) as archive:
        archive.add_part(IMAGES_PART, json.dumps({"images": [{"filename": IMAGE_NAME, "index": 0}]}).encode())
        archive.add_artifact(Artifact(IMAGE_NAME, IMAGE, (IMAGES_PART, "images", 0), "image/jpeg"), [b"An image."])
    Job.update(archive_bytes=writer.commit().size).where(Job.job_id == job.job_id).execute()


def known_values(gateway: Gateway, http: httpx.Client) -> dict[str, list[Any]]:
    """Jobs in several states, files, drifts and a link, by the names that the configuration has for them."""
    limit(GLOBAL_DAY, 8000)
    budgets = [f"tenant:spare-{number}/day" for number in range(3)]
    for name in budgets:
        limit(parse_budget_key(name), 1)
    # Some of each, since they are also cancelled and deleted.
    waiting, parsing, done, failed, retryable = ([submit(http) for _ in range(4)] for _ in range(5))
    for job_id in parsing:
        walk(get_job(uuid_of(job_id)), JobState.RESERVED, JobState.SUBMITTING, JobState.PARSING)
    for job_id in done:
        complete(gateway, job_id, PAGES)
        add_image(gateway, get_job(uuid_of(job_id)))
    for job_id in failed + retryable:
        end(get_job(uuid_of(job_id)), JobState.RECEIVED, JobState.FAILED, reason="PDF_IS_BROKEN", message="Broken.")
    files = [
        http.post("/api/v1/beta/files", files={"file": ("a.txt", b"A text.")}, data={"purpose": "parse"}).json()["id"]
        for _ in range(5)
    ]
    letters = [one["id"] for one in http.get("/v1/dead-letters").raise_for_status().json()["items"]]
    link = httpx.URL(http.get(f"/api/v1/beta/files/{files[0]}/content").raise_for_status().json()["url"])
    images = http.get(f"/api/v2/parse/{done[1]}", params={"expand": IMAGES_PART}).raise_for_status().json()
    image_link = httpx.URL(images[IMAGES_PART]["images"][0]["presigned_url"])
    return {
        "jobs": [*waiting, *parsing, *failed[:2], done[0]],
        "done": done[1:],
        "images": [IMAGE_NAME],
        "image_job": [done[1]],
        **{f"image_{name}": [image_link.params[name]] for name in ("ends", "signature")},
        "ended": failed[2:],
        "retryable": retryable,
        "unstarted": [submit(http) for _ in range(4)],
        "batches": [http.post("/v1/batches", json={"documents": URLS}).raise_for_status().json()["batch_id"]],
        "deliveries": completed_deliveries(http),
        "endpoints": failing(),
        "files": files[1:],
        "ocr_files": [http.post("/v1/files", files={"file": b"A text."}).json()["id"] for _ in range(3)],
        "budgets": budgets,
        "drifts": drifted(),
        "tokens": [
            http.post("/v1/tokens", json={"name": f"spare-{number}", "scope": "read"}).json()["token_id"]
            for number in range(3)
        ],
        "dead_letters": letters[5:],
        "kept_letters": letters[:5],
        **{name: [link.params[name]] for name in ("ends", "signature")},
        **dict(zip(("kind", "about"), ([part] for part in link.path.split("/")[2:]), strict=True)),
    }


def completed_deliveries(http: httpx.Client) -> list[str]:
    """Create completed deliveries, because pending ones cannot be redelivered."""
    submission = {"source_url": URLS[0], "callback_url": "https://example.org/hook"}
    job_id = http.post("/v1/documents", json=submission).raise_for_status().json()["job_id"]
    http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    ids = [one["delivery_id"] for one in http.get("/v1/deliveries").raise_for_status().json()["items"]]
    for delivery_id in ids:
        deliveries.mark_delivered(UUID(delivery_id), host_now())
    return ids


def failing() -> list[str]:
    """Receivers that fail."""
    urls = [f"https://example.org/{number}" for number in range(6)]
    with transaction():
        for url in urls:
            endpoints.record_failure("default", url, "answered 500", host_now())
    return [str(endpoints.endpoint_id("default", url)) for url in urls]


def drifted() -> list[int]:
    """Bills that nobody has explained."""
    for _ in range(3):
        attempt, now = reserve_credits(30), host_now()
        arrange.settle(attempt, Millicredits(30_000), now=now, why="assumed", assumed=True)
        assert drifts.record_drift(attempt, DriftKind.UNEXPLAINED_ZERO, Millicredits(0), now=now)
    return [drift.drift_id for drift in drifts.list_drifts(10, is_explained=None)]


def forbid_extra_fields(said: Any) -> Any:
    """Forbid additional properties in response schemas, so that undocumented fields fail the test."""
    schemas, waiting, seen = said["components"]["schemas"], [operation_responses(said)], set[str]()
    while waiting:
        for name in set(re.findall(r"#/components/schemas/(\w+)", json.dumps(waiting.pop()))) - seen:
            seen.add(name)
            waiting.append(schemas[name])
            if "properties" in schemas[name]:
                schemas[name]["additionalProperties"] = False
    return said


def operation_responses(said: Any) -> list[Any]:
    """What is answered where nothing is wrong; problems may have members of their own."""
    return [operation["responses"] for item in said["paths"].values() for operation in item.values()]


def run(gateway: Gateway, token: str, values: dict[str, list[Any]], folder: Path) -> subprocess.CompletedProcess[str]:
    """Schemathesis, with its configuration and the values that are known."""
    folder.mkdir()
    known = "\n".join(f"[dictionaries.{name}]\nvalues = {json.dumps(each)}\n" for name, each in values.items())
    (folder / "schemathesis.toml").write_text(f"{CONFIGURATION.read_text()}\n{known}")
    (folder / "openapi.json").write_text(
        json.dumps(forbid_extra_fields(httpx.get(f"{gateway.url}/openapi.json", timeout=60).json()))
    )
    command = Path(sysconfig.get_path("scripts")) / "schemathesis"
    return subprocess.run(
        [command, "--config-file", "schemathesis.toml", "run", "openapi.json", "--url", gateway.url],
        cwd=folder,
        env={**os.environ, "PARSEGATE_TOKEN": token, "PYTHONPATH": str(ROOT), "NO_COLOR": "1"},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.timeout(600)
@pytest.mark.usefixtures("dead", "ocr_worker")
def test_schemathesis_finds_nothing(gateway: Gateway, tmp_path: Path) -> None:
    """In at least 2,000 requests, right ones and wrong ones, to every operation."""
    token = gateway.token(TokenScope.ADMIN)
    with httpx.Client(base_url=gateway.url, headers={"Authorization": f"Bearer {token}"}, timeout=60) as http:
        values = known_values(gateway, http)
    done = run(gateway, token, values, tmp_path / "schemathesis")
    assert done.returncode == 0, done.stdout + done.stderr
    sent = requests_in(tmp_path / "schemathesis")
    assert len(sent) >= MIN_REQUESTS
    assert never_succeeded(tmp_path / "schemathesis", sent) <= NEVER_SUCCEEDS


def requests_in(folder: Path) -> list[tuple[str, str, int]]:
    """Method, path and status of every request."""
    entries = json.loads((folder / "report.har").read_text())["log"]["entries"]
    return [
        (one["request"]["method"], urlsplit(one["request"]["url"]).path, one["response"]["status"]) for one in entries
    ]


def never_succeeded(folder: Path, sent: Sequence[tuple[str, str, int]]) -> set[str]:
    """Operations that never succeeded, and so were barely tested."""
    paths = json.loads((folder / "openapi.json").read_text())["paths"]
    # Literal paths take precedence over templated ones.
    forms = {path: re.compile(re.sub(r"{\w+}", "[^/]+", path)) for path in sorted(paths, key=lambda path: "{" in path)}
    worked = {
        (next((path for path, form in forms.items() if form.fullmatch(asked)), ""), method.lower())
        for method, asked, status in sent
        if status < 400
    }
    return {
        operation["operationId"]
        for path, item in paths.items()
        for method, operation in item.items()
        if (path, method) not in worked
    }
