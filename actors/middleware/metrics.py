"""What workers do, in numbers for Prometheus, if `parsegate worker --metrics-port` asks for it."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Final

from dramatiq import Middleware

PORT: Final = "dramatiq_prom_port"
"""Dramatiq's own name for where to serve."""


def exporters() -> Sequence[Middleware]:
    """Dramatiq's exporter, if it has a port: messages by actor, their times, failures and dead letters."""
    if PORT not in os.environ:
        return ()
    # Its import alone makes a folder.
    from dramatiq.middleware.prometheus import Prometheus  # noqa: PLC0415

    return (Prometheus(),)
