"""The gateway's routes, without a running server."""

from pathlib import Path

from gateway.dependencies import Dependencies, host_now
from gateway.resource import Resource
from gateway.route_table import routes
from models.storage.store import Store
from tests.support.gateway_harness import RecordingPublisher, settings_of, worker_threads


def table(folder: Path) -> dict[str, Resource]:
    with worker_threads() as pool:
        settings = settings_of()
        store = Store(str(folder))
        dependencies = Dependencies(
            settings, RecordingPublisher(), store, host_now, settings.effective_mode, pool
        )  # fmt: skip
        return dict(routes(dependencies))
