"""Fault scenarios. Each one repairs what it broke and reports when it did."""

import json
import os
import signal
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import cycle
from random import Random
from typing import Final
from uuid import UUID

import psycopg

from actors.context import LEASE
from actors.recovery.in_doubt import MAX_CREATE_CALL_S
from tests.chaos.site import SETTINGS, Distributed, Site
from tests.support.gateway_harness import sign
from tests.support.system.installation import SECRET_KEY
from tests.support.system.processes import Program
from tests.support.waiting import until

USUAL_S: Final = 30.0
BROKER_BACK_S: Final = 20.0
"""Consumers reconnect within eight seconds, and unsent messages are retried every three."""
RESTARTED_S: Final = 60.0
"""Where a node of RabbitMQ was started again; its own start counts."""
PROVIDER_S: Final = 60.0
"""Maximum wait for an injected provider fault to hit a request."""
STILL_S: Final = 0.3
"""A running worker never holds a lock or waits for the provider this long."""
TEN_MINUTES_S: Final = 600.0
BEYOND_LEASE_S: Final = LEASE.total_seconds() + 5
BEYOND_CALL_S: Final = MAX_CREATE_CALL_S + 2 * float(SETTINGS["PARSEGATE_DOUBT_SECONDS"]) + 5
"""Time for another worker to give the attempt up, and to pay in its place."""
WITH_A_LOCK: Final = (
    "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND clock_timestamp() - state_change > %s"
)
IN_A_PAID_CALL: Final = "SELECT 1 FROM attempt WHERE state = 'submitting' AND clock_timestamp() - submitted_at > %s"


@dataclass(frozen=True)
class FaultReport:
    """What was done.

    Args:
        faults: how many.
        healed_at: when the last of them was put right, or began to be; where others must stand in, when it struck.
        finish: puts right what the flow must go on without.
        failover_s: the longest that others took to stand in for what was struck; it counts as recovery time.
        remark: what else its line in the log says.
    """

    faults: int
    healed_at: datetime
    finish: Callable[[], None] = lambda: None
    failover_s: float = 0.0
    remark: str = ""


@dataclass(frozen=True)
class Scenario[S: Site]:
    """A way to break an installation.

    Args:
        strike: injects faults for about the given seconds, with its own random generator.
        max_recovery_s: how long after the end of the faults the flow may take to be going again.
        prepare: injects a fault that must be in place before the first document is submitted.
    """

    name: str
    strike: Callable[[S, float, Random], FaultReport]
    max_recovery_s: float = USUAL_S
    prepare: Callable[[S], None] = lambda site: None


def repeat_fault(
    strike: Callable[[], datetime], seconds: float, random: Random, shortest_s: float, longest_s: float
) -> FaultReport:
    """Inject a fault repeatedly, with pauses, until the time is up, and at least once.

    Args:
        strike: injects the fault, and returns when its repair began.
    """
    end, faults = time.monotonic() + seconds, 0
    while True:
        time.sleep(random.uniform(shortest_s, longest_s))
        healed_at, faults = strike(), faults + 1
        if time.monotonic() >= end:
            return FaultReport(faults, healed_at)


def now() -> datetime:
    """This host's time, which its servers go by too."""
    return datetime.now(UTC)


def kill_one(programs: list[Program], random: Random) -> datetime:
    """SIGKILL; the supervisor starts it again."""
    random.choice(programs).kill()
    return now()


def kill_processes(site: Distributed, seconds: float, random: Random) -> FaultReport:
    """A worker, the gateway and the clock, in turn."""
    commands = cycle(("worker", "gateway", "clock"))
    return repeat_fault(lambda: kill_one(site.supervisor.running(next(commands)), random), seconds, random, 1, 2)


def kill_everything(site: Site, seconds: float, random: Random) -> FaultReport:
    """The one process of an embedded installation, at any moment, its own start included."""
    return repeat_fault(lambda: kill_one(site.supervisor.running("up"), random), 3 * seconds, random, 0.5, 5)


def stop_broker(site: Distributed, seconds: float, random: Random) -> FaultReport:
    """Stop RabbitMQ cleanly, so that it refuses connections."""

    def strike() -> datetime:
        site.rabbitmq.stop_app()
        healed_at = now()
        site.rabbitmq.start_app()
        return healed_at

    return repeat_fault(strike, seconds, random, 1, 3)


def leave_without_broker(site: Distributed, seconds: float, random: Random) -> FaultReport:
    """Keep RabbitMQ down for ten minutes, about the response time of an on-call engineer."""
    site.rabbitmq.stop_app()
    time.sleep(TEN_MINUTES_S)
    healed_at = now()
    site.rabbitmq.start_app()
    return FaultReport(1, healed_at)


def kill_broker(site: Distributed, seconds: float, random: Random) -> FaultReport:
    """The power of RabbitMQ's node is cut."""

    def strike() -> datetime:
        site.rabbitmq.kill()
        healed_at = now()
        site.rabbitmq.launch()
        return healed_at

    return repeat_fault(strike, seconds, random, 1, 3)


def kill_database(site: Distributed, seconds: float, random: Random) -> FaultReport:
    """PostgreSQL recovers from its log: after an immediate shutdown and after SIGKILL, in turns."""
    ends = cycle((site.postgres.stop_immediately, site.postgres.kill))

    def strike() -> datetime:
        next(ends)()
        healed_at = now()
        site.postgres.launch()
        return healed_at

    return repeat_fault(strike, seconds, random, 1, 3)


def webhook_returns(site: Site, status: int) -> bool:
    """Whether a correctly signed event for an unknown job gets this status."""
    body, job_id = json.dumps({"event_type": "parse.running"}).encode(), str(UUID(int=0, version=4))
    headers = {"LC-Signature": sign(job_id, body, SECRET_KEY)}
    return site.http.post(f"/webhooks/llamaparse/{job_id}", content=body, headers=headers).status_code == status


