"""No per-document or periodic query scans a table that grows with the number of documents."""

import json
import re
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from threading import Event
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

import psycopg
import pytest
from peewee import fn

from actors.scheduler.loop import run_scheduler, sweep
from actors.scheduler.retention import run_cleanup
from bench.copies import EXHAUSTED, copy_rows, grow
from bench.growth import dashboard, parse_one
from bench.reports import catch_up
from domain.money.amounts import ZERO
from domain.money.budgets import GLOBAL_DAY
from domain.reach import Reach
from llamaparse.simulator import RunningSimulator
from models.db.database import database, transaction
from models.jobs.counts import count_by_state
from models.jobs.listing import JobFilter, list_jobs
from models.jobs.local_only import find_by_content, uploaded_documents
from models.jobs.local_switch import count_exempt_jobs
from models.jobs.unbought import count_unbought, list_unbought
from models.money.budgets import find_balances, set_budget
from models.money.usage import Calendar, UsageFilter, recent_days, spending_breakdown
from models.money.usage_entries import select_entries
from models.tables import Attempt, Job
from tests.support.database import state_of
from tests.support.time_zone import noon_zone
from tests.support.world import world_of

GROWING_TABLES: Final = {
    "document",
    "job",
    "attempt",
    "result",
    "history",
    "delivery",
    "ledger_entry",
    "past_call",
    "past_message",
    "usage_entry",
    "direct_bill",
}
FINISHED, WAITING = 20_000, 20_000
MAX_ROWS = 5_000
INSERT_TIMELINES: Final = """
INSERT INTO past_call SELECT job_id, 1, 'create', created_at, created_at, 'ok' FROM job;
INSERT INTO past_message SELECT job_id, 'start_parse', 'done', 1, created_at, created_at FROM job;
ANALYZE past_call, past_message"""
"""The timeline rows that worker middleware writes for each job."""
INSERT_DIRECT_BILLS: Final = """
INSERT INTO direct_bill
SELECT job_id, 1, created_at, created_at, FALSE, 0, job_id, 0, 0, 0, 0, 0, 0, FALSE, 0, 0 FROM job;
ANALYZE direct_bill"""


class Once(Event):
    """Stops the scheduler after one pass."""

    def wait(self, timeout: float | None = None) -> bool:
        self.set()
        return True


def scanned(plan: Any) -> Iterator[str]:
    """The tables that a plan reads from end to end, or far along an index."""
    rows = (plan.get("Actual Rows", 0) + plan.get("Rows Removed by Filter", 0)) * plan.get("Actual Loops", 0)
    if plan["Node Type"] == "Seq Scan" or ("Relation Name" in plan and rows > MAX_ROWS):
        yield plan["Relation Name"]
    for part in plan.get("Plans", ()):
        yield from scanned(part)


@pytest.mark.tier("full")  # fills large tables
@pytest.mark.timeout(180)
def test_no_query_scans_a_growing_table(simulator: RunningSimulator, tmp_path: Path) -> None:
    queries: dict[str, Any] = {}
    zone = noon_zone()
    with (
        state_of("postgresql", tmp_path) as url,
        world_of(simulator, tmp_path, PARSEGATE_BUDGET_TIMEZONE=zone) as world,
    ):
        now, zone_info = world.now(), ZoneInfo(zone)
        set_budget(EXHAUSTED, ZERO, initiator="test", now=now, zone=zone_info)
        parse_one(world)
        grow(url, FINISHED, WAITING)
        database.execute_sql(INSERT_TIMELINES)
        database.execute_sql(INSERT_DIRECT_BILLS)
        prefix = Job.get().job_id.hex[:8]
        database.obj.query_hooks.append(lambda event: queries.setdefault(event.sql, event.params))
        parse_one(world)
        Attempt.update(due_at=now, settled_at=None, billed=None).where(Attempt.provider_job_id == "pjb-1").execute()
        assert sweep(world.services) == 1, "a settlement is due"
        run_scheduler(world.services, Once())
        run_cleanup(world.services, Once())
        list_jobs(JobFilter(Reach("default")), 50)
        list_jobs(JobFilter(Reach("default"), text="a name that no document has"), 50)
        assert list_jobs(JobFilter(Reach("default"), id_prefix=prefix), 11)
        find_by_content(["0" * 64, "1" * 64], Reach("default"))
        uploaded_documents([UUID(int=1), UUID(int=2)])
        find_balances([GLOBAL_DAY], now, zone_info)
        count_unbought(Reach("default"), now, 100)
        list_unbought(Reach(), now, 500)
        count_exempt_jobs(Reach("default"), now - timedelta(days=7))
        for look in dashboard(world).values():
            look()
        database.obj.query_hooks.clear()
        found = {}
        with psycopg.connect(url) as connection, psycopg.ClientCursor(connection) as cursor:
            for sql, params in queries.items():
                if sql.lstrip().startswith(("SELECT", "UPDATE", "DELETE", "WITH")):
                    statement = re.sub(r"\$\d+", "%s", sql)  # batched writes number their placeholders
                    cursor.execute(f"EXPLAIN (ANALYZE {sql.startswith('SELECT')}, FORMAT JSON) {statement}", params)
                    [(plans,)] = cursor.fetchall()
                    if tables := GROWING_TABLES & set(scanned(plans[0]["Plan"])):
                        found[sql] = tables
    assert len(queries) > 50
    assert found == {}, json.dumps({sql: sorted(tables) for sql, tables in found.items()}, indent=1)


