"""What the import refuses without changing anything, the innocent cases beside that, and the warning at a start."""

import shutil
import sqlite3
from contextlib import closing

import pytest

from domain.config.trial_locations import with_schema
from domain.errors import ParsegateError
from domain.wire.sealing import seal
from models.importing import target
from models.importing.target import LISTEN_S
from models.migrations import migrate
from models.trial.marker import DataSet, Marker, write_marker
from parsegate.runtime.data_folder import lock_data_dir
from tests.integration.importing.installations import bound_to, may_start, submit_letter
from tests.support.failed_imports import assert_refused
from tests.support.world import SECRET_KEY, world_of

OTHER_KEY = bytes(range(100, 132)).hex()


def test_a_running_source_is_refused(move):
    with lock_data_dir(move.old):
        assert_refused(move, "is running")
    # The lock's file is still there, as in a folder that was used before RabbitMQ was added.
    with closing(sqlite3.connect(move.old / "parsegate.db")) as process_without_lock:
        process_without_lock.execute("SELECT count(*) FROM job").fetchall()
        assert_refused(move, "is running")


def test_a_source_that_starts_during_the_import_is_not_moved(move, monkeypatch):
    with closing(sqlite3.connect(move.old / "parsegate.db")) as process_without_lock:

        def start_source(*_arguments):
            process_without_lock.execute("SELECT count(*) FROM job").fetchall()

        monkeypatch.setattr("parsegate.runtime.db_import.move.copy_files", start_source)
        with pytest.raises(ParsegateError, match="is running"):
            move.run()
    assert may_start(move.old_url)
    assert move.in_target("SELECT 1 FROM job") == []


def test_a_running_target_is_refused_but_not_its_neighbour_in_another_schema(move, start_program, monkeypatch):
    monkeypatch.setattr(target, "LISTEN_S", LISTEN_S)
    start_program("up", "--port", "0", environment={"PARSEGATE_DATABASE_URL": move.url}).ready_url()

    with pytest.raises(ParsegateError, match="running on the target"):
        move.run()
    assert may_start(move.old_url)

    move.in_target("CREATE SCHEMA second")
    second = with_schema(move.url, "second")
    move.command("db", "migrate", "--new-installation", PARSEGATE_DATABASE_URL=second)
    move.run(PARSEGATE_DATABASE_URL=second)
    assert move.in_target("SELECT (SELECT count(*) FROM public.job), (SELECT count(*) FROM second.job)") == [(0, 3)]


@pytest.mark.parametrize("version", [999, 9999])
def test_a_source_with_an_unknown_schema_is_refused(move, version):
    move.in_source(f"INSERT INTO schema_migration SELECT {version}, name, applied_at FROM schema_migration LIMIT 1")
    assert_refused(move, f"schema version {version},")


def test_the_target_must_be_postgresql_without_jobs(move, simulator):
    assert_refused(move, "PARSEGATE_DATABASE_URL", PARSEGATE_DATABASE_URL=None)

    move.new.mkdir()
    with bound_to(move.url):
        migrate()
        with world_of(simulator, move.new) as world:
            submit_letter(world, "other")
    assert_refused(move, "has jobs")


def test_a_folder_without_live_data_is_refused(unused):
    with pytest.raises(ParsegateError, match="no live data"):
        unused.run()
    assert [path.name for path in unused.old.iterdir()] == ["secret-key"]

    with bound_to(unused.old_url):
        migrate()
    assert_refused(unused, "no live data")

    with bound_to(unused.old_url):
        write_marker(Marker(DataSet.TRIAL, DataSet.TRIAL))
    assert_refused(unused, "only a trial")


def test_a_column_that_the_target_lacks_is_refused(move):
    move.in_source("ALTER TABLE job ADD COLUMN remark TEXT")

    with pytest.raises(ParsegateError, match="remark"):
        move.run()
    assert may_start(move.old_url)


def test_the_target_needs_every_key_of_the_folder(move):
    assert_refused(move, "secret key differs", PARSEGATE_SECRET_KEY=OTHER_KEY)

    (move.old / "secret-key").write_text(f"{OTHER_KEY},{SECRET_KEY}\n")
    assert_refused(move, "secret key differs", PARSEGATE_SECRET_KEY=OTHER_KEY)

    move.run(PARSEGATE_SECRET_KEY=f"{OTHER_KEY.upper()},{SECRET_KEY}")


def test_a_key_from_the_settings_must_decrypt_the_stored_secrets(move):
    (move.old / "secret-key").unlink()
    statement = "INSERT INTO job_webhook SELECT job_id, job_id, 'http://127.0.0.1/', NULL, 'json', ? FROM job"
    move.in_source(statement, seal([bytes.fromhex(SECRET_KEY)], {}))

    assert_refused(move, "no secret key", PARSEGATE_SECRET_KEY=None)
    assert_refused(move, "does not decrypt", PARSEGATE_SECRET_KEY=OTHER_KEY)
    move.run()


def test_a_new_folder_without_a_key_gets_the_key_and_the_admin_token(move):
    move.run(PARSEGATE_SECRET_KEY=None)

    for name in ("secret-key", "admin-token"):
        assert (move.new / name).read_text().strip() == (move.old / name).read_text()


def test_files_that_are_in_neither_store_are_refused(move):
    shutil.rmtree(move.old / "store")

    assert_refused(move, "PARSEGATE_RESULTS_URL")


def test_postgresql_beside_live_data_does_not_start_until_it_is_imported(move, start_program):
    move.new = move.old

    migrated = move.command("db", "migrate")
    assert migrated.exit_code == 0
    assert "not imported" in migrated.stderr
    assert "not imported" in move.command("doctor").output
    with start_program("up", "--port", "0", environment=move.environment) as server:
        assert server.wait() == 1
        assert "not imported" in server.output

    move.run()

    assert move.command("db", "migrate").stderr == ""


def test_there_is_no_warning_on_sqlite_or_beside_a_trial_or_an_unreadable_file(move):
    move.new = move.old
    assert move.command("db", "migrate", PARSEGATE_DATABASE_URL=None).stderr == ""

    with bound_to(move.old_url):
        write_marker(Marker(DataSet.TRIAL, DataSet.TRIAL))
    assert move.command("db", "migrate").stderr == ""

    (move.old / "parsegate.db").write_text("Not a database. " * 100)
    assert move.command("db", "migrate").stderr == ""
