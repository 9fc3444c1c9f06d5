"""Installation-wide figures from the database, for `/metrics`."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final
from zoneinfo import ZoneInfo

from peewee import SQL, fn

from domain.money.budgets import BudgetKey, BudgetScope, Period
from domain.ratelimit.breaker import BreakerState
from domain.reach import EVERYTHING
from domain.settings import Mode
from models.admin.credit_outage import is_out_of_credits
from models.admin.rejected_webhooks import count_rejections
from models.admin.runtime_settings import effective_mode
from models.db.database import reading
from models.jobs.unresolved import UNSUCCESSFUL
from models.money.budgets import Balance, find_balances
from models.outbox.endpoints import count_disabled
from models.ratelimit.breakers import list_breakers
from models.service_tables import Permit
from models.tables import Attempt, Delivery, Drift, Job

CALLS_WINDOW: Final = timedelta(minutes=5)


@dataclass(frozen=True)
class Gauges:
    """A snapshot of the installation.

    Attributes:
        unfinished: jobs by state.
        drifts: unexplained billing discrepancies by kind.
        budgets: global budgets only, so that no tenant or user is exposed.
        endpoints: breaker state by provider endpoint.
        calls: provider calls within `CALLS_WINDOW`, by endpoint and outcome.
        rejections: all rejected webhooks by reason.
        failures: all failed and rejected jobs by state, including those of deleted documents.
    """

    unfinished: Mapping[str, int]
    drifts: Mapping[str, int]
    budgets: list[Balance]
    endpoints: Mapping[str, BreakerState]
    overdue_s: float
    calls: Mapping[tuple[str, str], int]
    rejections: Mapping[str, int]
    failures: Mapping[str, int]
    is_out_of_credits: bool = False
    disabled_receivers: int = 0


def read_gauges(now: datetime, zone: ZoneInfo) -> Gauges:
    # The default counts only until a worker has started, and nothing was sent before that.
    mode = effective_mode(Mode.REAL).mode
    with reading():
        return Gauges(
            _unfinished(),
            _counts(
                Drift.select(Drift.kind, fn.COUNT(Drift.drift_id))
                .where(Drift.explained_at.is_null())
                .group_by(Drift.kind)
            ),
            list(find_balances([BudgetKey(BudgetScope.GLOBAL, period) for period in Period], now, zone)),
            {view.group.value: view.state for view in list_breakers(now)},
            overdue_s(now),
            _calls(now),
            count_rejections(),
            _failures(),
            is_out_of_credits(mode, now),
            count_disabled(EVERYTHING),
        )


def overdue_s(now: datetime) -> float:
    """Return how many seconds the oldest due work has waited: about 0 while the scheduler and workers run."""
    # Skip jobs awaiting admission: thousands become due at midnight and are handled in batches.
    first = [_first_due_at(Job, Job.queue_rank.is_null()), _first_due_at(Attempt), _first_due_at(Delivery)]
    return float(max([0.0, *((now - due_at).total_seconds() for due_at in first if due_at is not None)]))


def _first_due_at(table: Any, *conditions: Any) -> Any:
    # Without the condition of its partial index, SQLite reads the whole table.
    return table.select(fn.MIN(table.due_at)).where(table.due_at.is_null(False), *conditions).scalar()


def _unfinished() -> dict[str, int]:
    # Not the bare column: SQLite would group by walking its index, which has every job.
    state = Job.state.concat("")
    return _counts(Job.select(state, fn.COUNT(SQL("*"))).where(Job.due_at.is_null(False)).group_by(SQL("1")))


def _calls(now: datetime) -> dict[tuple[str, str], int]:
    ended: Any = Permit.select(Permit.group, Permit.outcome, fn.COUNT(Permit.permit_id)).where(
        Permit.done_at > now - CALLS_WINDOW
    )
    return {
        (str(group), str(outcome)): int(count)
        for group, outcome, count in ended.group_by(Permit.group, Permit.outcome).tuples()
    }


def _failures() -> dict[str, int]:
    """This reads only the index `job_in_state`. A state without jobs counts 0, so that Prometheus sees the first."""
    query = Job.select(Job.state, fn.COUNT(SQL("*"))).where(Job.state.in_(UNSUCCESSFUL)).group_by(Job.state)
    return {state.value: 0 for state in UNSUCCESSFUL} | _counts(query)


def _counts(query: Any) -> dict[str, int]:
    return {str(name): int(count) for name, count in query.tuples()}
