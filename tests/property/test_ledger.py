"""Compares the ledger with an in-memory model over random histories, checking every invariant after every step."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any, ClassVar, Final
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from domain.job.states import AttemptState, Provenance
from domain.money.amounts import Millicredits, from_usd, to_usd
from domain.money.budgets import GLOBAL_DAY, BudgetKey, Period, applicable_budgets, window_at
from models.db.database import database, transaction
from models.jobs import attempts, records
from models.money import budgets, dollar_limits, ledger, ledger_check
from models.money.ledger import Refusal
from models.tables import TABLES, Attempt, BudgetWindow, LedgerEntry
from tests.support import arrange
from tests.support.database import KINDS, make_submission, state_of
from tests.tiers import examples

ZONE: Final = ZoneInfo("Europe/Berlin")
START: Final = datetime(2026, 10, 24, 20, 0, tzinfo=UTC)
"""Shortly before daylight saving time ends, so histories include a 25-hour day."""
TENANTS: Final = ("acme", "globex")
USERS: Final = (UUID(int=1), UUID(int=2))
TOKENS: Final = ("uploads", "reports")
EXAMPLES: Final = {"sqlite": examples(110), "postgresql": examples(40)}
STEPS: Final = 50
PRICES: Final = (Decimal("0.00125"), Decimal("0.000625"), Decimal("0.0025"))
"""USD per credit. Halves and doubles avoid rounding of limits."""
MIN_STEP_RATIO: Final = 0.6
"""Minimum share of the possible steps that must run. Hypothesis ends some histories early."""

amounts = st.integers(0, 40).map(lambda number: Millicredits(number * 1000))
limits = st.one_of(st.none(), st.integers(0, 120).map(lambda number: Millicredits(number * 1000)))


class _RolledBack(Exception):
    pass


@dataclass
class ModelAttempt:
    """The model's state for one attempt."""

    amount: int
    windows: dict[str, str] = field(default_factory=dict)
    settled: bool = False
    assumed: bool = False


@dataclass(frozen=True)
class Limit:
    """A limit, its USD amount if set in dollars, and a temporary extra allowance."""

    amount: int | None
    usd: Decimal | None = None
    extra: int = 0
    until: datetime = START

    def at(self, now: datetime) -> int | None:
        return None if self.amount is None else self.amount + (self.extra if self.until > now else 0)


