"""Prometheus metrics for workers, enabled by `parsegate worker --metrics-port`."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Final

from dramatiq import Middleware

PORT: Final = "dramatiq_prom_port"
"""The environment variable that Dramatiq reads the port from."""


def exporters() -> Sequence[Middleware]:
    """Return Dramatiq's Prometheus middleware if a port is set."""
    if PORT not in os.environ:
        return ()
    # Importing it creates a directory.
    from dramatiq.middleware.prometheus import Prometheus  # noqa: PLC0415

    return (Prometheus(),)
