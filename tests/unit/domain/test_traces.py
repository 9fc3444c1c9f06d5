"""Spans belong to their submission's trace, and none are recorded without a collector."""

import asyncio
import sys
import time

import falcon.asgi
import falcon.testing
import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import SpanKind, use_span

from domain.telemetry import traces
from domain.telemetry.traces import ENDPOINT_VARIABLES, begin_span, configure_traces, is_traced, trace_correlation_id
from gateway.http.middleware import RequestLog
from gateway.http.request_metrics import RequestTimes
from tests.support.system.processes import run_in


@pytest.fixture(autouse=True)
def tracer(monkeypatch: pytest.MonkeyPatch) -> None:
    """Install a recording tracer. The default one records only when a collector is configured."""
    for name in ENDPOINT_VARIABLES:
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(traces, "tracer", TracerProvider().get_tracer("tests"))


def test_span_has_no_parent_and_is_backdated() -> None:
    with use_span(begin_span("around", None, SpanKind.SERVER, {})):
        span = begin_span("start_parse", "c-1", SpanKind.CONSUMER, {"tenant": "acme", "tries": 2}, elapsed_s=5.0)
    assert isinstance(span, ReadableSpan)
    assert (span.name, span.kind, span.parent) == ("start_parse", SpanKind.CONSUMER, None)
    assert span.attributes == {"tenant": "acme", "tries": 2}
    assert span.start_time is not None
    assert 5.0 <= (time.time_ns() - span.start_time) / 1e9 < 15.0


def test_trace_correlation_id_is_set_only_while_starting_the_span(monkeypatch: pytest.MonkeyPatch) -> None:
    seen = []

    class Asking:
        def start_span(self, *_: object, **__: object) -> None:
            seen.append(trace_correlation_id.get())
            raise OSError

    monkeypatch.setattr(traces, "tracer", Asking())
    with pytest.raises(OSError):
        begin_span("x", "c-1", SpanKind.SERVER, {})
    assert (seen, trace_correlation_id.get()) == (["c-1"], None)


def test_without_a_collector_nothing_is_recorded() -> None:
    configure_traces("worker")()
    assert not is_traced()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"])
def test_collector_without_the_otel_extra_is_reported(name, tmp_path):
    missing = "opentelemetry.exporter.otlp.proto.http.trace_exporter"
    # Another process, because this one may have resolved the lazy import.
    program = f"""
import os, sys
os.environ[{name!r}] = "http://127.0.0.1:1"
sys.modules[{missing!r}] = None
from domain.telemetry.traces import configure_traces
configure_traces("worker")
"""
    error = run_in(tmp_path, sys.executable, "-c", program).stderr.splitlines()[-1]
    for part in ("BadSetting", "OTEL_EXPORTER_OTLP_ENDPOINT", missing, "'otel'"):
        assert part in error


def test_each_request_gets_a_span_except_metrics_scrapes(monkeypatch: pytest.MonkeyPatch) -> None:
    spans, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(spans))
    monkeypatch.setattr(trace, "get_tracer_provider", lambda: provider)
    monkeypatch.setattr(traces, "tracer", provider.get_tracer("tests"))
    log = RequestLog(lambda: 107.5, RequestTimes())

    async def respond():
        for route in ("/webhooks/llamaparse/{job_id}", "/webhooks/llamaparse/{job_id}", "/metrics"):
            req, resp = falcon.testing.create_asgi_req(method="POST"), falcon.asgi.Response()
            req.uri_template, req.context.started, resp.status = route, 100.0, 204
            await log.process_response(req, resp, None, True)

    asyncio.run(respond())
    first, second = spans.get_finished_spans()
    assert first.name == second.name == "POST /webhooks/llamaparse/{job_id}"
    assert first.attributes is not None
    assert first.attributes["http.response.status_code"] == 204
    assert first.start_time is not None
    assert first.end_time is not None
    assert round((first.end_time - first.start_time) / 1e9, 1) == 7.5
