"""A message's ids and its job's labels are bound to the log context only while it is handled."""

from collections.abc import Callable, Mapping
from typing import Any, Final

import pytest
from dramatiq import Broker, Message, MessageProxy
from dramatiq.brokers.stub import StubBroker
from structlog.contextvars import bind_contextvars, clear_contextvars, get_contextvars

from actors.broker import DeliveredMessage
from actors.middleware.correlation import Correlation
from domain.job.submission import Submission

JOB_LABELS: Final = {"correlation_id": "c-1", "tenant": "acme"}
BROKER: Broker = StubBroker(middleware=[])


def message(**kwargs: Any) -> MessageProxy:
    return MessageProxy(Message("parse", "start_parse", (), kwargs, {}))


def bound(correlation: Correlation, **kwargs: Any) -> Mapping[str, Any]:
    """Return the log context during a message, starting from a stale context."""
    bind_contextvars(job_id="another", correlation_id="another", why="left over")
    correlation.before_process_message(BROKER, message(**kwargs))
    now = dict(get_contextvars())
    assert (now.pop("actor"), len(now.pop("message_id"))) == ("start_parse", 36)
    return now


def job_labels(said: Mapping[str, Any]) -> Mapping[str, str]:
    return JOB_LABELS


def no_labels(said: Mapping[str, Any]) -> Mapping[str, str]:
    return {}


@pytest.mark.parametrize(
    ("labels_of", "said", "found"),
    [
        (job_labels, {"job_id": "j"}, {"job_id": "j", **JOB_LABELS}),
        (job_labels, {"delivery_id": "d"}, {"delivery_id": "d", **JOB_LABELS}),
        (no_labels, {"document_id": "d", "correlation_id": "c"}, {"document_id": "d", "correlation_id": "c"}),
        (job_labels, {"correlation_id": "c", "tenant": "t"}, {"correlation_id": "c", "tenant": "t"}),
        (job_labels, {"correlation_id": None}, JOB_LABELS),
        (no_labels, {"job_id": "j"}, {"job_id": "j"}),
    ],
)
def test_the_ids_of_a_message_are_bound(
    labels_of: Callable[[Mapping[str, Any]], Mapping[str, str]], said: dict[str, Any], found: dict[str, str]
) -> None:
    assert bound(Correlation(labels_of), **said) == found


@pytest.mark.parametrize("document_id", ["12345", "11111111-2222-4333-8444-555555555555"])
def test_correlation_id_defaults_to_document_uuid(document_id: str) -> None:
    """The job created from the submission uses the same default."""
    kwargs = {"document_id": document_id, "tenant": "acme"}
    proxy = MessageProxy(Message("submit", "submit_document", (), kwargs, {}))
    Correlation(no_labels).before_process_message(BROKER, proxy)
    assert get_contextvars()["correlation_id"] == str(Submission(**kwargs).document_uuid)


def test_log_context_is_cleared_after_a_message() -> None:
    """Whether the message was handled or skipped."""
    correlation = Correlation(job_labels)
    for forget in (correlation.after_process_message, correlation.after_skip_message):
        bound(correlation, job_id="j")
        forget(BROKER, message())
        assert get_contextvars() == {}
    clear_contextvars()


@pytest.mark.parametrize(("actor", "tenant"), [("start_parse", "from header"), ("submit_document", "acme")])
def test_headers_replace_the_lookup_except_on_a_submission(actor: str, tenant: str) -> None:
    headers = {"correlation_id": "c-2", "tenant": "from header"}
    delivered = DeliveredMessage(Message("parse", actor, (), {"job_id": "j"}, {}), None, 0, headers)
    Correlation(job_labels).before_process_message(BROKER, delivered)
    assert get_contextvars()["tenant"] == tenant
    clear_contextvars()
