"""Declares the Dramatiq actors, each a thin wrapper around a plain function."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import dramatiq
from dramatiq import Broker

from actors.aging import AgingActor
from actors.context import Context
from actors.recovery.in_doubt import search_in_doubt
from actors.recovery.reconcile import reconcile
from actors.results.ingest import ingest_result
from actors.results.ingest_003 import ingest_003
from actors.results.refetch import refetch_result
from actors.steps.budget_check import check_budget, check_waiting
from actors.steps.erase import erase_document
from actors.steps.notify import notify
from actors.steps.send import start_parse, upload_file
from actors.steps.submit import fetch_source, submit_document
from actors.steps.versions import refresh_versions
from domain.errors import ParsegateError
from domain.job.submission import Submission
from domain.wire.messages import ACTORS, DeliveryMessage, DocumentMessage, Event003Message, EventMessage, JobMessage

_JobStep = Callable[[Context, Any], None]

_JOB_STEPS: Final[dict[str, _JobStep]] = {
    "fetch_source": fetch_source,
    "check_budget": check_budget,
    "upload_file": upload_file,
    "start_parse": start_parse,
    "search_in_doubt": search_in_doubt,
    "refetch_result": refetch_result,
}


PRIORITY_DELAY_MS: Final[dict[str, int]] = {
    "start_parse": 0,
    "upload_file": 400,
    "ingest_result": 800,
    "ingest_003": 800,
    "search_in_doubt": 800,
    "reconcile": 800,
    "refresh_versions": 800,
    "notify": 1200,
    "check_budget": 1600,
    "check_waiting": 1800,
    "fetch_source": 2000,
    "submit_document": 2000,
    "refetch_result": 2400,
    "erase_document": 2400,
}
"""Actor priorities: for how many milliseconds a prefetched message lets more urgent ones overtake it (`AgingActor`)."""
RATE_LIMITS: Final[dict[str, str]] = {
    "upload_file": "upload",
    "start_parse": "create",
    "search_in_doubt": "read",
    "reconcile": "read",
    "ingest_result": "read",
    "refetch_result": "read",
    "refresh_versions": "read",
    "erase_document": "read",
}
"""The provider route that each actor calls (`actors.middleware.rate_limit`)."""


def declare_actors(broker: Broker, context: Callable[[], Context]) -> None:
    """Declare every actor on `broker`. `context` is called per message, because it exists only after start-up."""

    def submit(**kwargs: Any) -> None:
        submit_document(context(), Submission.model_validate(kwargs))

    def ingest(**kwargs: Any) -> None:
        ingest_result(context(), EventMessage.model_validate(kwargs))

    def ingest_old(**kwargs: Any) -> None:
        ingest_003(context(), Event003Message.model_validate(kwargs))

    def deliver(**kwargs: Any) -> None:
        notify(context(), DeliveryMessage.model_validate(kwargs).delivery_id)

    def erase(**kwargs: Any) -> None:
        erase_document(context(), DocumentMessage.model_validate(kwargs).document_id)

    handlers: dict[str, Callable[..., None]] = {
        "submit_document": submit,
        "check_waiting": lambda: check_waiting(context()),
        "reconcile": lambda: reconcile(context()),
        "refresh_versions": lambda: refresh_versions(context()),
        "ingest_result": ingest,
        "ingest_003": ingest_old,
        "notify": deliver,
        "erase_document": erase,
    }
    for name, step in _JOB_STEPS.items():
        handlers[name] = _job_handler(context, step)
    for name, spec in ACTORS.items():
        declared = dramatiq.actor(
            actor_class=AgingActor,
            actor_name=name,
            queue_name=spec.queue,
            priority=PRIORITY_DELAY_MS[name],
            broker=broker,
            throws=ParsegateError,
            **_options(name, broker),
        )
        declared(handlers[name])


def _options(name: str, broker: Broker) -> dict[str, Any]:
    # Without the rate-limit middleware the option is unknown, and the client refuses calls that need a permit.
    limited = name in RATE_LIMITS and "rate_limit" in broker.actor_options
    return {"rate_limit": RATE_LIMITS[name]} if limited else {}


def _job_handler(context: Callable[[], Context], step: _JobStep) -> Callable[..., None]:
    def run(**kwargs: Any) -> None:
        step(context(), JobMessage.model_validate(kwargs).job_id)

    return run
