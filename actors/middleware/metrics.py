"""Prometheus metrics for workers, enabled by `parsegate worker --metrics-port`."""

from __future__ import annotations

import os
from collections.abc import Sequence

from dramatiq import Broker, Middleware

from domain.wire.messages import ACTORS


def exporters() -> Sequence[Middleware]:
    """Return Dramatiq's Prometheus middleware if its port variable is set."""
    if "dramatiq_prom_port" not in os.environ:
        return ()
    # Importing it creates a directory.
    from dramatiq.middleware.prometheus import Prometheus  # noqa: PLC0415

    class CountingFromZero(Prometheus):
        """Prometheus sees no increase in the first value of a series, so each actor's counters start at 0."""

        def after_process_boot(self, broker: Broker) -> None:
            super().after_process_boot(broker)  # type: ignore[no-untyped-call]
            for counter in (self.total_messages, self.total_errored_messages, self.total_rejected_messages):
                for name, actor in ACTORS.items():
                    counter.labels(actor.queue, name)

    return (CountingFromZero(),)
