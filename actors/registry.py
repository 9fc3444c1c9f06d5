"""Turns the entries of `domain.wire.messages.ACTORS` into Dramatiq actors.

The entries are in `domain` because the gateway, which cannot import `actors`, routes and validates messages too.
"""

from __future__ import annotations

import inspect
import pkgutil
from collections.abc import Callable
from typing import Any
from uuid import UUID

import dramatiq
from dramatiq import Broker

from actors.aging import AgingActor
from actors.context import Context, log
from actors.transitions import current_handoff
from domain.errors import ParsegateError
from domain.wire.messages import ACTORS, ActorSpec
from models.jobs.correlation import remember_labels
from models.jobs.snapshot import Snapshot, find_snapshot


def declare_actors(broker: Broker, context: Callable[[], Context]) -> None:
    """Declare every actor on `broker`. `context` is called per message, because it exists only after start-up."""
    for name, spec in ACTORS.items():
        # Without the rate-limit middleware the option is unknown, and the client refuses calls that need a permit.
        is_limited = spec.rate_limit is not None and "rate_limit" in broker.actor_options
        options: dict[str, Any] = {"rate_limit": spec.rate_limit} if is_limited else {}
        declare = dramatiq.actor(
            actor_class=AgingActor,
            actor_name=name,
            queue_name=spec.queue,
            priority=spec.priority_delay_ms,
            broker=broker,
            throws=ParsegateError,
            **options,
        )
        declare(build_handler(spec, context))


def build_handler(spec: ActorSpec, context: Callable[[], Context]) -> Callable[..., None]:
    """Return a function that validates a message's kwargs and calls its actor's function."""
    function = pkgutil.resolve_name(spec.function)
    fields = list(spec.payload.model_fields)
    takes_snapshot = "snapshot" in inspect.signature(function).parameters

    def handle(**kwargs: Any) -> None:
        current, payload = context(), spec.payload.model_validate(kwargs)
        current.store.guard.require()  # Until then, this worker has applied neither its mode nor its budget.
        values = [payload] if len(fields) > 1 else [getattr(payload, name) for name in fields]
        if not takes_snapshot:
            function(current, *values)
        elif (snapshot := _snapshot_of(payload.job_id)) is None:  # type: ignore[attr-defined]
            log.warning("message for an unknown job dropped")
        else:
            remember_labels(snapshot.job)
            function(current, snapshot, *(values if len(fields) > 1 else ()))

    return handle


def _snapshot_of(job_id: UUID) -> Snapshot | None:
    """The snapshot that the step before has just written, or else the stored one."""
    handoff = current_handoff.get()
    if handoff is not None and handoff.snapshot is not None:
        return handoff.snapshot
    return find_snapshot(job_id)
