"""The search for choices of local mode, and for the tags of deleted documents, reads no table from end to end."""

import psycopg
import pytest

from bench.copies import grow
from bench.growth import parse_one
from domain.reach import Reach
from models.db.database import database
from models.jobs.choice_histories import end_choices, find_kept_contents, record_choices
from models.jobs.local_only import find_tagged_contents
from models.tables import Document
from tests.support.database import state_of
from tests.support.world import world_of

ROWS = 20_000
reaches = pytest.mark.parametrize("reach", [Reach(None), Reach("default")], ids=["every tenant", "one tenant"])


def hashes(number):
    return [f"{index:064x}" for index in range(number)]


def selects_of_search(contents, reach):
    queries = {}
    database.obj.query_hooks.append(lambda event: queries.setdefault(event.sql, event.params))
    find_kept_contents(contents, reach)
    find_tagged_contents(contents, reach)
    database.obj.query_hooks.clear()
    selects = {sql: params for sql, params in queries.items() if sql.startswith("SELECT")}
    assert len(selects) >= 3
    return selects.items()


@reaches
@pytest.mark.parametrize("files", [1, 1000])
def test_the_search_uses_indexes_on_sqlite(tmp_path, reach, files):
    with state_of("sqlite", tmp_path):
        for sql, params in selects_of_search(hashes(files), reach):
            steps = [row[3] for row in database.execute_sql(f"EXPLAIN QUERY PLAN {sql}", params)]
            assert "document_by_content" in steps[0] or "local_choice" in steps[0], steps
            assert [step for step in steps if step.startswith("SCAN")] == []


@pytest.mark.tier("full")  # fills large tables
@pytest.mark.timeout(180)
def test_the_search_uses_indexes_on_postgresql(simulator, tmp_path):
    with state_of("postgresql", tmp_path) as url, world_of(simulator, tmp_path) as world:
        parse_one(world)
        grow(url, ROWS, 0)
        record_choices(hashes(ROWS), "default", Document.get().user_id, world.now())
        end_choices(hashes(ROWS), Reach("default", Document.get().user_id), world.now())
        Document.update(deleted_at=world.now()).execute()
        database.execute_sql("ANALYZE")
        with psycopg.connect(url) as connection, psycopg.ClientCursor(connection) as cursor:
            for sql, params in selects_of_search(hashes(10), Reach("default")):
                plan = "\n".join(line for (line,) in cursor.execute(f"EXPLAIN {sql}", params))
                assert "Seq Scan" not in plan, plan
                assert (
                    "document_by_content" in plan or "local_choice_pkey" in plan or "local_choice_end_pkey" in plan
                ), plan
