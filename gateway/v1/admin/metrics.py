"""``GET /metrics``: Prometheus metrics for the whole installation."""

import asyncio
from collections.abc import Iterator
from typing import Final

import falcon.asgi
from prometheus_client import CollectorRegistry, Gauge
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.registry import Collector

from domain.job.states import FINAL, JobState
from domain.money.amounts import to_credits
from domain.money.settlement import DriftKind
from domain.ratelimit.breaker import BreakerState
from domain.wire.signatures import SIGNATURE_FAULTS
from gateway.dependencies import Dependencies
from gateway.openapi.description import ResponseSpec
from gateway.resource import Resource, operation, requires
from gateway.v1.admin.latest_saving import LatestSaving
from gateway.v1.admin.shared_read import SharedRead
from models.admin.gauges import Gauges, read_gauges
from models.admin.tokens import TokenScope
from models.db.database import is_read_only
from models.money.usage import UsageRow
from models.storage.write_check import refuses_uploads
from models.trial.open_data import is_trial

DATABASE_UP: Final = "1 if this gateway can use the database, or 0 if it is unreachable, stuck or read-only."
STORE_WRITABLE: Final = "1 if this gateway can store uploads, or 0, as on a full disk."
MAX_LATE_S: Final = 120.0
"""A database that gives no figures for this long, as with a locked table, is more than slow."""
ENDPOINT_UP: Final = {BreakerState.CLOSED: 1.0, BreakerState.HALF_OPEN: 0.5, BreakerState.OPEN: 0.0}


class Metrics(Resource):
    """``GET /metrics``. It shows the installation's spending, but no tenant, user or document names."""

    is_open_locally = True

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._pending_scrape: asyncio.Future[bytes] | None = None
        self._probe = SharedRead(dependencies.probe_pool, _accepts_writes)
        self._gauges = SharedRead(dependencies.pool, self._read_gauges)
        self._saving = LatestSaving(dependencies)

    @requires(TokenScope.ADMIN)
    @operation("getMetrics", {200: ResponseSpec({CONTENT_TYPE_LATEST: str})})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get Prometheus metrics.

        No token is needed for a request that is not forwarded, and comes from a loopback or private address.
        While the database is unavailable, only the metrics of this process are returned.
        """
        if self._pending_scrape is None or self._pending_scrape.done():
            # A local scrape needs no token, so concurrent scrapes share one read instead of taking a thread each.
            self._pending_scrape = asyncio.ensure_future(self._scrape())
        resp.data = await asyncio.shield(self._pending_scrape)
        resp.content_type = CONTENT_TYPE_LATEST

    async def _scrape(self) -> bytes:
        probe, gauges, saving, store_problem = await asyncio.gather(
            self._probe.get(),
            self._gauges.get(),
            self._saving.get(),
            asyncio.to_thread(self._dependencies.store_status.problem),
        )
        accepts_writes = probe.is_current and bool(probe.value)
        is_stuck = gauges.late_s is not None and gauges.late_s > MAX_LATE_S
        is_database_up = accepts_writes and not is_stuck
        registry = CollectorRegistry()
        Gauge("parsegate_database_up", DATABASE_UP, registry=registry).set(is_database_up)
        # A slow database keeps its previous figures, so that their alerts do not flap.
        if gauges.value is not None and (gauges.is_current or is_database_up):
            registry.register(gauge_collector(gauges.value, saving))
        Gauge("parsegate_store_writable", STORE_WRITABLE, registry=registry).set(not refuses_uploads(store_problem))
        return await asyncio.to_thread(self._render, registry)

    def _read_gauges(self) -> Gauges:
        return read_gauges(self._clock(), self._settings.budget_timezone)

    def _render(self, registry: CollectorRegistry) -> bytes:
        return generate_latest(registry) + generate_latest(self._dependencies.times.registry)


def _accepts_writes() -> bool:
    return not is_read_only()


def gauge_collector(gauges: Gauges, saving: UsageRow | None) -> Collector:
    """Return a Prometheus collector for one reading of the gauges. An unknown saving is omitted."""
    return _GaugeCollector(gauges, saving)


class _GaugeCollector(Collector):
    def __init__(self, gauges: Gauges, saving: UsageRow | None) -> None:
        self._gauges = gauges
        self._saving = saving

    def collect(self) -> Iterator[Metric]:
        gauges = self._gauges
        jobs = GaugeMetricFamily("parsegate_unfinished_jobs", "Number of unfinished jobs.", labels=["state"])
        for job_state in JobState:
            if job_state not in FINAL:
                jobs.add_metric([job_state.value], gauges.unfinished.get(job_state.value, 0))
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
        yield GaugeMetricFamily(
            "parsegate_provider_out_of_credits",
            "1 while the provider account has no credits, else 0.",
            int(gauges.is_out_of_credits),
        )
        yield GaugeMetricFamily(
            "parsegate_disabled_receivers", "Number of disabled callback receivers.", gauges.disabled_receivers
        )
        yield from self._collect_saving()
        yield from self._collect_activity()

    def _collect_saving(self) -> Iterator[Metric]:
        if self._saving is None:
            return
        # Gauges, because a later request or a corrected bill can lower the saving.
        for unit, amount in (("credits", to_credits(self._saving.saved)), ("usd", self._saving.saved_usd)):
            saved = GaugeMetricFamily(
                f"parsegate_saved_{unit}",
                f"The usage report's saved_{unit}, over all time. It can fall.",
                labels=["simulated"],
            )
            saved.add_metric([str(is_trial()).lower()], float(amount))
            yield saved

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
        failed = CounterMetricFamily("parsegate_failed_jobs", "Jobs that failed or were rejected.", labels=["state"])
        for state, count in self._gauges.failures.items():
            failed.add_metric([state], count)
        yield failed
