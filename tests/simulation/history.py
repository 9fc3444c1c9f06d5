"""One simulated run. The seed determines scheduling, message loss and crashes.

Faults then stop, and all jobs must finish.
"""

import shutil
import sqlite3
import tempfile
import traceback
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import cache
from pathlib import Path
from random import Random
from typing import Any, Final
from unittest import mock
from uuid import uuid4

import structlog

from actors.recovery import search
from domain.errors import ParsegateError
from domain.money.amounts import Millicredits
from domain.money.budgets import BudgetKey, BudgetScope, Period
from domain.settings import Settings, read_settings
from domain.wire.messages import Message
from models.db.database import close_connection, database, open_database
from models.db.startup import configure_budget
from models.migrations import migrate
from models.money.budgets import set_budget
from models.storage.store import Store
from tests.simulation.adapters import Faults, Network, SimDatabase
from tests.simulation.fibers import Fiber, Fibers
from tests.simulation.invariants import Invariants, InvariantViolation
from tests.simulation.overlaps import has_overlaps, overlapping_profile
from tests.simulation.people import PROTECTS, People, uses_local_only
from tests.simulation.processes import INSTANCE, KEY, Host, SharedEnvironment, next_sweep_at
from tests.simulation.profile import BILL, Profile, draw
from tests.simulation.provider import BASE_URL, Provider, ProviderJob
from tests.simulation.weeks import lasts_weeks, weeks_profile
from tests.support.plan import PRO_PLAN

SHARED_MEMORY: Final = Path("/dev/shm")
FAULTY_S: Final = 900.0
"""Duration of fault injection, in simulated seconds."""
_MIDNIGHT: Final = datetime(2026, 3, 3, tzinfo=UTC)
MAX_STEPS: Final = 20_000
MAX_DAYS: Final = 12
"""How long a history may go on after its last submission."""
SHORT_REUSE: Final = timedelta(days=2)
STEP_S: Final = 0.02
MAX_FAULT_WEIGHT: Final = 6.0


@dataclass
class HistoryResult:
    """How a history ended.

    Args:
        broken: what must not be and was; None if all went well.
    """

    seed: int
    steps: int
    crashes: int
    virtual_s: float
    broken: str | None
    log: list[str]


