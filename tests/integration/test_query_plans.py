"""Nothing that is done for each document, or all the time, reads a table from end to end that grows with them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from threading import Event
from typing import Any, Final
from zoneinfo import ZoneInfo

import psycopg
import pytest

from actors.clock import run_clock, sweep
from bench.copies import EXHAUSTED, grow
from bench.growth import dashboard, parse_one
from domain.budgets import GLOBAL_DAY
from domain.money import ZERO
from llamaparse.simulator import RunningSimulator
from models.budgets import balances_of, set_budget
from models.database import database
from models.listing import Wanted, list_jobs
from models.tables import Attempt
from tests.noon import noon_zone
from tests.state import state_of
from tests.world import world_of

GROWS: Final = {
    "document",
    "job",
    "attempt",
    "result",
    "history",
    "delivery",
    "ledger_entry",
    "past_call",
    "past_message",
}
FINISHED, WAITING = 20_000, 20_000
MOST_ROWS = 5_000
STORIES: Final = """
INSERT INTO past_call SELECT job_id, 1, 'create', created_at, created_at, 'ok' FROM job;
INSERT INTO past_message SELECT job_id, 'start_parse', 'done', 1, created_at, created_at FROM job;
ANALYZE past_call, past_message"""
"""What a worker's middleware leaves of each job."""


class Once(Event):
    """Stops a clock when it has done everything once."""

    def wait(self, timeout: float | None = None) -> bool:
        self.set()
        return True


def scanned(plan: Any) -> Iterator[str]:
    """The tables that a plan reads from end to end, or far along an index."""
    rows = (plan.get("Actual Rows", 0) + plan.get("Rows Removed by Filter", 0)) * plan.get("Actual Loops", 0)
    if plan["Node Type"] == "Seq Scan" or ("Relation Name" in plan and rows > MOST_ROWS):
        yield plan["Relation Name"]
    for part in plan.get("Plans", ()):
        yield from scanned(part)


@pytest.mark.timeout(180)
def test_no_plan_reads_a_growing_table_from_end_to_end(simulator: RunningSimulator, tmp_path: Path) -> None:
    asked: dict[str, Any] = {}
    zone = noon_zone()
    with (
        state_of("postgresql", tmp_path) as url,
        world_of(simulator, tmp_path, PARSEGATE_BUDGET_TIMEZONE=zone) as world,
    ):
        now, zone_info = world.now(), ZoneInfo(zone)
        set_budget(EXHAUSTED, ZERO, who="test", now=now, zone=zone_info)
        parse_one(world)
        grow(url, FINISHED, WAITING)
        database.execute_sql(STORIES)
        database.obj.query_hooks.append(lambda event: asked.setdefault(event.sql, event.params))
        parse_one(world)
        Attempt.update(due_at=now, settled_at=None, billed=None).where(Attempt.provider_job_id == "pjb-1").execute()
        assert sweep(world.services) == 1, "a settlement is due"
        run_clock(world.services, Once())
        list_jobs(Wanted(tenant="default"), 50)
        list_jobs(Wanted(tenant="default", text="a name that no document has"), 50)
        balances_of([GLOBAL_DAY], now, zone_info)
        for look in dashboard(world).values():
            look()
        database.obj.query_hooks.clear()
        found = {}
        with psycopg.connect(url) as connection, psycopg.ClientCursor(connection) as cursor:
            for sql, params in asked.items():
                if sql.lstrip().startswith(("SELECT", "UPDATE", "DELETE", "WITH")):
                    cursor.execute(f"EXPLAIN (ANALYZE {sql.startswith('SELECT')}, FORMAT JSON) {sql}", params)
                    [(plans,)] = cursor.fetchall()
                    if tables := GROWS & set(scanned(plans[0]["Plan"])):
                        found[sql] = tables
    assert len(asked) > 50
    assert found == {}, json.dumps({sql: sorted(tables) for sql, tables in found.items()}, indent=1)


def test_a_settlement_has_no_commit_of_its_own(simulator: RunningSimulator, tmp_path: Path) -> None:
    with state_of("postgresql", tmp_path), world_of(simulator, tmp_path) as world:
        parse_one(world)
        writers = [
            {xmin for (xmin,) in database.execute_sql(f"SELECT xmin::text FROM {rows}")}
            for rows in ("result", "ledger_entry WHERE kind = 'settle'", "ledger_entry WHERE kind = 'reserve'")
        ]
    assert writers[0] == writers[1] != writers[2]