class Ledger(RuleBasedStateMachine):
    """Tracks the expected balances in memory alongside the real ledger."""

    empty: ClassVar[Callable[[], None]]
    judged: ClassVar[int]

    @initialize(limit=limits)
    def begin(self, limit: Millicredits | None) -> None:
        type(self).empty()
        self.now = START
        self.price = PRICES[0]
        self.limits: dict[str, Limit] = {}
        self.opened: dict[tuple[str, str], Limit] = {}
        self.reserved: dict[tuple[str, str], int] = {}
        self.spent: dict[tuple[str, str], int] = {}
        self.held: dict[UUID, ModelAttempt] = {}
        budgets.configure_daily_budget(limit, str(limit), now=self.now, zone=ZONE)
        self.change(str(GLOBAL_DAY), amount=limit)

    def change(self, budget: str, **changes: Any) -> None:
        """A change applies to the current and later windows. Past windows keep their limit."""
        self.limits[budget] = replace(self.limits.get(budget, Limit(None)), **changes)
        self.open(budget)
        for place, limit in self.opened.items():
            if place[0] == budget and place[1] >= self.window_of(budget):
                self.opened[place] = replace(limit, **changes)

    def open(self, budget: str) -> tuple[str, str]:
        place = budget, self.window_of(budget)
        self.opened.setdefault(place, self.limits[budget])
        return place

    def window_of(self, budget: str) -> str:
        return window_at(Period(budget.rpartition("/")[2]), self.now, ZONE).name

    def all_fit(self, concerned: Iterable[str], amount: int) -> bool:
        """Whether every budget has room; windows that a refused reservation opened are gone with it."""
        known = dict(self.opened)
        # A zero amount always fits, even in an overdrawn budget, and still opens the windows.
        fit = all(self.fits(budget, amount) or not amount for budget in concerned)
        self.opened = self.opened if fit else known
        return fit

    def fits(self, budget: str, amount: int) -> bool:
        place = self.open(budget)
        limit = self.opened[place].at(self.now)
        return limit is None or self.reserved.get(place, 0) + self.spent.get(place, 0) + amount <= limit

    @rule(
        tenant=st.sampled_from(TENANTS),
        user=st.sampled_from(USERS),
        token=st.sampled_from([None, *TOKENS]),
        amount=amounts,
    )
    def reserve(self, tenant: str, user: UUID, token: str | None, amount: Millicredits) -> None:
        submission = make_submission(tenant=tenant, user_id=user)
        job = records.accept_submission(submission, initiator="t", now=self.now, due_at=self.now, token=token).job
        keys = applicable_budgets(tenant, user, token)
        concerned = [str(key) for key in keys if str(key) in self.limits]
        refusal, attempt_id = _reserve(job, amount, keys, self.now)
        assert (refusal is None) == self.all_fit(concerned, amount)
        if refusal is not None:
            assert not self.all_fit([str(refusal.key)], amount)
            assert refusal.window.starts_at <= self.now < refusal.window.ends_at
            return
        held = self.held[attempt_id] = ModelAttempt(amount)
        for budget in concerned:
            place = budget, self.window_of(budget)
            held.windows[budget] = place[1]
            self.reserved[place] = self.reserved.get(place, 0) + amount

    def draw_open_attempt(self, data: st.DataObject) -> tuple[Attempt, ModelAttempt]:
        open_ids = [attempt_id for attempt_id, held in self.held.items() if not held.settled]
        attempt_id = data.draw(st.sampled_from(open_ids))
        return attempts.get_attempt(attempt_id), self.held[attempt_id]

    def has_open(self) -> bool:
        return any(not held.settled for held in getattr(self, "held", {}).values())

    @precondition(has_open)
    @rule(data=st.data(), billed=amounts, twice=st.booleans(), assumed=st.booleans())
    def settle(self, data: st.DataObject, billed: Millicredits, twice: bool, assumed: bool) -> None:
        attempt, held = self.draw_open_attempt(data)
        held.assumed = assumed
        assert arrange.settle(attempt, billed, now=self.now, why="billed", assumed=assumed)
        assert not (twice and arrange.settle(attempt, billed, now=self.now, why="billed again"))
        for place in held.windows.items():
            self.reserved[place] -= held.amount
            self.spent[place] = self.spent.get(place, 0) + billed
        held.settled = True

    def has_assumed(self) -> bool:
        return any(held.assumed for held in getattr(self, "held", {}).values())

    @precondition(has_assumed)
    @rule(data=st.data(), billed=amounts, twice=st.booleans())
    def correct(self, data: st.DataObject, billed: Millicredits, twice: bool) -> None:
        """Replace an assumed cost with the actual one in every window that counts it."""
        known = [attempt_id for attempt_id, held in self.held.items() if held.assumed]
        attempt = attempts.get_attempt(data.draw(st.sampled_from(known)))
        held, change = self.held[attempt.attempt_id], billed - (attempt.billed or 0)
        assert arrange.correct(attempt, billed, now=self.now, why="told late")
        again = attempts.get_attempt(attempt.attempt_id)
        assert not (twice and arrange.correct(again, Millicredits(7), now=self.now, why="told again"))
        for place in held.windows.items():
            self.spent[place] += change
        held.assumed = False

    @precondition(has_open)
    @rule(data=st.data())
    def release(self, data: st.DataObject) -> None:
        attempt, held = self.draw_open_attempt(data)
        assert arrange.never_made(attempt, AttemptState.OPEN, why="nothing was made", now=self.now)
        assert not arrange.settle(attempt, Millicredits(1), now=self.now, why="too late")
        for place in held.windows.items():
            self.reserved[place] -= held.amount
        held.settled = True

    @precondition(has_open)
    @rule(data=st.data())
    def send(self, data: st.DataObject) -> None:
        """The reservation moves to the current window, or stays in place if that window has no room."""
        attempt, held = self.draw_open_attempt(data)
        late = {budget for budget, window in held.windows.items() if window != self.window_of(budget)}
        may = self.all_fit(late, held.amount)
        assert (_move(attempt.attempt_id, held.amount, self.now) is None) == may
        for budget in late if may else ():
            self.reserved[budget, held.windows[budget]] -= held.amount
            held.windows[budget] = self.window_of(budget)
            place = budget, held.windows[budget]
            self.reserved[place] = self.reserved.get(place, 0) + held.amount

    @rule(
        tenant=st.sampled_from(TENANTS),
        user=st.sampled_from(USERS),
        token=st.sampled_from(TOKENS),
        which=st.integers(0, 7),
        limit=limits,
        in_dollars=st.booleans(),
    )
    def set_limit(
        self, tenant: str, user: UUID, token: str, which: int, limit: Millicredits | None, in_dollars: bool
    ) -> None:
        key = applicable_budgets(tenant, user, token)[which]
        is_new = str(key) not in self.limits
        usd = to_usd(limit, self.price) if in_dollars and limit is not None else None
        budgets.set_budget(key, limit, initiator="t", now=self.now, zone=ZONE, usd=usd)
        self.change(str(key), amount=limit)
        self.limits[str(key)] = replace(self.limits[str(key)], usd=usd)
        if is_new:
            self.take_over(key)

    def take_over(self, key: BudgetKey) -> None:
        window = window_at(key.period, self.now, ZONE)
        place = str(key), window.name
        for attempt in attempts.by_ids(list(self.held)).values():
            job, held = records.get_job(attempt.job_id), self.held[attempt.attempt_id]
            if key not in applicable_budgets(job.tenant, job.document.user_id, job.token):
                continue
            if not held.settled:
                held.windows[place[0]] = place[1]
                self.reserved[place] = self.reserved.get(place, 0) + held.amount
            elif attempt.settled_at is not None and attempt.settled_at >= window.starts_at and attempt.billed:
                held.windows[place[0]] = place[1]
                self.spent[place] = self.spent.get(place, 0) + (attempt.billed or 0)

    @rule(price=st.sampled_from(PRICES))
    def reprice(self, price: Decimal) -> None:
        """A new price changes limits set in USD. The limit of an open window can only decrease."""
        self.price, changed = price, False
        for budget, limit in self.limits.items():
            amount = limit.amount if limit.usd is None else from_usd(limit.usd, price)
            if amount is None or amount == limit.amount:
                continue
            changed = True
            self.limits[budget] = replace(limit, amount=amount)
            for place, opened in self.opened.items():
                if place[0] == budget and place[1] >= self.window_of(budget) and (opened.amount or 0) > amount:
                    self.opened[place] = replace(opened, amount=amount)
        assert dollar_limits.reprice(price, now=self.now, zone=ZONE) == changed

    @rule(extra=amounts, hours=st.integers(1, 40))
    def grant(self, extra: Millicredits, hours: int) -> None:
        until = self.now + timedelta(hours=hours)
        budgets.grant_extra(GLOBAL_DAY, extra, until, initiator="t", now=self.now, zone=ZONE)
        self.change(str(GLOBAL_DAY), extra=extra, until=until)

    @rule(hours=st.sampled_from([1, 3, 9, 24, 24 * 8, -2, -24]))
    def pass_time(self, hours: int) -> None:
        """Time may also jump back, as a host's clock can."""
        self.now += timedelta(hours=hours)

    @invariant()
    def count_step(self) -> None:
        type(self).judged += 1

    @invariant()
    def balances_match_the_model(self) -> None:
        for row in BudgetWindow.select():
            place = row.budget, row.window_name
            assert (row.reserved, row.spent) == (self.reserved.get(place, 0), self.spent.get(place, 0)), place

    @invariant()
    def ledger_is_consistent(self) -> None:
        assert ledger_check.find_ledger_inconsistencies() == []
        for entry in LedgerEntry.select().where(LedgerEntry.kind == "reserve", ~LedgerEntry.carried):
            assert entry.limit_then is None or entry.reserved_after + entry.spent_after <= entry.limit_then


