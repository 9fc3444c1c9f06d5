"""Prometheus metrics for workers, enabled by `parsegate worker --metrics-port`."""

from __future__ import annotations

import os
from collections.abc import Sequence

from dramatiq import Middleware


def exporters() -> Sequence[Middleware]:
    """Return Dramatiq's Prometheus middleware if its port variable is set."""
    if "dramatiq_prom_port" not in os.environ:
        return ()
    # Importing it creates a directory.
    from dramatiq.middleware.prometheus import Prometheus  # noqa: PLC0415

    return (Prometheus(),)
