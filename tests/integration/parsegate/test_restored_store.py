"""A store that is restored alone has the files of deleted documents again."""

import shutil
from uuid import uuid4

import pytest
from click.testing import CliRunner

from domain.job.submission import partial_folder
from models.db.database import close_connection
from models.recovery.checkpoint import read_restored
from models.storage import erasures
from models.storage.mark import make_first_mark, read_mark
from models.trial.marker import DataSet, Marker, write_marker
from parsegate.cli import cli
from tests.integration.importing.installations import files_in, submit_letter
from tests.support.database import KINDS, state_of
from tests.support.world import world_of


@pytest.fixture(params=KINDS)
def database_url(request, tmp_path):
    with state_of(request.param, tmp_path) as url:
        write_marker(Marker(DataSet.LIVE, DataSet.LIVE))
        yield url


@pytest.fixture
def world(database_url, simulator, tmp_path):
    with world_of(simulator, tmp_path) as built:
        make_first_mark(built.services.store)
        yield built


@pytest.fixture
def restored(world, database_url):
    def run(*options, **settings):
        environment = {"PARSEGATE_DATABASE_URL": database_url, "PARSEGATE_DATA_DIR": str(world.folder)} | settings
        close_connection()  # The command opens the database itself.
        return CliRunner().invoke(cli, ["db", "restored", *options], env=environment)

    return run


def delete_and_restore(world, requested, expired):
    """Back up, delete two documents, and restore the store. Return the files that the deletions had left."""
    store = world.services.store.folder
    backup = shutil.copytree(store, world.folder / "backup")
    erasures.open_erasure(
        requested.document_id, initiator="me", why="requested", now=world.now(), instance="i", exchange=False
    )
    erasures.open_expired_erasure(expired.document_id, world.now(), why="retention", now=world.now())
    for job in (requested, expired):
        world.run_actor("erase_document", {"document_id": str(job.document_id)})
    left = files_in(store)
    shutil.copytree(backup, store, dirs_exist_ok=True)
    assert files_in(store) != left
    return left


def complete(world, *names):
    return [world.run_until(submit_letter(world, name)) for name in names]


def test_a_repeated_deletion_removes_the_files_again(world):
    jobs = complete(world, "requested", "expired")
    delete_and_restore(world, *jobs)
    for job in jobs:
        erasures.remove_stored(world.services.store, job.document, world.now())
    assert files_in(world.services.store.folder) == {}


def test_the_command_removes_only_the_files_of_deleted_documents(world, restored):
    store = world.services.store
    requested, expired, duplicate = complete(world, "same", "expired", "same")
    other_tenant = world.run_until(world.submit_file(world.folder / "same.txt", tenant="other"))
    unknown = requested.parsed_path.replace(str(requested.document_id), str(uuid4()))
    store.write_bytes(unknown, b"Of another installation.")
    store.write_bytes(f"{partial_folder(requested.document.user_id, requested.document_id)}/part.md", b"A part.")
    left = delete_and_restore(world, requested, expired)

    first, second = (restored("--store-only", "--yes") for _ in range(2))

    assert files_in(store.folder) == left
    assert {unknown, duplicate.parsed_path, other_tenant.parsed_path} <= left.keys()
    assert ("files of 2." in first.output, "files of 0." in second.output) == (True, True)
    assert read_restored() is None


@pytest.mark.parametrize(
    ("options", "status"), [(["--yes"], 0), (["--store-only"], 2), (["--store-only", "--undo", "--yes"], 2)]
)
def test_no_file_is_removed_without_the_option_and_a_confirmation(world, restored, options, status):
    delete_and_restore(world, *complete(world, "requested", "expired"))
    before = files_in(world.services.store.folder)
    assert restored(*options).exit_code == status
    assert files_in(world.services.store.folder) == before


def test_the_command_does_not_report_success_in_another_store(world, restored):
    delete_and_restore(world, *complete(world, "requested", "expired"))
    assert restored("--store-only", "--yes", PARSEGATE_DATA_DIR=str(world.folder / "elsewhere")).exit_code == 1


@pytest.mark.parametrize("answer", [False, True])
def test_a_database_is_marked_as_restored_only_if_the_operator_agrees(restored, monkeypatch, answer):
    monkeypatch.setattr("parsegate.cli.commands.operate.confirm", lambda _: answer)
    assert (restored().exit_code == 0) is answer
    assert (read_restored() is not None) is answer


def test_accepting_a_store_first_says_how_many_results_it_lacks(world, database_url):
    lost, _, _ = complete(world, "lost", "kept", "also kept")
    store = world.services.store
    store.delete(lost.parsed_path)
    (store.folder / read_mark().path).unlink()
    environment = {"PARSEGATE_DATABASE_URL": database_url, "PARSEGATE_DATA_DIR": str(world.folder)}
    close_connection()

    unconfirmed = CliRunner().invoke(cli, ["db", "accept-store"], env=environment)

    assert unconfirmed.exit_code == 2
    assert "3 files, this store lacks 1." in unconfirmed.output
