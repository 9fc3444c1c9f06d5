"""Creates a span for each message, in its submission's trace."""

import threading
from typing import Any

from dramatiq import Broker, MessageProxy, Middleware
from opentelemetry import context, trace
from opentelemetry.trace import Span, SpanKind, Status, StatusCode
from structlog.contextvars import get_contextvars

from domain.telemetry.traces import begin_span, is_traced


class _CurrentSpan(threading.local):
    """This thread's span, and the token that restores the previous context."""

    span: Span | None = None
    token: Any = None


class Tracing(Middleware):
    """Records a span for each message. It must come after `Correlation`, whose ids it reads."""

    def __init__(self) -> None:
        self._current = _CurrentSpan()

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        if not is_traced():
            return
        attributes = {
            "messaging.system": "rabbitmq",
            "messaging.operation.type": "process",
            "messaging.destination.name": message.queue_name,
            "messaging.message.id": message.message_id,
        }
        log_context = get_contextvars()
        ids = {f"parsegate.{name}": str(log_context[name]) for name in ("job_id", "tenant") if name in log_context}
        span = begin_span(message.actor_name, log_context.get("correlation_id"), SpanKind.CONSUMER, attributes | ids)
        self._current.span = span
        self._current.token = context.attach(trace.set_span_in_context(span))

    def after_process_message(
        self, broker: Broker, message: MessageProxy, *, result: Any = None, exception: BaseException | None = None
    ) -> None:
        span = self._current.span
        self._current.span = None
        if span is None:
            return
        context.detach(self._current.token)
        if exception is not None:
            span.set_status(Status(StatusCode.ERROR, type(exception).__name__))
        span.end()

    after_skip_message = after_process_message
