"""Everything in the database comes along, and the target goes on where the source stopped."""

import json
import sqlite3
from contextlib import closing
from datetime import timedelta
from itertools import count
from uuid import UUID

import pytest

from domain.errors import BadSetting, RequestConflict, WrongSchema
from domain.job.states import JobState
from domain.job.submission import Submission
from models import migrations
from models.admin.tokens import TokenScope, create_token, find_bearer, revoke_token
from models.db.database import server_now
from models.importing.errors import CannotImport
from models.jobs.listing import JobFilter, list_jobs
from models.jobs.records import accept_submission
from models.money.ledger_check import find_ledger_inconsistencies
from models.money.stored_entries import store_changed_entries
from models.outbox.service_events import ServiceEvents
from models.storage.blocks import block_id
from models.storage.results import read_markdown
from models.tables import Job
from models.trial.marker import DataSet, Marker, read_marker, write_marker
from models.trial.selection import Provider, open_data_for
from tests.integration.importing.installations import COLUMNS, bound_to, may_start, submit_letter
from tests.support.jobs_in_flight import RELEASE, SCRIPT
from tests.support.releases import extract_release, run_on_release
from tests.support.system.pgbouncer import pgbouncer
from tests.support.world import world_of

RULES = """
    SELECT pg_get_triggerdef(oid) || tgenabled::text FROM pg_trigger WHERE NOT tgisinternal
    UNION SELECT conname || pg_get_constraintdef(oid) FROM pg_constraint
    UNION SELECT indexdef FROM pg_indexes"""
SAMPLE_VALUES = {
    "uuid": lambda number: UUID(int=number).hex,
    "timestamptz": lambda number: f"2026-03-01T10:00:00.{number:06}Z",
    "jsonb": lambda number: json.dumps({"ü😀\\u0000": number}),
    "text": lambda number: f"tab\t line\n \\N ü {number}",
    "bool": lambda number: number % 2,
    "int4": lambda number: number,
    "int8": lambda number: 2**40 + number,
}


def finish_all_jobs(world):
    world.ahead = timedelta(minutes=20)  # Past the leases of the stopped process.
    for job in list(Job.select()):
        finished = world.run_until(job)
        assert finished.state == JobState.COMPLETED
        assert b"letter" in read_markdown(world.services.store, finished)
    assert set(world.stats()["by_parsegate_job"].values()) == {1}
    assert sum(job.cost for job in Job.select()) == world.stats()["credits_billed"] * 1000
    assert find_ledger_inconsistencies() == []


def test_the_target_finishes_the_jobs_and_reuses_their_results(move, simulator):
    move.run()

    move.assert_equal_rows()
    with bound_to(move.url), world_of(simulator, move.new) as world:
        submit_letter(world, "completed")
        finish_all_jobs(world)
        assert world.stats()["jobs_created"] == 3
        store_changed_entries()
    assert len(move.in_target("SELECT DISTINCT user_key, tags FROM usage_entry")) == 1


def test_a_blocked_id_stays_blocked(move, simulator):
    blocked = Submission(document_id="report-v1")
    with bound_to(move.old_url):
        block_id(blocked, initiator="test", now=server_now(), events=ServiceEvents("test", exchange=False))
    move.run()

    with bound_to(move.url), world_of(simulator, move.new) as world, pytest.raises(RequestConflict):
        accept_submission(blocked, initiator="test", now=world.now(), due_at=world.now())


def test_names_are_found_after_the_move(move, simulator):
    with bound_to(move.old_url), world_of(simulator, move.old) as world:
        job = submit_letter(world, "MÜLLER")
    move.run()

    with bound_to(move.url):
        assert [found.job_id for found in list_jobs(JobFilter(text="müller"), 2)] == [job.job_id]


def test_the_old_folder_says_where_its_data_went(move):
    output = move.run()

    with bound_to(move.old_url), pytest.raises(WrongSchema, match=move.url.partition("@")[2]):
        migrations.migrate()
    assert "owner-password" not in output + str(move.state())


def test_no_empty_database_replaces_the_removed_one_but_a_backup_can(move, start_program):
    on_sqlite = {"PARSEGATE_DATA_DIR": str(move.old), "PARSEGATE_DATABASE_URL": None}
    file = move.old / "parsegate.db"
    backup = file.read_bytes()
    move.run()
    file.unlink()

    for command in ("db migrate", "token list"):
        with pytest.raises(BadSetting, match="moved to PostgreSQL"):
            move.command(*command.split(), **on_sqlite)
    server = start_program("up", "--port", "0", environment={"PARSEGATE_DATA_DIR": str(move.old)})
    assert server.wait() == 1

    file.write_bytes(backup)
    assert move.command("db", "migrate", **on_sqlite).exit_code == 0


@pytest.mark.parametrize(
    "later_migration",
    ["", "CREATE TABLE note (note_id {serial}, body {json});\nALTER TABLE job ADD COLUMN noted_at {time};"],
    ids=["today", "later"],
)
def test_no_table_or_column_is_lost(unused, monkeypatch, later_migration):
    """Every column that the migrations create gets values of its own, so a new one needs no change here."""
    steps = [*migrations.steps(), (migrations.newest() + 1, "later", later_migration)]
    monkeypatch.setattr(migrations, "steps", lambda: steps)
    for url in (unused.url, unused.old_url):
        with bound_to(url):
            migrations.migrate()
            write_marker(Marker(DataSet.LIVE, DataSet.LIVE))
    fill_every_column(unused)

    unused.run()

    unused.assert_equal_rows()
    counted = "SELECT table_name, column_name FROM information_schema.columns WHERE is_identity = 'YES'"
    for table, column in unused.in_target(counted):
        query = f"SELECT nextval(pg_get_serial_sequence('{table}', '{column}')) > max({column}) FROM {table}"
        assert unused.in_target(query) == [(True,)], table


