"""However an import ends, at most one installation can pay, and the same command finishes the move."""

from contextlib import suppress

import pytest

from domain.errors import ParsegateError
from models import migrations
from models.db.database import database
from models.importing.errors import CannotImport
from models.importing.rows import RowCopy
from tests.conftest import fresh_database
from tests.integration.importing.installations import files_in, may_start
from tests.support.failed_imports import MARKED, MOVE, kill_after

PAYERS_AFTER = {
    "parsegate.runtime.db_import.plan:plan_files": ["source"],
    "models.migrations:_apply": ["source"],
    "models.importing.source:Source.upgrade": ["source"],
    f"{MOVE}:_claim_target": ["source"],
    "models.storage.store:Writer.write": ["source"],
    f"{MOVE}:copy_files": ["source"],
    "models.importing.rows:RowCopy._copy_table": ["source"],
    "models.importing.rows:RowCopy.compare": ["source"],
    f"{MOVE}:carry_over_admin_token": ["source"],
    f"{MOVE}:write_moved_mark": ["source"],
    MARKED: [],
    f"{MOVE}:_move_rows": ["target"],
}


def payers(move):
    found = []
    if may_start(move.old_url):
        found.append("source")
    if may_start(move.url) and move.in_target("SELECT 1 FROM job"):
        found.append("target")
    return found


@pytest.mark.parametrize("step", PAYERS_AFTER)
def test_the_same_command_finishes_after_a_kill(move, step):
    kill_after(step, move)
    assert payers(move) == PAYERS_AFTER[step]

    move.run()

    assert payers(move) == ["target"]
    move.assert_equal_rows()
    assert files_in(move.new / "store") == files_in(move.old / "store")


def test_a_marked_source_moves_only_into_its_target_even_after_an_upgrade(move, monkeypatch, start_program):
    kill_after(MARKED, move)

    with fresh_database() as other, pytest.raises(CannotImport, match="another database"):
        move.run(PARSEGATE_DATABASE_URL=other)
    server = start_program("up", "--port", "0", environment=move.environment)
    assert server.wait() == 1
    assert "db import" in server.output

    steps = [*migrations.steps(), (migrations.newest() + 1, "later", "ALTER TABLE job ADD COLUMN note TEXT;")]
    monkeypatch.setattr(migrations, "steps", lambda: steps)
    move.run(PARSEGATE_DATABASE_URL=move.url.replace("127.0.0.1", "localhost"))
    assert payers(move) == ["target"]


def test_repeating_a_finished_import_changes_nothing(move):
    move.run()
    move.in_target("UPDATE token SET revoked_at = now()")
    next(move.new.glob("store/files/**/*.md")).unlink()
    before = move.state()

    assert "already moved" in move.run()
    assert move.state() == before


def test_an_emptied_target_needs_the_way_back_from_the_manual(move):
    move.run()
    move.in_target("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    with pytest.raises(CannotImport, match="another database"):
        move.run()

    move.in_source("DELETE FROM schema_migration WHERE number = 9999")

    assert payers(move) == ["source"]
    move.run()
    assert payers(move) == ["target"]


@pytest.mark.parametrize("damage", ["DELETE FROM history", "UPDATE budget_window SET spent = spent + 1"])
def test_a_copy_that_differs_is_not_committed(move, monkeypatch, damage):
    copy = RowCopy.copy

    def copy_wrongly(self, advance):
        copy(self, advance)
        database.execute_sql(damage)

    monkeypatch.setattr(RowCopy, "copy", copy_wrongly)

    with pytest.raises(CannotImport, match="differs"):
        move.run()
    assert payers(move) == ["source"]


@pytest.mark.parametrize("cause", ["Ctrl-C", "lost connection"])
def test_an_interruption_while_copying_rows_leaves_both_databases_usable(move, monkeypatch, cause):
    copy = RowCopy.copy

    def interrupt(_count):
        if cause == "Ctrl-C":
            raise KeyboardInterrupt
        query = "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_progress_copy WHERE datname = current_database()"
        move.in_target(query)

    monkeypatch.setattr(RowCopy, "copy", lambda self, _advance: copy(self, interrupt))

    with suppress(ParsegateError):
        assert move.command("db", "import", str(move.old), "--yes").exit_code == 1
    assert payers(move) == ["source"]
    assert may_start(move.url)
