"""One trace across HTTP, RabbitMQ and the provider, as a collector gets it."""

import gzip
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Final
from uuid import UUID

import httpx
import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span

from tests.support.samples.fifty_documents import LIMIT_S
from tests.support.system.installation import Start, installation
from tests.support.system.processes import Program

TRACE: Final = "4bf92f3577b34da6a3ce929d0e0e4736"
CALLER: Final = f"00-{TRACE}-00f067aa0ba902b7-01"
FILE: Final = {"file": ("note.txt", b"Traced all the way.")}


class Collector(ThreadingHTTPServer):
    """Takes in what is sent to ``/v1/traces``: each span with its service's name."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.spans: list[tuple[str, Span]] = []

    @property
    def url(self) -> str:
        """Its address."""
        return f"http://127.0.0.1:{self.server_port}"

    def trace(self, trace_id: str) -> dict[str, tuple[str, Span]]:
        """The spans of a trace by name."""
        return {span.name: (service, span) for service, span in self.spans if span.trace_id.hex() == trace_id}


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.headers.get("Content-Encoding") == "gzip":
            body = gzip.decompress(body)
        assert isinstance(self.server, Collector)
        for resource in ExportTraceServiceRequest.FromString(body).resource_spans:
            attributes = {pair.key: pair.value.string_value for pair in resource.resource.attributes}
            for scope in resource.scope_spans:
                self.server.spans.extend((attributes["service.name"], span) for span in scope.spans)
        self.send_response(200)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        """Nothing."""


@pytest.fixture
def collector() -> Iterator[Collector]:
    with Collector() as server:
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


def test_submission_continues_the_callers_trace(
    start_program: Start, amqp_url: str, postgres_url: str, tmp_path: Path, collector: Collector
) -> None:
    """From the request over three queues to the provider and back by its webhook, in three processes.

    The worker sends nothing before it ends: what was left then must be there too.
    """
    env = {"OTEL_EXPORTER_OTLP_ENDPOINT": collector.url, "OTEL_BSP_SCHEDULE_DELAY": "100"}
    with installation(start_program, amqp_url, postgres_url, tmp_path, workers=(), **env) as system:
        worker = start_program("worker", environment={**system.settings, "OTEL_BSP_SCHEDULE_DELAY": "3600000"})
        answer = system.http.post("/v1/documents", files=FILE, headers={"traceparent": CALLER})
        assert answer.headers["Correlation-Id"] == str(UUID(TRACE))
        until, job = time.monotonic() + LIMIT_S, answer.json()["job_id"]
        while system.http.get(f"/v1/documents/{job}").json()["state"] != "completed":
            assert time.monotonic() < until
            time.sleep(0.05)
        assert "ingest_result" not in collector.trace(TRACE)
        assert worker.stop() == 0
    found = collector.trace(TRACE)
    wanted = {
        "POST /v1/documents": "parsegate-gateway",
        "check_budget": "parsegate-worker",
        "POST /api/v1/beta/files": "parsegate-worker",
        "POST /api/v2/parse": "parsegate-worker",
        "ingest_result": "parsegate-worker",
    }
    assert {name: found[name][0] for name in wanted} == wanted
    within = {span.span_id: name for name, (_, span) in found.items()}
    assert within[found["POST /api/v2/parse"][1].parent_span_id] == "start_parse"
    assert within[found["POST /api/v1/beta/files"][1].parent_span_id] == "upload_file"
    secrets = ("llx-test", system.settings["PARSEGATE_SECRET_KEY"])
    assert not [span for _, span in collector.spans if any(secret in str(span) for secret in secrets)]


def test_unreachable_collector_delays_neither_jobs_nor_shutdown(tmp_path: Path) -> None:
    env = {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:9", "PARSEGATE_DAILY_BUDGET_USD": "1"}
    with Program("up", "--simulator", "--port", "0", folder=tmp_path, environment=env) as up:
        url = up.ready_url()
        token = (tmp_path / "parsegate-data" / "admin-token").read_text().strip()
        with httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token}"}) as http:
            job = http.post("/v1/documents", files=FILE).json()["job_id"]
            until = time.monotonic() + LIMIT_S
            while http.get(f"/v1/documents/{job}").json()["state"] != "completed":
                assert time.monotonic() < until, up.output
                time.sleep(0.05)
        began = time.monotonic()
        assert up.stop() == 0
        assert time.monotonic() - began < 10
