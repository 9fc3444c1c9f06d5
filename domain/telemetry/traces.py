"""OpenTelemetry tracing. A trace covers one submission, and its id is the submission's correlation id.

Messages therefore carry no trace context, and work that a webhook or the scheduler starts hours later joins the same
trace. Nothing is recorded unless the environment names a collector.
"""

import os
import time
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from typing import Final

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.trace import ProxyTracerProvider, Span, SpanKind

from domain.errors import BadSetting
lazy from domain.telemetry.trace_export import export_spans  # It needs the otel extra.

ENDPOINT_VARIABLES: Final = ("OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")

tracer: Final = trace.get_tracer("parsegate")
trace_correlation_id: Final[ContextVar[str | None]] = ContextVar("trace_correlation_id", default=None)
"""The correlation id to use as the id of a new trace."""


def configure_traces(component: str) -> Callable[[], None]:
    """Export spans to the collector named in the environment, if there is one.

    Args:
        component: such as ``gateway``. `OTEL_SERVICE_NAME` overrides it.

    Returns:
        A function that flushes pending spans. It runs automatically at exit, except in a forked process.

    Raises:
        BadSetting: the ``otel`` extra is not installed.
    """
    if not any(os.environ.get(name) for name in ENDPOINT_VARIABLES):
        return lambda: None
    try:
        return export_spans(component, trace_correlation_id.get)
    except ImportError as error:
        message = f"{ENDPOINT_VARIABLES[0]} is set, but {error.name} is not installed; install the 'otel' extra"
        raise BadSetting(message) from None


def is_traced() -> bool:
    """Return whether spans are being exported."""
    return not isinstance(trace.get_tracer_provider(), ProxyTracerProvider)


def begin_span(
    name: str,
    correlation_id: str | None,
    kind: SpanKind,
    attributes: Mapping[str, str | int],
    *,
    elapsed_s: float = 0.0,
) -> Span:
    """Start a root span, backdated by `elapsed_s`, in the trace of `correlation_id`. None starts a new trace."""
    token = trace_correlation_id.set(correlation_id)
    try:
        start_ns = time.time_ns() - int(elapsed_s * 1e9)
        return tracer.start_span(name, Context(), kind, dict(attributes), start_time=start_ns)
    finally:
        trace_correlation_id.reset(token)