@pytest.mark.tier("full")
def test_overview_reads_only_its_period(simulator: RunningSimulator, tmp_path: Path) -> None:
    queries: dict[str, Any] = {}
    with state_of("postgresql", tmp_path) as url, world_of(simulator, tmp_path) as world:
        parse_one(world)
        grow(url, FINISHED, 0)
        database.execute_sql(INSERT_DIRECT_BILLS)
        catch_up()
        database.execute_sql("VACUUM ANALYZE")
        calendar, until = Calendar.from_settings(world.services.settings), world.now() + timedelta(minutes=1)
        days, since = recent_days(until, 2, calendar.zone), Attempt.select(fn.max(Attempt.settled_at)).scalar()
        database.obj.query_hooks.append(lambda event: queries.setdefault(event.sql, event.params))
        for tenant, user_id in ((None, None), ("default", None), ("default", UUID(int=0))):
            spending_breakdown(days, UsageFilter(since, until, Reach(tenant, user_id)), calendar)
            count_by_state(since, until, Reach(tenant, user_id))
        database.obj.query_hooks.clear()
        selects = {sql: params for sql, params in queries.items() if sql.startswith(("SELECT", "WITH"))}
        with psycopg.connect(url) as connection, psycopg.ClientCursor(connection) as cursor:
            for sql, params in selects.items():
                [(plans,)] = cursor.execute(f"EXPLAIN (ANALYZE, FORMAT JSON) {sql}", params).fetchall()
                assert GROWING_TABLES.isdisjoint(scanned(plans[0]["Plan"])), sql
    assert len(selects) == 6


def test_changed_documents_are_read_by_their_ids_on_sqlite(tmp_path: Path) -> None:
    """With the index by state, a report would read all later jobs for each job."""
    with state_of("sqlite", tmp_path):
        sql, params = select_entries(Job.document.in_([UUID(int=1), UUID(int=2)])).sql()
        steps = [row[3] for row in database.execute_sql(f"EXPLAIN QUERY PLAN {sql}", params)]
    reads = [step for step in steps if step.startswith(("SEARCH", "SCAN"))]
    assert reads
    assert [step for step in reads if not re.search(r"\((document|job)_id=", step)] == []


def test_documents_are_found_by_their_content_without_a_scan_on_sqlite(tmp_path: Path) -> None:
    queries: dict[str, Any] = {}
    with state_of("sqlite", tmp_path):
        database.obj.query_hooks.append(lambda event: queries.setdefault(event.sql, event.params))
        find_by_content([f"{number:064x}" for number in range(1000)], Reach("default"))
        database.obj.query_hooks.clear()
        [(sql, params)] = [query for query in queries.items() if query[0].startswith("SELECT")]
        steps = [row[3] for row in database.execute_sql(f"EXPLAIN QUERY PLAN {sql}", params)]
    assert "document_by_content" in steps[0]
    assert [step for step in steps if step.startswith("SCAN")] == []


def test_repeated_search_does_not_switch_to_a_full_scan(simulator: RunningSimulator, tmp_path: Path) -> None:
    """After ten runs PostgreSQL would cache a generic plan, which reads every job in a table of a few thousand."""
    with state_of("postgresql", tmp_path) as url, world_of(simulator, tmp_path) as world:
        parse_one(world)
        grow(url, MAX_ROWS, 0)
        wanted = JobFilter(Reach("default"), text=parse_one(world))
        counted = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'job'"
        with transaction():
            [(before,)] = database.execute_sql(counted)
            assert {len(list_jobs(wanted, 50)) for _ in range(20)} == {1}
            [(after,)] = database.execute_sql(counted)
    assert after - before < MAX_ROWS


def test_filename_index_pending_list_stays_small(simulator: RunningSimulator, tmp_path: Path) -> None:
    """Every search reads the whole GIN pending list."""
    with state_of("postgresql", tmp_path) as url, world_of(simulator, tmp_path) as world:
        parse_one(world)
        with psycopg.connect(url) as connection:
            connection.execute("CREATE TEMP TABLE one_document AS SELECT * FROM document")
            copy_rows(connection, "document", 1, 1000, {})
            [(pages,)] = connection.execute("SELECT gin_clean_pending_list('document_filename')")
    assert pages <= 10


def test_settlement_commits_together_with_the_result(simulator: RunningSimulator, tmp_path: Path) -> None:
    with state_of("postgresql", tmp_path), world_of(simulator, tmp_path) as world:
        parse_one(world)
        writers = [
            {xmin for (xmin,) in database.execute_sql(f"SELECT xmin::text FROM {rows}")}
            for rows in ("result", "ledger_entry WHERE kind = 'settle'", "ledger_entry WHERE kind = 'reserve'")
        ]
    assert writers[0] == writers[1] != writers[2]
