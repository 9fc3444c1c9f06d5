"""Serves stored data to a command while no server runs."""

import contextlib
import logging
from collections.abc import Iterator

from domain.settings import Settings
from domain.telemetry.logs import configure_logs
from gateway.publishing.embedded_publisher import EmbeddedPublisher
from gateway.server.threaded import bind
from models.db.database import server_now
from models.storage.guard import MarkGuard
from parsegate.runtime.serving import serving, thread_pool


@contextlib.contextmanager
def running_reader(settings: Settings) -> Iterator[str]:
    """Run only the HTTP API on a free loopback port, and yield its URL. The database must be open.

    It runs no job and takes no lock, so a server can start meanwhile.
    """
    configure_logs(logging.CRITICAL)
    settings = settings.model_copy(update={"public_url": None})
    with contextlib.closing(bind("127.0.0.1", 0)) as listener, thread_pool() as pool:
        publisher = EmbeddedPublisher(lambda _message: None, pool, server_now)
        with serving(settings, publisher, pool, listener, guard=MarkGuard(settings), is_lazy=True) as server:
            yield server.url
