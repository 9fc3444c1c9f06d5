"""The request duration histogram for ``/metrics``."""

import threading
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator
from itertools import accumulate
from typing import Final

from prometheus_client import CollectorRegistry, GCCollector, ProcessCollector
from prometheus_client.core import HistogramMetricFamily, Metric
from prometheus_client.registry import Collector

BUCKETS_S: Final = (0.005, 0.025, 0.1, 0.25, 1, 2.5, 10)
KNOWN_METHODS: Final = frozenset({"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS"})


class RequestTimes(Collector):
    """Collects request durations by route and status, and the process's memory, CPU time and open files."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._counts = defaultdict[tuple[str, str, int], list[int]](lambda: [0] * (len(BUCKETS_S) + 1))
        self._sums_s = defaultdict[tuple[str, str, int], float](float)
        self.registry = CollectorRegistry()
        ProcessCollector(registry=self.registry)
        GCCollector(registry=self.registry)
        self.registry.register(self)

    def observe(self, method: str, route: str, status: int, seconds: float) -> None:
        # Clients choose the method, so unknown ones share a series to bound cardinality.
        labels = (method if method in KNOWN_METHODS else "other", route, status)
        with self._lock:
            self._counts[labels][bisect_left(BUCKETS_S, seconds)] += 1
            self._sums_s[labels] += seconds

    def collect(self) -> Iterator[Metric]:
        family = HistogramMetricFamily(
            "parsegate_request_seconds",
            "Request duration in seconds, by route template.",
            labels=("method", "route", "status"),
        )
        bounds = [*(str(float(bound)) for bound in BUCKETS_S), "+Inf"]
        with self._lock:
            for labels, counts in self._counts.items():
                buckets = list(zip(bounds, accumulate(counts), strict=True))
                family.add_metric([str(label) for label in labels], buckets, self._sums_s[labels])
        yield family