class History:
    """See above. Use `run_history`.

    Args:
        folder: for the database and the store; it is the history's own.
        keep_log: whether every step is written down.
    """

    def __init__(self, seed: int, folder: Path, *, keep_log: bool) -> None:
        self.seed, self.random, self.folder = seed, Random(seed), folder
        self.profile = _profile(seed, self.random)
        self.steps = self.crashes = 0
        self.log: list[str] | None = [f"seed {seed}: {self.profile}"] if keep_log else None
        self.fibers = Fibers(_MIDNIGHT - timedelta(seconds=self.profile.before_midnight_s), close_connection)
        self.faults = Faults(self.random, self.profile)
        self.settings = _settings(self.profile, folder, self.profile.reuse_limit)
        self.database = SimDatabase(_empty_database(), self.fibers, self.faults)
        database.initialize(self.database)
        self.network = Network(self.fibers, self.faults, self.random)
        self.people = People(
            self.fibers,
            self.random,
            self.profile,
            self.network,
            folder,
            instance=INSTANCE,
            exchange=not self.profile.embedded,
            say=self.say,
        )
        self.provider = Provider(
            self.fibers, self.random, self.profile, self._made, self._event, self._uploaded, calm=self.faults.calm
        )
        self.invariants = Invariants(self.provider, self.people, self.profile)
        self.around = SharedEnvironment(
            self.settings, self.fibers, self.faults, self.network, self.provider, folder, seed
        )
        self.hosts = list(self._hosts())
        self._checked = 0
        self._reached: Counter[tuple[str, int]] = Counter()
        self._last: Fiber | None = None
        self._was_struck = False
        self._reuse_limit = self.profile.reuse_limit

    def _hosts(self) -> Iterator[Host]:
        profile, around = self.profile, self.around
        if profile.embedded:
            yield Host("parsegate", around, has_worker=True, has_clock=True, on_failure=self._failed)
            return
        for number in range(profile.workers):
            yield Host(f"worker{number}", around, has_worker=True, has_clock=False, on_failure=self._failed)
        for number in range(profile.clocks):
            yield Host(f"clock{number}", around, has_worker=False, has_clock=True, on_failure=self._failed)

    # Callbacks from the provider model and the workers

    def _made(self, made: ProviderJob) -> None:
        self.say(f"the provider makes {made.job_id} ({made.outcome}) for {made.parsegate_job}")
        self._check_at_once(lambda: self.invariants.after_made(made, self.fibers.now))

    def _uploaded(self, file_id: str) -> None:
        self._check_at_once(lambda: self.invariants.after_upload(file_id))

    def _check_at_once(self, check: Callable[[], None]) -> None:
        try:
            with self.fibers.outside():
                check()
        except InvariantViolation as broken:
            # Raising inside a fiber would let production code catch the error.
            self.fibers.failure = broken

    def _event(self, made: ProviderJob, comes_at: datetime) -> None:
        if self.network.is_away(comes_at):
            return  # the gateway answers 503, and the provider gives up after three seconds
        fields = {"job_id": made.parsegate_job, "event_id": f"evt-{made.job_id}", "event_type": "parse.success"}
        kwargs = {**fields, "provider_job_id": made.job_id}
        message = Message("ingest_result", kwargs, str(uuid4()), int(self.fibers.now.timestamp() * 1000))
        self.network.put(message, at=comes_at)

    def _failed(self, message: Message, error: BaseException) -> None:
        self.say(f"{message.actor_name} raised {error!r}")
        if not isinstance(error, ParsegateError):
            # The message is dead-lettered and its job retried. Nothing is lost, but it is still a bug.
            words = "".join(traceback.format_exception(error))
            self.fibers.failure = InvariantViolation(f"{message.actor_name} raised what nobody expects:\n{words}")

    # The scheduler

    def run(self) -> None:
        """To its end.

        Raises:
            Broken: an invariant does not hold.
        """
        configure_budget(self.settings, self.fibers.began)
        if self.profile.has_monthly_budget:
            month, zone = BudgetKey(BudgetScope.GLOBAL, Period.MONTH), self.settings.budget_timezone
            set_budget(month, Millicredits(10**9), initiator="operator", now=self.fibers.began, zone=zone)
        self.people.submit_all(self.seed, 200.0)
        ends_by = max(letter.comes_at for letter in self.network.letters) + timedelta(days=MAX_DAYS)
        for host in self.hosts:
            host.start()
        while not self._is_over():
            self.steps += 1
            if self.steps > MAX_STEPS or self.fibers.now > ends_by:
                raise InvariantViolation(f"it does not end: {self.invariants.describe_unfinished()}")
            self._step()
            if self.fibers.failure is not None:
                raise self.fibers.failure
            self.invariants.entered.clear()
            if self.database.bookings != self._checked:
                self.invariants.after_commit()
                self._checked = self.database.bookings
            self._strike()
        # Abandoned staging files are kept for at most a day. File times use the real clock.
        Store(str(self.folder / "store")).delete_stale_staged(datetime.now(UTC) + timedelta(hours=25))
        events = None if self.profile.embedded else self.around.events
        self.invariants.at_the_end(self.folder / "store", events)

    def _is_over(self) -> bool:
        has_more = self.network.letters or self.provider.landing or self.people.plans
        if not self.faults.calm or has_more or self.steps % 20:
            return False
        return self.invariants.is_over() and not any(self._is_working(host) for host in self.hosts)

    def _is_working(self, host: Host) -> bool:
        return host.running is not None and any(fiber.is_busy for fiber in host.running.threads)

    def _step(self) -> None:
        self.fibers.now += timedelta(seconds=self.random.uniform(0, STEP_S))
        if not self.faults.calm and self.fibers.monotonic() > FAULTY_S:
            self._stop_faults()
        self.provider.advance()
        self.people.follow_plans()
        self._apply_reuse_limit()
        for host in self.hosts:
            if host.running is None and host.starts_at <= self.fibers.now:
                self.say(f"{host.name} starts")
                host.start()
        if self.faults.happens(self.profile.cancels):
            self.people.cancel_one()
        if self.faults.happens(self.profile.retries):
            self.people.retry_one()
        if self.faults.happens(self.profile.deletions):
            self.people.delete_one()
        if self.faults.happens(self.profile.switches_mode):
            self.people.switch_mode()
        if uses_local_only(self.seed) and self.faults.happens(PROTECTS):
            self.people.protect_one()
        if not self._run_next():
            self._skip_time()

    def _apply_reuse_limit(self) -> None:
        """Restart every process with new settings if the operator has changed the reuse period."""
        limit = self.profile.reuse_limit_after(self.fibers.now - self.fibers.began)
        if limit != self._reuse_limit:
            self._reuse_limit = limit
            self.around.settings = _settings(self.profile, self.folder, limit)
            for host in self.hosts:
                self._kill(host)

    def _stop_faults(self) -> None:
        self.say("faults stop")
        self.faults.calm = self.provider.calm = True
        for host in self.hosts:
            host.starts_at = self.fibers.now

    def _run_next(self) -> bool:
        """Resume a fiber or deliver a message. Return False if neither is possible."""
        runnable = self.fibers.runnable()
        free = [(host, fiber) for host in self.hosts if (fiber := host.free_thread()) is not None]
        if free and (not runnable or self.random.random() < 0.3):
            host, fiber = self.random.choice(free)
            letter = self.network.take()
            if letter is not None:
                self.say(f"{fiber.name} gets {letter.message.actor_name} {_about(letter.message)}")
                host.deliver(letter, fiber)
                return True
        if not runnable:
            return False
        fiber = self.random.choice(runnable)
        self.say(f"{fiber.name}: {fiber.at}")
        if not self._is_struck(fiber):
            self._last = fiber
            fiber.resume()
        return True

    def _is_struck(self, fiber: Fiber) -> bool:
        """Randomly kill or freeze the process at this point. Rarely reached points are more likely."""
        place = fiber.task, fiber.pauses
        self._reached[place] += 1
        weight = MAX_FAULT_WEIGHT / self._reached[place]
        host = self._host_of(fiber)
        assert host is not None
        profile = self.profile
        if self.faults.happens(profile.crash * weight):
            self._kill(host)
            return True
        if self.faults.happens(profile.freeze * weight):
            self._freeze(host, self.random.uniform(0, profile.longest_freeze_s))
            return True
        return False

    def _strike(self) -> None:
        """Kill or freeze the last process that ran, if the profile's trigger has occurred."""
        fiber = self._last
        if self._was_struck or fiber is None or self.profile.struck_at not in self._happened():
            return
        self._was_struck = True
        host = self._host_of(fiber)
        if host is None or self.faults.calm:
            return
        if self.profile.struck_s:
            self._freeze(host, self.profile.struck_s)
        else:
            self._kill(host)

    def _happened(self) -> set[str]:
        """Return the triggers that occurred in this step."""
        return self.invariants.entered | ({BILL} if self.provider.bills == self.profile.struck_bill else set())

    def _host_of(self, fiber: Fiber) -> Host | None:
        """Return the fiber's host, or None if its process has ended."""
        mine = (host for host in self.hosts if host.running is not None and host.running.process is fiber.process)
        return next(mine, None)

    def _kill(self, host: Host) -> None:
        self.say(f"{host.name} is killed")
        self.crashes += 1
        host.kill()
        host.starts_at = self.fibers.now + timedelta(seconds=self.random.choice([0.1, 5.0, 40.0]))

    def _freeze(self, host: Host, seconds: float) -> None:
        assert host.running is not None
        self.say(f"{host.name} is frozen for {seconds:.0f} s")
        host.running.process.frozen_until = self.fibers.now + timedelta(seconds=seconds)

    def _skip_time(self) -> None:
        """Advance to the next time at which something can run."""
        due_at = next_sweep_at()
        if due_at is not None:
            # Wake one scheduler. Overlaps between schedulers are left to chance.
            self.random.choice([host for host in self.hosts if host.has_clock]).wake_scheduler(due_at)
            if self.fibers.runnable():
                return  # The work is due already, so its time is not among the later moments.
        moments = [fiber.wakes_at for fiber in self.fibers.all if fiber.is_busy]
        moments += [
            host.running.process.frozen_until
            for host in self.hosts
            if host.running is not None and host.running.process.frozen_until is not None
        ]
        moments += [host.starts_at for host in self.hosts if host.running is None]
        moments += [moment for moment in (self.network.next_at(), self.provider.next_at()) if moment is not None]
        moments += [at for at, _ in self.people.plans]
        later = [moment for moment in moments if moment > self.fibers.now]
        if later:
            self.fibers.now = min(later)

    def say(self, what: str) -> None:
        """Append a line to the history's log."""
        if self.log is not None:
            self.log.append(f"{self.fibers.monotonic():10.3f} {what}")