def fill_every_column(move):
    """Add two rows to each table of the source. They fit the columns' types, so the other rules must go."""
    rules = "SELECT conrelid::regclass::text, conname FROM pg_constraint WHERE contype IN ('c', 'f') AND conrelid > 0"
    move.in_target(";".join(f"ALTER TABLE {table} DROP CONSTRAINT {name}" for table, name in move.in_target(rules)))
    numbers = count(1)
    with closing(sqlite3.connect(move.old / "parsegate.db")) as source, source:
        source.execute("PRAGMA ignore_check_constraints = ON")
        for table in sorted(move.source_tables() - {"schema_migration"}) * 2:
            row = {column: SAMPLE_VALUES[kind](next(numbers)) for column, kind in move.in_target(COLUMNS, table)}
            if table == "job":
                row["state"] = "failed"
            source.execute(f"INSERT INTO {table} ({', '.join(row)}) VALUES (:{', :'.join(row)})", row)
        for (path,) in source.execute("SELECT path FROM upload_file"):
            (move.old / "store").mkdir(exist_ok=True)
            (move.old / "store" / path).touch()


def test_the_target_keeps_its_triggers_keys_and_indexes(move):
    move.command("db", "migrate")
    before = set(move.in_target(RULES))

    move.run()

    assert set(move.in_target(RULES)) == before


def test_ids_of_deleted_rows_are_not_used_again(move):
    [(highest,)] = move.in_source("SELECT max(history_id) FROM history")
    move.in_source("DELETE FROM history")

    move.run()

    assert move.in_target("SELECT nextval('history_history_id_seq') > %s", highest) == [(True,)]


def test_tables_of_other_applications_are_left_alone(move):
    move.in_source("CREATE TABLE _replication (id INTEGER)")
    move.in_target("CREATE TABLE invoice AS SELECT 1 AS id")

    assert "_replication" in move.run()
    assert move.in_target("SELECT * FROM invoice") == [(1,)]


def test_tokens_come_from_the_trial_if_it_was_used_last(move):
    revoked = (move.old / "admin-token").read_text()
    with bound_to(move.old_url):
        open_data_for(move.old_settings, Provider(DataSet.TRIAL))
        revoke_token("admin", server_now())
        added = create_token("added", TokenScope.READ, now=server_now())
    with bound_to(move.url):
        migrations.migrate()
        replaced = create_token("replaced", TokenScope.READ, now=server_now())

    assert "stays behind" in move.run()

    with bound_to(move.url):
        assert [token for token in (revoked, added, replaced) if find_bearer(token, server_now())] == [added]
        assert read_marker() == Marker(DataSet.LIVE, DataSet.LIVE)
        assert Job.select().count() == 3


def test_an_older_trial_does_not_bring_back_a_revoked_token(move):
    for data_set in (DataSet.TRIAL, DataSet.LIVE):
        with bound_to(move.old_url):
            open_data_for(move.old_settings, Provider(data_set))
    with bound_to(move.old_url):
        revoke_token("admin", server_now())

    move.run()

    assert move.in_target("SELECT revoked_at IS NOT NULL FROM token") == [(True,)]


def test_characters_that_postgresql_cannot_store_are_replaced_and_reported(move):
    metadata = json.dumps(["a\0b", "\ud800", "\\\0", "😀", "\\u0000"])
    move.in_source("UPDATE document SET filename = ?, metadata = ?", "a\0b", metadata)

    output = move.run()

    assert move.in_target("SELECT DISTINCT filename, metadata FROM document") == [
        ("a\ufffdb", ["a\ufffdb", "\ufffd", "\\\ufffd", "😀", "\\u0000"])
    ]
    assert "document.filename" in output
    assert "document.metadata" in output


def test_a_number_out_of_range_is_named_and_both_databases_stay_usable(move):
    [(job_id,)] = move.in_source("UPDATE job SET pages = ? WHERE state = 'received' RETURNING job_id", 2**31)

    with pytest.raises(CannotImport, match=f"job, column pages.*{job_id}"):
        move.run()

    assert may_start(move.old_url)
    assert may_start(move.url)
    assert move.in_target("SELECT * FROM document") == []


@pytest.mark.tier("full")
@pytest.mark.parametrize("mode", ["transaction", "session"])
def test_the_target_may_be_behind_pgbouncer(move, mode):
    with pgbouncer(move.url, pool_mode=mode) as pooler:
        move.command("db", "migrate", PARSEGATE_DATABASE_URL=pooler.url)
        move.run(PARSEGATE_DATABASE_URL=pooler.url)

    move.assert_equal_rows()


def test_the_first_release_is_upgraded_only_after_consent_and_its_jobs_finish(unused, simulator, tmp_path_factory):
    release = extract_release(RELEASE, tmp_path_factory.mktemp("release"))
    run_on_release(release, SCRIPT, unused.old_url, unused.old, simulator.base_url)
    assert "db import" in unused.command("db", "migrate", PARSEGATE_DATA_DIR=str(unused.old)).stderr
    before = unused.state()
    assert unused.command("db", "import", str(unused.old)).exit_code == 2
    assert unused.state() == before

    unused.run()

    with bound_to(unused.url), world_of(simulator, unused.new, PARSEGATE_DAILY_BUDGET_USD="5") as world:
        finish_all_jobs(world)
    with pytest.raises(AssertionError, match="WrongSchema"):
        run_on_release(release, SCRIPT, unused.old_url, unused.old, simulator.base_url)