def alarm(raised: tuple[str, str], cleared: tuple[str, str]) -> Callable[[Distributed, float, Random], FaultReport]:
    """Raise a RabbitMQ alarm. Events get 503 during it, and 204 afterwards.

    Args:
        raised, cleared: the arguments for `rabbitmqctl`.
    """

    def strike(site: Distributed, seconds: float, random: Random) -> FaultReport:
        site.rabbitmq.control(*raised)
        until(lambda: webhook_returns(site, 503), USUAL_S)
        time.sleep(seconds)
        assert webhook_returns(site, 503)
        healed_at = now()
        site.rabbitmq.control(*cleared)
        until(lambda: webhook_returns(site, 204), USUAL_S)
        return FaultReport(1, healed_at)

    return strike


def freeze_worker(
    caught_in: str, frozen_s: float, *, then_ends: bool = False
) -> Callable[[Distributed, float, Random], FaultReport]:
    """A worker stands still, where somebody is to be caught if that can be had: the others go on.

    When its lease is long over it goes on too, with what it was about to do.

    Args:
        caught_in: a query that finds a row if the one that stands still is just there.
        frozen_s: for how long.
        then_ends: it finishes what it had in hand and ends, so that it can do nothing after the count.
    """

    def strike(site: Distributed, seconds: float, random: Random) -> FaultReport:
        end = time.monotonic() + seconds
        while True:
            time.sleep(random.uniform(0.05, 0.3))
            worker = random.choice(site.supervisor.running("worker"))
            group = worker.process.pid
            os.killpg(group, signal.SIGSTOP)
            time.sleep(2 * STILL_S)
            is_caught = finds(site.postgres.url, caught_in)
            if is_caught or time.monotonic() > end:
                break
            os.killpg(group, signal.SIGCONT)
        frozen_at = time.monotonic()

        def thaw() -> None:
            time.sleep(max(0, frozen_at + frozen_s - time.monotonic()))
            os.killpg(group, signal.SIGCONT)
            if then_ends:
                worker.stop()

        return FaultReport(1, now(), thaw, remark=" (caught in the act)" if is_caught else " (NOT caught in the act)")

    return strike


def finds(database_url: str, query: str) -> bool:
    """Whether a query has a row, given for how long nobody who runs is at one thing."""
    with psycopg.connect(database_url) as connection:
        return connection.execute(query, (timedelta(seconds=STILL_S),)).fetchone() is not None


def cut_provider(site: Distributed, seconds: float, random: Random) -> FaultReport:
    """Connections to the provider are reset, and new ones refused."""
    time.sleep(random.uniform(0.5, 1))
    site.line.cut()
    time.sleep(seconds)
    healed_at = now()
    site.line.resume()
    return FaultReport(1, healed_at)


def provider_faults(**rates: float) -> Callable[[Site, float, Random], FaultReport]:
    """The simulator's own faults, by their names with underscores."""
    wanted = {name.replace("_", "-"): rate for name, rate in rates.items()}

    def strike(site: Site, seconds: float, random: Random) -> FaultReport:
        before = site.struck()
        site.simulator.put("/_sim/faults", json=wanted).raise_for_status()
        time.sleep(seconds)
        until(lambda: site.struck() > before, PROVIDER_S)
        healed_at = now()
        site.simulator.put("/_sim/faults", json=dict.fromkeys(wanted, 0)).raise_for_status()
        return FaultReport(site.struck() - before, healed_at)

    return strike


def two_schedulers(site: Distributed, seconds: float, random: Random) -> FaultReport:
    """Start a second scheduler, and drop webhooks for a while so that both have work."""
    clock = site.supervisor.start("clock", environment=site.settings)
    struck = provider_faults(webhook_lost=1)(site, seconds, random)
    clock.wait_for("ready")
    return struck


DISTRIBUTED: Final = (
    Scenario("processes killed", kill_processes),
    Scenario("PostgreSQL killed", kill_database),
    Scenario("RabbitMQ stopped", stop_broker, BROKER_BACK_S),
    Scenario("RabbitMQ killed", kill_broker, RESTARTED_S),
    Scenario("RabbitMQ's disk full", alarm(("set_disk_free_limit", "900000GB"), ("set_disk_free_limit", "50MB"))),
    Scenario(
        "RabbitMQ's memory full",
        alarm(("set_vm_memory_high_watermark", "0"), ("set_vm_memory_high_watermark", "0.6")),
    ),
    Scenario("worker frozen", freeze_worker(WITH_A_LOCK, BEYOND_LEASE_S)),
    Scenario("two schedulers", two_schedulers),
    Scenario("webhooks lost", provider_faults(webhook_lost=1)),
    Scenario("webhooks twice and late", provider_faults(webhook_doubled=1, webhook_late=1)),
    Scenario("provider down", cut_provider),
    Scenario(
        "creates in doubt",
        provider_faults(
            create_answer_lost=0.2,
            create_500_after=0.2,
            create_500_before=0.1,
            create_answer_late=0.1,
            create_504_late_job=0.1,
            reset=0.05,
            list_lag=0.5,
            webhook_before_answer=0.1,
        ),
    ),
    Scenario("worker frozen while it pays", freeze_worker(IN_A_PAID_CALL, BEYOND_CALL_S, then_ends=True)),
)
LONG: Final = (Scenario("RabbitMQ down for ten minutes", leave_without_broker, BROKER_BACK_S),)
"""For `scripts/chaos` alone; "RabbitMQ stopped" is the same for seconds."""
EMBEDDED: Final = (Scenario("embedded, killed", kill_everything),)