def _about(message: Message) -> str:
    return " ".join(str(value)[:8] for name, value in message.kwargs.items() if name.endswith("_id"))


def _profile(seed: int, random: Random) -> Profile:
    profile = draw(random)
    if lasts_weeks(seed):
        return weeks_profile(random, profile)
    if has_overlaps(seed):
        profile = overlapping_profile(random, profile)
    # These follow from the seed, so that it keeps its other draws.
    if seed % 5 < 2:
        profile = replace(profile, has_monthly_budget=True)
    if seed % 7 == 0:
        profile = replace(profile, stamps_early=timedelta(minutes=1))
    return replace(profile, reuse_limit=SHORT_REUSE if seed % 3 == 0 else None)


def _settings(profile: Profile, folder: Path, reuse_limit: timedelta | None) -> Settings:
    reuse = {} if reuse_limit is None else {"PARSEGATE_REUSE_SECONDS": str(int(reuse_limit.total_seconds()))}
    usd = "unlimited" if profile.daily_credits is None else str(profile.daily_credits * 0.00125)
    public = {"PARSEGATE_PUBLIC_URL": "https://parsegate.example"} if profile.has_webhooks else {}
    return read_settings(
        {
            "PARSEGATE_DATA_DIR": str(folder),
            "PARSEGATE_SECRET_KEY": "0123456789abcdef" * 4,
            "PARSEGATE_SOURCE_ROOTS": str(folder / "sources"),
            "PARSEGATE_DOUBT_SECONDS": "120",
            "PARSEGATE_CREDITS_WAIT_SECONDS": "30",
            "PARSEGATE_DAILY_BUDGET_USD": usd,
            **PRO_PLAN,
            "PARSEGATE_MODE": profile.mode.value,
            "PARSEGATE_ON_BUDGET_EXHAUSTED": profile.on_exhausted.value,
            **(reuse if profile.reuses else {"PARSEGATE_REUSE_SECONDS": "0"}),
            "LLAMA_CLOUD_API_KEY": KEY,
            "LLAMA_CLOUD_BASE_URL": BASE_URL,
            **public,
        },
        None,
    )


