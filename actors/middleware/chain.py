"""The middleware that every message passes, over RabbitMQ and embedded."""

from __future__ import annotations

from collections.abc import Callable

from dramatiq import Middleware

from actors.context import Context
from actors.middleware.correlation import Correlation
from actors.middleware.failures import FailureHandler
from actors.middleware.message_log import MessageLog
from actors.middleware.rate_limit import RateLimit
from actors.middleware.tracing import Tracing
from actors.recovery.poison import record_crash
from actors.startup import check_storage
from models.jobs.correlation import labels_of


def build_middleware(context: Callable[[], Context]) -> list[Middleware]:
    """Outermost first: before an actor Dramatiq calls them in this order, and after it in the reverse one.

    Args:
        services: asked for with every message, since they are there only once a process has booted.
    """
    return [
        Correlation(labels_of),
        MessageLog(lambda: context().clock()),
        Tracing(),
        FailureHandler(lambda: check_storage(context()), lambda kwargs, error: record_crash(context(), kwargs, error)),
        RateLimit(context),
    ]
