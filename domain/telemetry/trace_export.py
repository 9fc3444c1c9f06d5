"""Where spans go: to an OpenTelemetry collector over HTTP, as the `OTEL_` variables say. Needs the extra ``otel``."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Final
from uuid import UUID

from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.sdk.trace.id_generator import RandomIdGenerator
from opentelemetry.sdk.trace.sampling import ALWAYS_ON

from domain.telemetry.traces import trace_correlation_id

EXPORT_TIMEOUT_S: Final = 2.0
"""For a collector that is away: a process that ends waits for it once more."""
TIMEOUT_VARIABLES: Final = {"OTEL_EXPORTER_OTLP_TIMEOUT", "OTEL_EXPORTER_OTLP_TRACES_TIMEOUT"}


class _CorrelationIdGenerator(RandomIdGenerator):
    """Gives a new trace the correlation id that is in hand."""

    def generate_trace_id(self) -> int:
        """128 bits."""
        correlation_id = trace_correlation_id.get()
        # Zero is no trace id, and collectors refuse all that comes with it.
        return (0 if correlation_id is None else UUID(correlation_id).int) or super().generate_trace_id()


def export_spans(component: str) -> Callable[[], None]:
    """Send every span of this process from now on. `OTEL_SERVICE_NAME` comes before `part`.

    Returns:
        Sends what is left, for who ends without Python's own `atexit`.
    """
    name = os.environ.get("OTEL_SERVICE_NAME") or f"parsegate-{component}"
    # A part of all traces is chosen by their ids as if those were random in each bit, which a UUID's are not.
    provider = TracerProvider(
        ALWAYS_ON, Resource.create({"service.name": name}), id_generator=_CorrelationIdGenerator()
    )
    timeout_s = None if TIMEOUT_VARIABLES & os.environ.keys() else EXPORT_TIMEOUT_S
    provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter(timeout=timeout_s)))
    trace.set_tracer_provider(provider)
    return provider.shutdown
