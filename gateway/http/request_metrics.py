"""The request duration histogram for ``/metrics``."""

from __future__ import annotations

import threading
from bisect import bisect_left
from collections.abc import Iterator
from itertools import accumulate
from typing import Final

from prometheus_client import CollectorRegistry, GCCollector, ProcessCollector
from prometheus_client.core import HistogramMetricFamily, Metric
from prometheus_client.registry import Collector

BUCKETS_S: Final = (0.005, 0.025, 0.1, 0.25, 1, 2.5, 10)
KNOWN_METHODS: Final = frozenset({"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS"})


class RequestTimes(Collector):
    """Collects request durations by route and status, and the process's memory, CPU time and open files.

    prometheus_client's own histogram costs several times as much per observation.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._counts: dict[tuple[str, str, str], list[int]] = {}
        self._sums_s: dict[tuple[str, str, str], float] = {}
        self.registry = CollectorRegistry()
        ProcessCollector(registry=self.registry)
        GCCollector(registry=self.registry)
        self.registry.register(self)

    def observe(self, method: str, route: str, status: int, seconds: float, count: int = 1) -> None:
        # Clients choose the method, so unknown ones share a series to bound cardinality.
        labels = (method if method in KNOWN_METHODS else "other", route, str(status))
        with self._lock:
            self._counts.setdefault(labels, [0] * (len(BUCKETS_S) + 1))[bisect_left(BUCKETS_S, seconds)] += count
            self._sums_s[labels] = self._sums_s.get(labels, 0.0) + seconds * count

    def collect(self) -> Iterator[Metric]:
        family = HistogramMetricFamily(
            "parsegate_request_seconds",
            "Request duration in seconds, by route template.",
            labels=("method", "route", "status"),
        )
        bounds = [*(str(float(bound)) for bound in BUCKETS_S), "+Inf"]
        with self._lock:
            for labels, counts in self._counts.items():
                family.add_metric(labels, list(zip(bounds, accumulate(counts), strict=True)), self._sums_s[labels])
        yield family
