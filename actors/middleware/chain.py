"""The middleware chain, shared by RabbitMQ and embedded mode."""

from collections.abc import Callable

from dramatiq import Middleware

from actors.context import Context
from actors.middleware.correlation import Correlation
from actors.middleware.direct_steps import DirectSteps
from actors.middleware.failures import FailureHandler
from actors.middleware.message_log import MessageLog
from actors.middleware.rate_limit import RateLimit
from actors.middleware.shutdown import StopLocalParses
from actors.middleware.tracing import Tracing
from actors.recovery.poison import record_crash
from actors.startup import check_storage
from models.jobs.correlation import labels_of


def build_middleware(context: Callable[[], Context]) -> list[Middleware]:
    """Return the middleware, outermost first. `context` is called per message: it exists only after start-up."""
    return [
        DirectSteps(context),
        Correlation(labels_of),
        MessageLog(lambda: context().clock()),
        Tracing(),
        FailureHandler(lambda: check_storage(context()), lambda kwargs, error: record_crash(context(), kwargs, error)),
        RateLimit(context),
        StopLocalParses(),
    ]
