"""Faults between hosts, where a dead peer stays silent. On loopback it would answer at once with a reset.

Each scenario asserts that its fault took effect.
"""

import time
from random import Random
from typing import Final

from tests.chaos.host_site import DATABASE_NAME, OnHosts, gauge
from tests.chaos.scenarios import USUAL_S, FaultReport, Scenario, now, webhook_returns
from tests.chaos.site import DAILY
from tests.support.waiting import until

SILENCE_S: Final = 90.0
"""Keep-alives notice a silent peer within about a minute. The rest is for a busy machine."""


def wait_for_payment(site: OnHosts) -> None:
    """Wait until the provider has created one more job, so that a fault strikes while documents are in flight."""
    before = site.stats()["jobs_created"]
    until(lambda: site.stats()["jobs_created"] > before, SILENCE_S, what="a document is sent to the provider")


def vanish_worker(site: OnHosts, seconds: float, random: Random) -> FaultReport:
    """A worker's host loses power. PostgreSQL must free its connections, or they would starve its replacements."""
    host = site.processes.hosts("worker")[0]
    wait_for_payment(site)
    site.network.cut(host)
    vanished_at = now()
    site.processes.release(host).kill()
    until(lambda: site.network.dropped(host), what=f"packets of {host} are dropped")
    held = site.primary.connections_from(host)
    assert held, f"{host} left no connection behind"

    until(lambda: not site.primary.connections_from(host), SILENCE_S, what=f"the connections of {host} are freed")
    freed_s = (now() - vanished_at).total_seconds()
    remark = f" ({held} connections freed after {freed_s:.0f} s)"
    return FaultReport(1, now(), finish=site.add_worker, failover_s=freed_s, remark=remark)


def make_read_only(site: OnHosts, seconds: float, random: Random) -> FaultReport:
    """The primary refuses writes, as a rented one does when its disk is full. Reads and webhooks must still work."""
    [gateway] = site.processes.hosts("gateway")
    wait_for_payment(site)
    site.primary.configure("default_transaction_read_only", "on")
    time.sleep(seconds)
    write = site.http.put("/v1/budget", json={"budget": DAILY, "limit_credits": site.limited_to})
    assert write.status_code == 503, f"a write got {write.status_code}"
    site.http.get("/v1/documents").raise_for_status()
    assert webhook_returns(site, 204), "a webhook was refused"
    until(lambda: gauge(gateway, "parsegate_database_up") == 0, what="the metrics show the fault")

    healed_at = now()
    site.primary.configure("default_transaction_read_only", "off")

    def check_metric() -> None:
        until(lambda: gauge(gateway, "parsegate_database_up") == 1, what="the metrics show the recovery")

    return FaultReport(1, healed_at, finish=check_metric)


def cut_worker(site: OnHosts) -> None:
    """Cut a worker from the database. It still reaches RabbitMQ, and so gets its share of the submissions."""
    site.network.cut(site.processes.hosts("worker")[0], site.primary.host)


def stop_cut_worker(site: OnHosts, seconds: float, random: Random) -> FaultReport:
    """Stop that worker, as its alert advises. The other one must get its submissions, which exist nowhere else."""
    host = site.processes.hosts("worker")[0]
    time.sleep(seconds)
    until(lambda: gauge(host, "parsegate_worker_blocked_threads") > 0, SILENCE_S, what=f"{host} reports its wait")
    assert site.network.dropped(host), f"no packet of {host} was dropped"
    held = until(lambda: site.broker.count("submit", "messages_unacknowledged"), what=f"{host} holds submissions")

    stopped_at = now()
    status = site.processes.release(host).stop(SILENCE_S)
    assert status == 0, f"the worker on {host} ended with status {status}"
    until(lambda: not site.broker.count("submit", "messages"), USUAL_S, what="its submissions are handed over")
    handed_over_s = (now() - stopped_at).total_seconds()
    remark = f" ({held} submissions handed over after {handed_over_s:.0f} s)"
    return FaultReport(1, now(), finish=site.add_worker, failover_s=handed_over_s, remark=remark)


def fail_over(site: OnHosts, seconds: float, random: Random) -> FaultReport:
    """The primary's host loses power, and its name moves to the standby. Every process must follow by itself."""
    wait_for_payment(site)
    site.network.cut(site.primary.host)
    failed_at = now()
    site.primary.stop()
    until(lambda: site.network.dropped(site.primary.host), what="packets of the primary are dropped")
    site.standby.promote()
    site.primary = site.standby
    site.network.point(DATABASE_NAME, site.primary.host)

    def check_connections() -> None:
        hosts = site.processes.hosts("gateway", "worker", "clock")
        until(lambda: all(map(site.primary.connections_from, hosts)), SILENCE_S, what="every process has reconnected")

    return FaultReport(1, failed_at, finish=check_connections)


HOSTS: Final = (
    Scenario("hosts, a worker vanishes", vanish_worker, SILENCE_S),
    Scenario("hosts, read-only primary", make_read_only),
    Scenario("hosts, a worker cut and stopped", stop_cut_worker, SILENCE_S, prepare=cut_worker),
    Scenario("hosts, silent failover", fail_over, SILENCE_S),
)
