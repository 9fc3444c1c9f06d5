"""Worker startup, shutdown and tracing."""

import threading

import dramatiq
import pytest
from dramatiq import Middleware
from dramatiq.brokers.stub import StubBroker
from dramatiq.middleware import SkipMessage
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from structlog.testing import capture_logs

from actors.middleware.shutdown import FastShutdown
from actors.middleware.tracing import Tracing
from actors.startup import Startup
from domain.errors import StoreUnavailable
from domain.telemetry import traces


def test_worker_that_never_booted_stops_cleanly(caplog: pytest.LogCaptureFixture) -> None:
    boot = Startup()
    worker = dramatiq.Worker(StubBroker(middleware=[boot]), worker_threads=1)
    worker.start()
    with pytest.raises(StoreUnavailable):
        boot.context()
    worker.stop()
    assert [record.message for record in caplog.records if "Unexpected failure" in record.message] == []


def test_shutdown_does_not_wait_for_a_slow_actor() -> None:
    began, may_end = threading.Event(), threading.Event()
    broker = StubBroker(middleware=[FastShutdown(finish_s=0.05)])

    @dramatiq.actor(broker=broker)
    def slow() -> None:
        began.set()
        may_end.wait(20)

    worker = dramatiq.Worker(broker, worker_threads=2, worker_timeout=20)
    worker.start()
    slow.send()
    assert began.wait(20)
    threads = list(worker.workers)
    with capture_logs() as lines:
        worker.stop()
    left = [thread for thread in threads if thread.is_alive()]
    may_end.set()
    for thread in left:
        thread.join(20)
    assert (len(left), [line["messages"] for line in lines]) == (1, [1])


def test_a_trace_shows_which_messages_failed(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    """A message that is skipped before tracing starts has no span."""

    class Skipping(Middleware):
        def before_process_message(self, broker: dramatiq.Broker, message: dramatiq.MessageProxy) -> None:
            if message.kwargs["how"] == "skipped":
                raise SkipMessage("not now")

    kept, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(kept))
    monkeypatch.setattr(traces, "tracer", provider.get_tracer("tests"))
    monkeypatch.setattr("opentelemetry.trace.get_tracer_provider", lambda: provider)
    broker = StubBroker(middleware=[Skipping(), Tracing()])

    @dramatiq.actor(broker=broker)
    def act(how: str) -> None:
        if how == "fails":
            raise LookupError(how)

    worker = dramatiq.Worker(broker, worker_threads=1, worker_timeout=20)
    worker.start()
    for how in ("skipped", "works", "fails"):
        act.send(how=how)
        broker.join(act.queue_name, fail_fast=False, timeout=20_000)
        worker.join()
    worker.stop()
    assert [(span.status.status_code.name, span.status.description) for span in kept.get_finished_spans()] == [
        ("UNSET", None),
        ("ERROR", "LookupError"),
    ]
    assert [record.message for record in caplog.records if "Unexpected failure" in record.message] == []
