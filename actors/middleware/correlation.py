"""Adds the message's and job's ids to every log line of an actor."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from dramatiq import Broker, MessageProxy, Middleware
from structlog.contextvars import bind_contextvars, clear_contextvars

from domain.ids import DEFAULT_TENANT, internal_id, parse_caller_id
from domain.wire.dead_letters import string_headers
from domain.wire.messages import SUBMIT_ACTOR

IDS: Final = ("job_id", "document_id", "delivery_id")
LABELS: Final = ("correlation_id", "tenant")


class Correlation(Middleware):
    """Binds a message's ids, correlation id and tenant to the log context while its actor runs.

    Args:
        labels_of: looks up the correlation id and tenant of a message whose kwargs and headers lack them.
    """

    def __init__(self, labels_of: Callable[[Mapping[str, Any]], Mapping[str, str]] = lambda kwargs: {}) -> None:
        self._labels_of = labels_of

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        clear_contextvars()
        ids = {name: message.kwargs[name] for name in IDS if name in message.kwargs}
        given = {name: message.kwargs[name] for name in LABELS if message.kwargs.get(name)}
        found = {} if "correlation_id" in given else self._labels(message)
        if message.actor_name == SUBMIT_ACTOR and "document_id" in message.kwargs:
            document_id = internal_id(given.get("tenant", DEFAULT_TENANT), parse_caller_id(ids["document_id"]))
            found = {"correlation_id": str(document_id), **found}  # the job's default
        bind_contextvars(actor=message.actor_name, message_id=message.message_id, **ids, **{**found, **given})

    def after_process_message(self, broker: Broker, message: MessageProxy, **outcome: Any) -> None:
        clear_contextvars()

    after_skip_message = after_process_message

    def _labels(self, message: MessageProxy) -> Mapping[str, str]:
        headers = string_headers(getattr(message, "headers", None) or {})
        # A submission's headers come from outside Parsegate.
        if message.actor_name != SUBMIT_ACTOR and headers.keys() >= set(LABELS):
            return {name: headers[name] for name in LABELS}
        return self._labels_of(message.kwargs)
