"""Every actor, with its function, priority and rate limit. Start here.

`BINDINGS` takes the place of ``@dramatiq.actor``, because the same functions are declared on two brokers: RabbitMQ's
for ``dramatiq actors``, and the embedded one for ``parsegate up``.

A document goes through `submit_document`, `check_budget`, `upload_file`, `start_parse` and `ingest_result`.

Each actor's queue and payload are set in `domain.wire.messages.ACTORS`, because the gateway, which cannot import
`actors`, routes and validates messages too.
"""

from collections.abc import Callable, Mapping
from dataclasses import KW_ONLY, dataclass
from typing import Any, Final

import dramatiq
from dramatiq import Broker

from actors.adapters import (
    Adapter,
    with_delivery_id,
    with_document_id,
    with_job_id,
    with_payload,
    with_snapshot,
    without_payload,
)
from actors.aging import AgingActor
from actors.context import Context
from actors.notify import notify
from actors.recovery.in_doubt import search_in_doubt
from actors.recovery.missing_files import fetch_missing_files
from actors.recovery.reconcile import reconcile
from actors.recovery.refetch import refetch_result
from actors.recovery.zero_costs import recheck_zero_costs
from actors.steps.budget_check import check_budget, check_waiting
from actors.steps.erase import erase_document
from actors.steps.file_versions import review_versions
from actors.steps.ingest import ingest_result
from actors.steps.ingest_003 import ingest_003
from actors.steps.send import start_parse, upload_file
from actors.steps.submit import fetch_source, receive_submission
from actors.steps.versions import refresh_versions
from domain.errors import ParsegateError
from domain.ratelimit.policy import EndpointGroup
from domain.wire.messages import ACTORS, ActorName, Event003Message, EventMessage
from domain.wire.submit_message import SubmitMessage


@dataclass(frozen=True)
class Binding:
    """How a worker runs an actor.

    Attributes:
        adapter: the actor's function, and what it takes from a message.
        priority_delay_ms: how long a prefetched message lets more urgent ones overtake it.
        rate_limit: the provider routes that the actor calls, if any. All workers share their limit.
    """

    adapter: Adapter[Any]
    _: KW_ONLY
    priority_delay_ms: int
    rate_limit: EndpointGroup | None = None


BINDINGS: Final[Mapping[ActorName, Binding]] = {
    # Queue "submit": create the job, and store its document.
    "submit_document": Binding(with_payload(receive_submission, SubmitMessage), priority_delay_ms=2000),
    "fetch_source": Binding(with_snapshot(fetch_source), priority_delay_ms=2000),
    # Queue "budget-check": price the job, and reserve its cost.
    "check_budget": Binding(with_snapshot(check_budget), priority_delay_ms=1600),
    "check_waiting": Binding(without_payload(check_waiting), priority_delay_ms=1800),
    # Queue "parse": send the document to the provider, and follow its job there.
    "upload_file": Binding(with_snapshot(upload_file), priority_delay_ms=400, rate_limit=EndpointGroup.UPLOAD),
    "start_parse": Binding(with_snapshot(start_parse), priority_delay_ms=0, rate_limit=EndpointGroup.CREATE),
    "search_in_doubt": Binding(with_job_id(search_in_doubt), priority_delay_ms=800, rate_limit=EndpointGroup.READ),
    "reconcile": Binding(without_payload(reconcile), priority_delay_ms=800, rate_limit=EndpointGroup.READ),
    # Queue "result-ingest": store the result, settle its cost, and do the upkeep.
    "ingest_result": Binding(
        with_payload(ingest_result, EventMessage), priority_delay_ms=800, rate_limit=EndpointGroup.READ
    ),
    "ingest_003": Binding(with_payload(ingest_003, Event003Message), priority_delay_ms=800),
    "refetch_result": Binding(with_job_id(refetch_result), priority_delay_ms=2400, rate_limit=EndpointGroup.READ),
    "fetch_missing_files": Binding(
        with_job_id(fetch_missing_files), priority_delay_ms=2400, rate_limit=EndpointGroup.READ
    ),
    "recheck_zero_costs": Binding(
        with_job_id(recheck_zero_costs), priority_delay_ms=2400, rate_limit=EndpointGroup.READ
    ),
    "refresh_versions": Binding(
        without_payload(refresh_versions), priority_delay_ms=800, rate_limit=EndpointGroup.READ
    ),
    "review_versions": Binding(with_job_id(review_versions), priority_delay_ms=1200),
    "erase_document": Binding(with_document_id(erase_document), priority_delay_ms=2400, rate_limit=EndpointGroup.READ),
    # Queue "notify": deliver callbacks and events.
    "notify": Binding(with_delivery_id(notify), priority_delay_ms=1200),
}


def declare_actors(broker: Broker, context: Callable[[], Context]) -> None:
    """Declare every actor on `broker`. `context` is called per message, because it exists only after start-up."""
    for name, spec in ACTORS.items():
        binding = BINDINGS[name]
        options: dict[str, Any] = {}
        # Without the rate-limit middleware the option is unknown, and the client refuses calls that need a permit.
        if binding.rate_limit is not None and "rate_limit" in broker.actor_options:
            options["rate_limit"] = binding.rate_limit
        declare = dramatiq.actor(
            actor_class=AgingActor,
            actor_name=name,
            queue_name=spec.queue,
            priority=binding.priority_delay_ms,
            broker=broker,
            throws=ParsegateError,
            **options,
        )
        declare(build_handler(name, context))


def build_handler(name: ActorName, context: Callable[[], Context]) -> Callable[..., None]:
    """Return a function that validates a message's kwargs and calls its actor's function."""
    adapter = BINDINGS[name].adapter

    def handle(**kwargs: Any) -> None:
        current = context()
        payload = adapter.payload.model_validate(kwargs)
        current.store.guard.require()  # Until then, this worker has applied neither its mode nor its budget.
        adapter.call(current, payload)

    return handle
