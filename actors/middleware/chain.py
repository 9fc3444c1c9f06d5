"""The middleware that every message passes, over RabbitMQ and embedded."""

from __future__ import annotations

from collections.abc import Callable

from dramatiq import Middleware

from actors.context import Services
from actors.middleware.correlation import Correlation
from actors.middleware.failures import Outcome
from actors.middleware.message_log import Journal
from actors.middleware.rate_limit import RateLimit
from actors.middleware.tracing import Tracing
from actors.recovery.poison import unexpected
from actors.startup import probe
from models.jobs.correlation import labels_of


def around_actors(services: Callable[[], Services]) -> list[Middleware]:
    """Outermost first: before an actor Dramatiq calls them in this order, and after it in the reverse one.

    Args:
        services: asked for with every message, since they are there only once a process has booted.
    """
    return [
        Correlation(labels_of),
        Journal(lambda: services().clock()),
        Tracing(),
        Outcome(lambda: probe(services()), lambda said, error: unexpected(services(), said, error)),
        RateLimit(services),
    ]
