"""``GET /metrics``: Prometheus metrics for the whole installation."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Final

import falcon.asgi
from prometheus_client import CollectorRegistry, Gauge
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.registry import Collector

from domain.errors import StoreUnavailable
from domain.money.amounts import to_credits
from domain.money.settlement import DriftKind
from domain.ratelimit.breaker import BreakerState
from domain.wire.signatures import SIGNATURE_FAULTS
from gateway.dependencies import Dependencies
from gateway.http.threads import run_in
from gateway.openapi.description import ResponseSpec
from gateway.resource import Resource, operation
from models.admin.gauges import Gauges, read_gauges

ENDPOINT_UP: Final = {BreakerState.CLOSED: 1.0, BreakerState.HALF_OPEN: 0.5, BreakerState.OPEN: 0.0}


class Metrics(Resource, public=True):
    """``GET /metrics``. Needs no token, and contains no tenant, user or document names."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._pending_scrape: asyncio.Future[bytes] | None = None

    @operation("getMetrics", {200: ResponseSpec({CONTENT_TYPE_LATEST: str})})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get Prometheus metrics.

        While the database is unavailable, only the metrics of this process are returned.
        """
        if self._pending_scrape is None or self._pending_scrape.done():
            # The route needs no token, so concurrent scrapes share one read instead of taking a thread each.
            self._pending_scrape = asyncio.ensure_future(run_in(self._pool, self._read))
        resp.data = await asyncio.shield(self._pending_scrape)
        resp.content_type = CONTENT_TYPE_LATEST

    def _read(self) -> bytes:
        registry = CollectorRegistry()
        has_database = Gauge("parsegate_database_up", "1 if the database is reachable, else 0.", registry=registry)
        try:
            registry.register(gauge_collector(read_gauges(self._clock(), self._settings.budget_timezone)))
            has_database.set(1)
        except StoreUnavailable:
            has_database.set(0)
        return generate_latest(registry) + generate_latest(self._dependencies.times.registry)


def gauge_collector(gauges: Gauges) -> Collector:
    """Return a Prometheus collector for one reading of the gauges."""
    return _GaugeCollector(gauges)


class _GaugeCollector(Collector):
    def __init__(self, gauges: Gauges) -> None:
        self._gauges = gauges

    def collect(self) -> Iterator[Metric]:
        gauges = self._gauges
        jobs = GaugeMetricFamily("parsegate_unfinished_jobs", "Number of unfinished jobs.", labels=["state"])
        for state, count in gauges.unfinished.items():
            jobs.add_metric([state], count)
        yield jobs
        drifts = GaugeMetricFamily(
            "parsegate_unexplained_drifts", "Number of unexplained billing discrepancies.", labels=["kind"]
        )
        for kind in DriftKind:
            drifts.add_metric([kind.value], gauges.drifts.get(kind.value, 0))
        yield drifts
        for name, label in (("limit", "allowed"), ("spent", "spent"), ("reserved", "reserved")):
            family = GaugeMetricFamily(
                f"parsegate_budget_{name}_credits", f"Credits {label} in the current budget window.", labels=["budget"]
            )
            for balance in gauges.budgets:
                amount: int | None = getattr(balance, name)
                family.add_metric([str(balance.key)], float("inf") if amount is None else float(to_credits(amount)))
            yield family
        endpoints = GaugeMetricFamily(
            "parsegate_endpoint_up",
            "Circuit breaker of a provider endpoint: 1 available, 0.5 testing recovery, 0 stopped.",
            labels=["endpoint"],
        )
        for route, state in gauges.endpoints.items():
            endpoints.add_metric([route], ENDPOINT_UP[state])
        yield endpoints
        yield from self._collect_activity()

    def _collect_activity(self) -> Iterator[Metric]:
        yield GaugeMetricFamily(
            "parsegate_overdue_seconds",
            "Age of the oldest overdue work. Grows when no scheduler or no worker is running.",
            self._gauges.overdue_s,
        )
        calls = GaugeMetricFamily(
            "parsegate_provider_calls",
            "Provider calls that finished in the last five minutes. The outcome busy means HTTP 429.",
            labels=["endpoint", "outcome"],
        )
        for (route, outcome), count in self._gauges.calls.items():
            calls.add_metric([route, outcome], count)
        yield calls
        rejected = CounterMetricFamily(
            "parsegate_rejected_webhooks", "Webhooks that were rejected or had no effect.", labels=["reason"]
        )
        # Prometheus sees no increase in the first value of a series, so the reasons that raise an alert start at 0.
        for reason, count in {**dict.fromkeys(SIGNATURE_FAULTS, 0), **self._gauges.rejections}.items():
            rejected.add_metric([reason], count)
        yield rejected
