"""What is bound to the log while a message is handled: its ids and its order's labels, and nothing after it."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

import pytest
from dramatiq import Broker, Message, MessageProxy
from dramatiq.brokers.stub import StubBroker
from structlog.contextvars import bind_contextvars, clear_contextvars, get_contextvars

from actors.broker import DeliveredMessage
from actors.middleware.correlation import Correlation

OF_THE_JOB: Final = {"correlation_id": "c-1", "tenant": "acme"}
BROKER: Broker = StubBroker(middleware=[])


def message(**said: Any) -> MessageProxy:
    return MessageProxy(Message("parse", "start_parse", (), said, {}))


def bound(correlation: Correlation, **said: Any) -> Mapping[str, Any]:
    """What is bound while a message is handled, after whatever was bound before it."""
    bind_contextvars(job_id="another", correlation_id="another", why="left over")
    correlation.before_process_message(BROKER, message(**said))
    now = dict(get_contextvars())
    assert (now.pop("actor"), len(now.pop("message_id"))) == ("start_parse", 36)
    return now


def of_the_job(said: Mapping[str, Any]) -> Mapping[str, str]:
    return OF_THE_JOB


def nothing(said: Mapping[str, Any]) -> Mapping[str, str]:
    return {}


@pytest.mark.parametrize(
    ("labels_of", "said", "found"),
    [
        (of_the_job, {"job_id": "j"}, {"job_id": "j", **OF_THE_JOB}),
        (of_the_job, {"delivery_id": "d"}, {"delivery_id": "d", **OF_THE_JOB}),
        (nothing, {"document_id": "d", "correlation_id": "c"}, {"document_id": "d", "correlation_id": "c"}),
        (of_the_job, {"correlation_id": "c", "tenant": "t"}, {"correlation_id": "c", "tenant": "t"}),
        (of_the_job, {"correlation_id": None}, OF_THE_JOB),
        (nothing, {"job_id": "j"}, {"job_id": "j"}),
    ],
)
def test_the_ids_of_a_message_are_bound(
    labels_of: Callable[[Mapping[str, Any]], Mapping[str, str]], said: dict[str, Any], found: dict[str, str]
) -> None:
    assert bound(Correlation(labels_of), **said) == found


def test_an_order_without_a_correlation_id_has_its_documents() -> None:
    """As the job that is made of it."""
    said = MessageProxy(Message("submit", "submit_document", (), {"document_id": "d"}, {}))
    Correlation(nothing).before_process_message(BROKER, said)
    assert get_contextvars()["correlation_id"] == "d"


def test_nothing_stays_bound() -> None:
    """Whether the message was handled or skipped."""
    correlation = Correlation(of_the_job)
    for forget in (correlation.after_process_message, correlation.after_skip_message):
        bound(correlation, job_id="j")
        forget(BROKER, message())
        assert get_contextvars() == {}
    clear_contextvars()


@pytest.mark.parametrize(("actor", "tenant"), [("start_parse", "from header"), ("submit_document", "acme")])
def test_headers_replace_the_lookup_except_on_a_submission(actor: str, tenant: str) -> None:
    headers = {"correlation_id": "c-2", "tenant": "from header"}
    delivered = DeliveredMessage(Message("parse", actor, (), {"job_id": "j"}, {}), None, 0, headers)
    Correlation(of_the_job).before_process_message(BROKER, delivered)
    assert get_contextvars()["tenant"] == tenant
    clear_contextvars()
