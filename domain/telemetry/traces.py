"""Spans for OpenTelemetry. A trace is all that is done for one order: its id is the order's correlation id.

So nothing has to travel with a message, and what an event or the clock brings about hours later is found with the rest.
Without a collector's address in the environment nothing is recorded.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from typing import Final

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.trace import ProxyTracerProvider, Span, SpanKind

from domain.errors import BadSetting

ENDPOINT_VARIABLES: Final = ("OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
"""OpenTelemetry's own names for where a collector is."""

tracer: Final = trace.get_tracer("parsegate")
trace_correlation_id: Final[ContextVar[str | None]] = ContextVar("in_hand", default=None)
"""The correlation id that a new trace gets."""


def configure_traces(component: str) -> Callable[[], None]:
    """Send spans to the collector that the environment names, if it names one.

    Args:
        part: of Parsegate, such as ``gateway``; `OTEL_SERVICE_NAME` may say otherwise.

    Returns:
        Sends what is left. It is called at the end of a process by itself, but not of one that was forked.

    Raises:
        BadSetting: the extra ``otel`` is not installed.
    """
    if not any(os.environ.get(name) for name in ENDPOINT_VARIABLES):
        return lambda: None
    try:
        from domain.telemetry.trace_export import export_spans  # noqa: PLC0415 - needs an extra
    except ImportError as error:
        message = f"{ENDPOINT_VARIABLES[0]} is set, but {error.name} is not installed; install the 'otel' extra"
        raise BadSetting(message) from None
    return export_spans(component)


def is_traced() -> bool:
    """True if spans go anywhere."""
    return not isinstance(trace.get_tracer_provider(), ProxyTracerProvider)


def begin_span(
    name: str,
    correlation_id: str | None,
    kind: SpanKind,
    attributes: Mapping[str, str | int],
    *,
    elapsed_s: float = 0.0,
) -> Span:
    """A span in the trace of an order, within no other one.

    Args:
        correlation_id: the order's; None: a trace of its own.
        ago_s: for how many seconds it has been going on.
    """
    token = trace_correlation_id.set(correlation_id)
    try:
        start_ns = time.time_ns() - int(elapsed_s * 1e9)
        return tracer.start_span(name, Context(), kind, dict(attributes), start_time=start_ns)
    finally:
        trace_correlation_id.reset(token)
