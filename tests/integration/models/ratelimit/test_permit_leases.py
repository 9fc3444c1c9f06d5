"""The permits of a killed process expire soon. Those of a live process count for as long as its calls last."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from uuid import UUID, uuid4

import dramatiq
import pytest

from actors.broker import EmbeddedBroker
from actors.middleware.chain import build_middleware
from actors.recovery.in_doubt import recover_after_restart
from domain.errors import StoreUnavailable
from domain.ratelimit.policy import RENEW_INTERVAL_S, EndpointGroup, Limits
from domain.settings import Rate
from llamaparse.simulator import RunningSimulator
from models.db.database import writing
from models.ratelimit import fast_path, limiter, permits
from models.ratelimit.limiter import Granted, RateLimiter
from models.service_tables import Permit
from tests.support.database import KINDS, state_of
from tests.support.waiting import until
from tests.support.world import world_of


@dataclass
class Processes:
    """Processes that share a database, a clock and a limit of one call per second."""

    now: datetime = datetime(2026, 11, 24, 12, tzinfo=UTC)

    def start(self) -> RateLimiter:
        return RateLimiter(Limits(dict.fromkeys(EndpointGroup, (Rate(1, 1),))), lambda: self.now)

    def may_call_after(self, seconds: float, group: EndpointGroup = EndpointGroup.UPLOAD) -> bool:
        """Whether another process gets a permit, after the scheduler's upkeep."""
        self.now += timedelta(seconds=seconds)
        self.start().maintain()
        return isinstance(self.start().acquire(group, UUID(int=1)), Granted)


@pytest.fixture(params=KINDS)
def processes(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Processes]:
    with state_of(request.param, tmp_path):
        yield Processes()


def begin_call(process: RateLimiter, group: EndpointGroup = EndpointGroup.UPLOAD) -> int:
    taken = process.acquire(group, uuid4())
    assert isinstance(taken, Granted)
    return taken.permit_id


@pytest.mark.parametrize("group", EndpointGroup)
def test_the_permit_of_a_killed_process_expires(processes: Processes, group: EndpointGroup) -> None:
    begin_call(processes.start(), group)
    assert not processes.may_call_after(15.5, group), "it may have arrived in its lease's last moment"
    assert processes.may_call_after(0.5, group)


def test_a_slow_call_counts_as_long_as_its_process_lives(processes: Processes) -> None:
    slow = processes.start()
    begin_call(slow)
    for _ in range(30):
        assert not processes.may_call_after(RENEW_INTERVAL_S)
        slow.renew_leases()
    assert processes.may_call_after(16)


def test_setting_the_clock_back_does_not_extend_a_lease(processes: Processes) -> None:
    begin_call(processes.start())
    assert not processes.may_call_after(-3600)
    assert processes.may_call_after(16)


@pytest.mark.parametrize("end", ["finish", "release"])
def test_a_permit_whose_end_could_not_be_recorded_expires(processes: Processes, end: str) -> None:
    def fail(*args: object) -> None:
        raise StoreUnavailable("the database is away")

    process = processes.start()
    permit_id = begin_call(process)
    process.renew_leases()
    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(limiter, "writing", fail)
        patched.setattr(fast_path, "retry_on_reconnect", fail)
        with pytest.raises(StoreUnavailable):
            getattr(process, end)(permit_id)
    assert not processes.may_call_after(10)
    process.renew_leases()
    assert processes.may_call_after(6)


@pytest.mark.tier("full")  # runs in real time
def test_a_running_worker_renews_its_permits_also_after_an_outage(
    simulator: RunningSimulator, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail_once() -> None:
        monkeypatch.setattr(permits, "writing", writing)
        raise StoreUnavailable("the database is away")

    monkeypatch.setattr(permits, "writing", fail_once)
    with state_of("postgresql", tmp_path), world_of(simulator, tmp_path) as world:
        worker = dramatiq.Worker(EmbeddedBroker(middleware=build_middleware(lambda: world.services)), worker_threads=1)
        begin_call(world.services.limiter)
        world.ahead += timedelta(seconds=1)
        worker.start()
        try:
            until(lambda: Permit.select().where(Permit.at > Permit.used_at).exists(), 30)
        finally:
            worker.stop()


@pytest.mark.parametrize("kind", KINDS)
def test_restart_recovery_frees_the_permits_of_the_previous_process(
    kind: str, simulator: RunningSimulator, tmp_path: Path
) -> None:
    with state_of(kind, tmp_path), world_of(simulator, tmp_path) as world:
        process, holder = world.services.limiter, uuid4()
        assert isinstance(RateLimiter(process.limits, world.now).acquire(EndpointGroup.UPLOAD, holder), Granted)
        recover_after_restart(world.services)
        assert isinstance(process.acquire(EndpointGroup.UPLOAD, holder), Granted)