def _reserve(job: Any, amount: Millicredits, keys: Any, now: datetime) -> tuple[Refusal | None, UUID]:
    """Create the attempt and its reservation atomically, as admission does."""
    refusal: Refusal | None = None
    attempt_id = uuid4()
    try:
        with transaction():
            attempt = arrange.open_attempt(job, provenance=Provenance.REAL, estimate=amount, now=now)
            assert attempt is not None
            attempt_id = attempt.attempt_id
            refusal = ledger.reserve(attempt_id, amount, keys, now=now, zone=ZONE, why="t")
            if refusal is not None:
                raise _RolledBack
    except _RolledBack:
        assert not LedgerEntry.select().where(LedgerEntry.attempt == attempt_id).exists()
    else:
        with pytest.raises(ledger.ClosedAttempt), transaction():
            ledger.reserve(attempt_id, Millicredits(0), keys, now=now, zone=ZONE, why="again")
    return refusal, attempt_id


def _move(attempt_id: UUID, amount: int, now: datetime) -> Refusal | None:
    refusal: Refusal | None = None
    try:
        with transaction():
            refusal = ledger.move(attempt_id, Millicredits(amount), now=now, zone=ZONE)
            if refusal is not None:
                raise _RolledBack
    except _RolledBack:
        pass
    return refusal


@contextmanager
def emptied(kind: str, folder: Path) -> Iterator[Callable[[], None]]:
    """Yield a function that empties a migrated database. Append-only tables do not allow row deletes."""
    with state_of(kind, folder) as url:
        names = ", ".join(f'"{table._meta.table_name}"' for table in TABLES)

        def truncate() -> None:
            database.execute_sql(f"TRUNCATE {names} CASCADE")

        def restore() -> None:
            database.close()
            for path in (folder / "state.db-wal", folder / "state.db-shm"):
                path.unlink(missing_ok=True)
            (folder / "state.db").write_bytes(template)
            database.connect()
            # Durability is not under test.
            database.execute_sql("PRAGMA synchronous = off")

        if kind == "sqlite":
            database.execute_sql("PRAGMA wal_checkpoint(TRUNCATE)")
            template = Path(url.removeprefix("sqlite:///")).read_bytes()
        yield restore if kind == "sqlite" else truncate


@pytest.mark.timeout(900)
@pytest.mark.parametrize("kind", KINDS)
def test_ledger_matches_the_model(kind: str, tmp_path: Path) -> None:
    with emptied(kind, tmp_path) as reset_database:

        class Machine(Ledger):
            empty = staticmethod(reset_database)
            judged = 0

        run_state_machine_as_test(
            Machine,
            settings=settings(
                max_examples=EXAMPLES[kind],
                stateful_step_count=STEPS,
                deadline=None,
                suppress_health_check=list(HealthCheck),
            ),
        )
        assert Machine.judged >= EXAMPLES[kind] * STEPS * MIN_STEP_RATIO
