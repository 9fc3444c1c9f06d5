"""What the commands find in the data folder after an import: its admin token, its URL and its refusal."""

import psycopg
import pytest

from domain.errors import Misconfigured
from models.admin.tokens import TokenScope, find_bearer, revoke_token
from models.db.database import server_now
from models.importing.errors import CannotImport
from models.importing.target import is_in_use
from models.storage.mark import make_first_mark
from models.storage.store import Store
from parsegate.runtime.admin_token import ADMIN_NAME
from tests.integration.importing.installations import bound_to
from tests.support.failed_imports import MARKED, kill_after


def token_in(folder):
    return (folder / "admin-token").read_text().strip()


def is_admin(move, token):
    with bound_to(move.url):
        bearer = find_bearer(token, server_now())
    return bearer is not None and bearer.scope is TokenScope.ADMIN


def count_tokens(move):
    return len(move.in_target("SELECT 1 FROM token"))


def test_a_start_on_the_empty_target_costs_neither_the_commands_nor_the_clients_their_access(move, start_program):
    move.new = move.old
    move.in_source("UPDATE token SET name = ?", ADMIN_NAME)
    held_by_clients = token_in(move.old)
    with start_program("up", "--port", "0", "--simulator", environment=move.environment) as server:
        server.ready_url()

    output = move.run()

    added = token_in(move.new)
    assert is_admin(move, added)
    assert str(move.new / "admin-token") in output
    assert added not in output
    with start_program("up", "--port", "0", environment=move.environment) as server:
        server.ready_url()
    assert token_in(move.new) == added
    assert is_admin(move, held_by_clients)


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [("known", "unknown", 1), ("unknown", "known", 1), ("unknown", None, 2), (None, "unknown", 2)],
)
def test_a_token_is_added_only_if_neither_folder_has_a_known_one(move, old, new, expected):
    tokens = {"known": token_in(move.old), "unknown": "pg_unknown"}
    (move.old / "admin-token").unlink()
    move.new.mkdir()
    for folder, kind in ((move.old, old), (move.new, new)):
        if kind is not None:
            (folder / "admin-token").write_text(tokens[kind])

    move.run()

    assert count_tokens(move) == expected
    assert is_admin(move, token_in(move.new))
    assert is_admin(move, tokens["known"])


def test_a_revoked_token_is_neither_revived_nor_replaced(move):
    with bound_to(move.old_url):
        revoke_token("admin", server_now())

    move.run()

    assert not is_admin(move, token_in(move.new))
    assert count_tokens(move) == 1


def test_no_token_is_added_without_a_token_file(move):
    (move.old / "admin-token").unlink()

    move.run()

    assert count_tokens(move) == 1


def test_no_token_is_added_if_it_cannot_be_saved(move):
    (move.old / "admin-token").write_text("pg_unknown")
    move.new.write_text("Not a folder")

    move.run(PARSEGATE_RESULTS_URL=str(move.old / "store"))

    assert count_tokens(move) == 1


def test_a_killed_and_repeated_import_adds_one_token(move):
    move.new = move.old
    (move.old / "admin-token").write_text("pg_unknown")
    kill_after(MARKED, move)

    move.run()
    move.run()

    assert is_admin(move, token_in(move.new))
    assert count_tokens(move) == 2


def test_the_urls_of_stopped_servers_are_removed_but_not_that_of_a_later_one(move):
    move.new.mkdir()
    for folder in (move.old, move.new):
        (folder / "url").write_text("http://127.0.0.1:1")

    move.run()

    assert not (move.old / "url").exists()
    assert not (move.new / "url").exists()
    (move.new / "url").write_text("http://127.0.0.1:2")
    move.run()
    assert (move.new / "url").exists()


@pytest.mark.parametrize("is_removed", [False, True])
def test_the_old_folder_first_advises_the_new_server(move, is_removed):
    move.run()
    if is_removed:
        (move.old / "parsegate.db").unlink()

    in_order = "PARSEGATE_URL.*PARSEGATE_TOKEN.*PARSEGATE_DATABASE_URL.*PARSEGATE_RESULTS_URL"
    with pytest.raises(Misconfigured, match=in_order):
        move.command("token", "list", PARSEGATE_DATA_DIR=str(move.old), PARSEGATE_DATABASE_URL=None)


def test_the_old_store_is_refused_although_it_has_every_result_and_the_old_mark(move):
    with bound_to(move.old_url):
        make_first_mark(Store(str(move.old / "store")))

    move.run()

    assert "store: ok" in move.command("doctor").output
    assert "store: FAILED" in move.command("doctor", PARSEGATE_DATA_DIR=str(move.old)).output


def test_up_starts_after_the_import_of_a_revoked_admin_token(move, start_program):
    move.in_source("UPDATE token SET name = ?", ADMIN_NAME)
    with bound_to(move.old_url):
        revoke_token(ADMIN_NAME, server_now())
    move.run()

    start_program("up", "--port", "0", environment=move.environment).ready_url()

    assert is_admin(move, token_in(move.new))
    assert not is_admin(move, token_in(move.old))


def test_a_source_that_has_marked_another_store_is_imported_only_after_accepting_the_loss(move, tmp_path):
    with bound_to(move.old_url):
        make_first_mark(Store(str(tmp_path / "volume")))
    next(move.old.glob("store/files/**/*.md")).unlink()
    old = {"PARSEGATE_DATA_DIR": str(move.old), "PARSEGATE_DATABASE_URL": None}

    with pytest.raises(CannotImport, match="/volume"):
        move.run()

    assert "store: FAILED" in move.command("doctor", **old).output
    move.command("db", "accept-store", "--yes", **old)
    assert "store: FAILED" not in move.command("doctor", **old).output
    move.run()


def test_looking_for_running_processes_does_not_wait_for_a_backup(move):
    move.run()
    with psycopg.connect(move.url) as backup, bound_to(move.url):
        backup.execute("SELECT * FROM setting")
        assert is_in_use()
        backup.commit()
        assert not is_in_use()
