"""Export spans over OTLP/HTTP, configured by the `OTEL_` variables. Requires the ``otel`` extra."""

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

EXPORT_TIMEOUT_S: Final = 2.0
"""Kept short, because an exiting process waits this long for an unavailable collector."""
TIMEOUT_VARIABLES: Final = {"OTEL_EXPORTER_OTLP_TIMEOUT", "OTEL_EXPORTER_OTLP_TRACES_TIMEOUT"}


class _CorrelationIdGenerator(RandomIdGenerator):
    """Uses the current correlation id as the trace id."""

    def __init__(self, current_correlation_id: Callable[[], str | None]) -> None:
        self._current_correlation_id = current_correlation_id

    def generate_trace_id(self) -> int:
        correlation_id = self._current_correlation_id()
        # Zero is an invalid trace id, and collectors reject the whole batch that contains it.
        return (0 if correlation_id is None else UUID(correlation_id).int) or super().generate_trace_id()


def export_spans(component: str, current_correlation_id: Callable[[], str | None]) -> Callable[[], None]:
    """Start exporting this process's spans. Return a flush function for processes that exit without `atexit`."""
    name = os.environ.get("OTEL_SERVICE_NAME") or f"parsegate-{component}"
    # Ratio sampling assumes that every bit of a trace id is random, which is not true of a UUID.
    provider = TracerProvider(
        ALWAYS_ON, Resource.create({"service.name": name}), id_generator=_CorrelationIdGenerator(current_correlation_id)
    )
    timeout_s = None if TIMEOUT_VARIABLES & os.environ.keys() else EXPORT_TIMEOUT_S
    provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter(timeout=timeout_s)))
    trace.set_tracer_provider(provider)
    return provider.shutdown