@cache
def _empty_database() -> sqlite3.Connection:
    """Return an empty migrated database to copy from."""
    empty = sqlite3.connect(":memory:")
    with tempfile.TemporaryDirectory(dir=SHARED_MEMORY, prefix="parsegate-simulation-") as name:
        open_database(f"sqlite:///{name}/empty.db")
        migrate()
        database.connection().backup(empty)
        close_connection()
    return empty


@contextmanager
def _seeded_ids(seed: int) -> Iterator[None]:
    """Derive ids from the seed and silence logging."""
    chance = Random(f"{seed} ids")
    with ExitStack() as stack:
        stack.enter_context(mock.patch("os.urandom", chance.randbytes))
        structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(50), cache_logger_on_first_use=False)
        stack.callback(structlog.reset_defaults)
        yield


def run_history(seed: int, *, keep_log: bool = False) -> HistoryResult:
    """One history, from its seed alone."""
    folder = Path(tempfile.mkdtemp(dir=SHARED_MEMORY, prefix="parsegate-simulation-"))
    (folder / "sources").mkdir()
    broken: str | None = None
    # Histories have too few documents for a long listing, so lower the threshold for every other seed.
    with _seeded_ids(seed), mock.patch.object(search, "LONG_LIST", 1 if seed % 2 else search.LONG_LIST):
        history = History(seed, folder, keep_log=keep_log)
        try:
            history.run()
        except AssertionError as error:
            broken = str(error)
        except Exception as error:  # noqa: BLE001 - the top of a history: whatever it is, the seed is to be told
            broken = "".join(traceback.format_exception(error))
        finally:
            history.fibers.close()
            close_connection()
            history.database.end()
            shutil.rmtree(folder, ignore_errors=True)
    virtual_s = history.fibers.monotonic()
    return HistoryResult(seed, history.steps, history.crashes, virtual_s, broken, history.log or [])


def describe(ended: HistoryResult) -> str:
    """Format a history's log and outcome."""
    words: Any = ended.broken or "all invariants held"
    return "\n".join([*ended.log, f"seed {ended.seed}: {words}"])
