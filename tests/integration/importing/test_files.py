"""Which files an import copies, and which it tells the operator to remove."""

import shlex
import shutil
from pathlib import Path

import pytest

from models.importing.errors import CannotImport
from tests.integration.importing.installations import files_in


def to_remove(output, move):
    commands = [shlex.split(line) for line in output.splitlines() if line.startswith("  rm ")]
    return {str(Path(command[-1]).relative_to(move.old)) for command in commands}


def test_another_store_gets_the_live_files_and_the_old_ones_can_go(move):
    move.old = move.old.rename(move.old.with_name("it's 100%25 old?"))
    (move.old / "store/trial/files").mkdir(parents=True)
    (move.old / "store/trial/files/simulated.md").write_text("Simulated")
    before = files_in(move.old / "store")

    output = move.run()

    assert files_in(move.new / "store") == files_in(move.old / "store") == before
    assert not (move.new / "store/trial").exists()
    assert to_remove(output, move) == {"parsegate.db", "store/files", "store/staging", "store/trial"}


@pytest.mark.parametrize("setting", ["PARSEGATE_DATA_DIR", "PARSEGATE_RESULTS_URL"])
def test_a_store_that_stays_in_use_is_never_to_be_removed(move, tmp_path, setting):
    link = tmp_path / "link"
    link.symlink_to(move.old if setting == "PARSEGATE_DATA_DIR" else move.old / "store")

    output = move.run(**{setting: str(link)})

    assert "Copying files" not in output
    assert to_remove(output, move) == {"parsegate.db"}


def test_a_repeat_with_other_settings_does_not_name_the_store_in_use(move):
    move.run(PARSEGATE_DATA_DIR=str(move.old))

    with pytest.raises(CannotImport, match="already moved"):
        move.run()
    assert to_remove(move.run(PARSEGATE_DATA_DIR=str(move.old)), move) == {"parsegate.db"}


def test_files_of_an_upload_service_are_not_to_be_removed(move):
    output = move.run(PARSEGATE_SOURCE_ROOTS=str(move.old / "store"))

    assert to_remove(output, move) == {"parsegate.db", "store/staging"}


def test_a_folder_that_contains_a_source_root_is_not_to_be_removed(move):
    root = move.old / "store/files/uploads/inbox"
    root.mkdir(parents=True)

    output = move.run(PARSEGATE_SOURCE_ROOTS=str(root))

    assert to_remove(output, move) == {"parsegate.db", "store/staging"}


@pytest.mark.parametrize("damage", [lambda content: content[:-1], bytes.swapcase], ids=["truncated", "same size"])
def test_a_damaged_copy_in_the_new_store_is_replaced_and_an_equal_one_is_kept(move, damage):
    shutil.copytree(move.old / "store", move.new / "store")
    result = next(move.new.glob("store/files/**/*.md"))
    result.write_bytes(damage(result.read_bytes()))
    document = next(move.new.glob("store/files/**/*.txt"))
    inode = document.stat().st_ino

    move.run()

    assert files_in(move.new / "store") == files_in(move.old / "store")
    assert document.stat().st_ino == inode


def test_the_remains_of_an_earlier_store_do_not_overwrite_the_current_one(move):
    shutil.copytree(move.old / "store", move.new / "store")
    before = files_in(move.new / "store")
    next(move.old.glob("store/files/**/*.txt")).rename(move.old / "store/files/deleted-since.txt")
    next(move.old.glob("store/files/**/*.md")).write_text("Before the redo")

    move.run()

    assert files_in(move.new / "store") == before


def test_lost_files_and_sources_outside_the_new_roots_are_reported(move):
    next(move.old.glob("store/files/**/*.md")).unlink()
    move.in_source("UPDATE document SET raw_sha256 = NULL, raw_bytes = NULL WHERE filename = 'received.txt'")
    preview = move.command("db", "import", str(move.old), PARSEGATE_SOURCE_ROOTS=str(move.old))
    assert "received.txt" not in preview.output

    output = move.run()

    assert "Neither store has 1 file" in output
    assert "received.txt" in output


@pytest.mark.tier("full")
def test_files_are_copied_to_s3(move, s3):
    move.run(**s3.environment)

    assert {path: s3.read(path) for path in s3.files()} == files_in(move.old / "store")
