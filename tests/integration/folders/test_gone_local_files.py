"""When a file that had to stay local has gone, the new files stay local, because each may be that file."""

import os
import shlex
import shutil
from pathlib import Path
from uuid import uuid4

import pytest

from domain.errors import RequestRejected
from tests.integration.folders.drives import edit, move, write
from tests.support.samples.mixed_pdfs import mixed_pdf

LOCAL = ("--mode", "local")
TAG = ("--tag", "local-only")
EVERY_FILE = "drive/**/*.txt"
"""With the tag, this makes no place of the folder."""
both_protections = pytest.mark.parametrize("protection", [LOCAL, TAG], ids=["mode", "tag"])


@pytest.fixture
def uploads(history, site):
    """Run ``parse``, and return the names of the files that the provider received."""

    def run(*arguments, status=0, **named):
        before = len(site.provider_jobs())
        run.outcome = site.run("parse", *arguments, "-o", "out", expected=(RequestRejected,), **named)
        site.finish_jobs()
        assert "kill_at" in named or run.outcome.status == status, run.outcome.output
        return sorted(job.name for job in site.provider_jobs()[before:])

    return run


@pytest.fixture
def drive(uploads):
    """``hr/pay.txt`` is local, and ``sales/offer.txt`` is paid for."""

    def prepare(protection=LOCAL):
        write("drive/hr/pay.txt")
        assert uploads(EVERY_FILE if protection == TAG else "drive", *protection) == []
        write("drive/sales/offer.txt")
        assert uploads("drive") == ["offer.txt"]

    return prepare


def move_and_edit(source="drive/hr/pay.txt", target="drive/people/wages.txt"):
    move(source, target)
    edit(target)


@both_protections
@pytest.mark.parametrize("flags", [(), ("--mode", "real")], ids=["plain", "real"])
def test_a_file_that_was_moved_renamed_and_edited_stays_local_once(uploads, drive, protection, flags):
    drive(protection)
    move_and_edit()
    write("drive/sales/new.txt")
    edit("drive/sales/offer.txt")

    assert uploads("drive", *flags) == ["offer.txt"]
    assert Path("out/people/wages.md").exists()

    write("drive/sales/later.txt")
    edit("drive/people/wages.txt")
    assert uploads("drive", *flags) == ["later.txt"]


def test_the_advised_command_buys_only_the_guessed_files_with_the_runs_options(uploads, site):
    run = ("drive", "--tier=agentic", "--format", "json", "--format", "markdown", "--prune", "--json")
    write("drive/hr/pay.txt", "drive/hr/stays.txt")
    uploads("drive", *LOCAL)
    os.remove("drive/hr/pay.txt")
    write("drive/it's new.txt", "drive/sub/other.txt")
    assert uploads(*run) == []

    [command] = (line for line in uploads.outcome.output.splitlines() if line.startswith("  parsegate "))
    before = len(site.provider_jobs())
    assert site.run(*shlex.split(command)[1:]).status == 0
    assert len(site.provider_jobs()) == before + 2

    assert uploads(*run) == []
    provenances = {line["source"]: (line["status"], line["provenance"]) for line in uploads.outcome.lines}
    assert provenances == {
        "drive/hr/stays.txt": ("unchanged", "mock"),
        "drive/it's new.txt": ("changed", "real"),
        "drive/sub/other.txt": ("changed", "real"),
    }
    assert "  parsegate " not in uploads.outcome.output
    edit("drive/sub/other.txt")
    assert uploads(*run) == ["other.txt"]


@both_protections
def test_an_edited_file_stays_local_when_it_is_moved_over_its_paid_namesake(uploads, drive, protection):
    drive(protection)
    write("drive/final/pay.txt")
    assert uploads("drive") == ["pay.txt"]
    move_and_edit(target="drive/final/pay.txt")
    edit("drive/sales/offer.txt")

    assert uploads("drive") == ["offer.txt"]
    assert "local     drive/final/pay.txt" in uploads.outcome.output
    assert Path("drive/final/pay.txt").read_text().split()[-1] in Path("out/final/pay.md").read_text()
    assert uploads("drive") == []
    assert uploads("drive/final/pay.txt", "--upload-local") == ["pay.txt"]


@pytest.mark.parametrize("case", ["common name", "edited later"])
def test_an_edited_namesake_is_bought_if_nothing_points_to_it(uploads, drive, case):
    drive()
    write("drive/a/pay.txt", *["drive/b/pay.txt"] * (case == "common name"))
    uploads("drive")
    os.remove("drive/hr/pay.txt")
    if case == "edited later":
        uploads("drive")
    edit("drive/a/pay.txt")

    assert uploads("drive") == ["pay.txt"]


def test_the_advised_command_does_not_give_a_namesake_the_gone_files_tag(uploads, drive):
    drive(TAG)
    shutil.rmtree("drive/hr")
    write("drive/sales/pay.txt")
    assert uploads("drive") == []

    assert uploads("drive/sales/pay.txt", "--upload-local") == ["pay.txt"]


@both_protections
def test_new_files_are_bought_if_the_local_one_has_only_moved(uploads, drive, protection):
    drive(protection)
    move("drive/hr/pay.txt", "drive/people/wages.txt")
    write("drive/sales/pay.txt")
    assert uploads("drive") == ["pay.txt"]

    edit("drive/people/wages.txt")
    write("drive/sales/later.txt")
    assert uploads("drive") == ["later.txt"]


@pytest.mark.parametrize("change", ["paid file deleted", "local file excluded", "local file bought and deleted"])
def test_a_new_file_is_bought_if_nothing_local_has_gone(uploads, drive, change):
    drive()
    flags = ["--exclude", "hr"] if "excluded" in change else []
    if "bought" in change:
        assert uploads("drive", "--upload-local") == ["pay.txt"]
        os.remove("drive/hr/pay.txt")
    if "paid" in change:
        os.remove("drive/sales/offer.txt")
    write("drive/sales/new.txt")

    assert uploads("drive", *flags) == ["new.txt"]


def test_a_paid_file_that_moves_at_the_same_time_stays_paid(uploads, drive):
    drive()
    os.remove("drive/hr/pay.txt")
    move("drive/sales/offer.txt", "drive/offers/2027.txt")
    assert uploads("drive") == []

    edit("drive/offers/2027.txt")
    assert uploads("drive") == ["2027.txt"]


def test_a_guess_passes_only_to_a_namesake_and_only_in_the_run_in_which_its_file_goes(uploads, drive):
    drive()
    move_and_edit()
    uploads("drive")
    uploads("drive")

    move_and_edit("drive/people/wages.txt", "drive/staff/WAGES.md")
    write("drive/staff/new.txt")
    assert uploads("drive") == ["new.txt"]

    write("drive/sales/wages.txt")
    assert uploads("drive") == ["wages.txt"]


def test_a_copy_that_stays_does_not_hide_that_its_original_was_moved_and_edited(uploads):
    write("drive/hr/pay.txt")
    shutil.copy("drive/hr/pay.txt", "drive/backup.txt")
    uploads(EVERY_FILE, *TAG)
    move_and_edit(target="drive/people/pay.txt")
    write("drive/new.txt")

    assert uploads("drive") == ["new.txt"]


@pytest.mark.parametrize(
    "first",
    [
        ("drive", "--dry-run"),
        ("drive/sales",),
        ("drive/sales/offer.txt",),
        ("other",),
        ("drive", "--exclude", "*.txt"),
    ],
    ids=" ".join,
)
def test_a_run_that_does_not_see_the_new_place_leaves_the_guess_to_the_next(uploads, drive, first):
    drive()
    write("other/a.txt")
    uploads("other")
    move_and_edit()
    uploads(*first, status=int("--exclude" in first))

    assert uploads("drive") == []
    write("drive/later.txt")
    assert uploads("drive") == ["later.txt"]


def test_another_folders_new_file_is_bought(uploads, drive):
    drive()
    Path("drive/hr/pay.txt").rename("drive/hr/wages.txt")
    edit("drive/hr/wages.txt")
    write("other/a.txt")

    assert uploads("other") == ["a.txt"]
    assert uploads("drive") == []


@pytest.mark.parametrize("argument", ["renamed", "renamed/**/*.txt", "renamed/people/wages.txt"])
def test_the_guess_holds_if_the_root_was_renamed_too(uploads, drive, argument):
    drive(TAG)
    move_and_edit()
    os.rename("drive", "renamed")

    assert uploads("drive", status=1) == []
    assert uploads(argument) == []
    write("renamed/later.txt")
    assert uploads("renamed") == ["later.txt"]


def test_a_file_that_returns_and_goes_again_is_missed_again(uploads, drive):
    drive()
    move("drive/hr/pay.txt", "away/pay.txt")
    uploads("drive", "--prune")
    move("away/pay.txt", "drive/hr/pay.txt")
    uploads("drive")
    move_and_edit()

    assert uploads("drive") == []


def test_a_tag_that_only_the_server_knows_counts(uploads, site):
    write("drive/hr/pay.txt")
    uploads("drive")
    site.run("parse", "drive", "-o", "elsewhere", *TAG)
    move_and_edit()

    assert uploads("drive") == []


def test_a_local_run_does_not_turn_a_tag_into_a_choice(uploads, drive):
    drive(TAG)
    move_and_edit()
    uploads("drive", *LOCAL)

    assert uploads("drive", "--mode", "real") == []
    assert uploads("drive", "--upload-local") == []
    assert uploads("drive/people/wages.txt", "--upload-local") == ["wages.txt"]


@both_protections
def test_the_flag_on_a_folder_lifts_the_guess_only_for_a_choice(uploads, drive, protection):
    drive(protection)
    move_and_edit()

    assert uploads("drive", "--upload-local") == ["wages.txt"] * (protection == LOCAL)

    move_and_edit("drive/people/wages.txt", "drive/staff/wages.txt")
    assert uploads("drive", "--upload-local") == ["wages.txt"] * (protection == LOCAL)


def test_the_advised_command_leaves_out_what_routing_keeps_anyway(uploads, drive):
    drive()
    os.remove("drive/hr/pay.txt")
    write("drive/easy.txt")
    Path("drive/hard.pdf").write_bytes(mixed_pdf("pT", uuid4().hex))
    assert uploads("drive", "--routing", "auto") == []

    [command] = (line for line in uploads.outcome.output.splitlines() if line.startswith("  parsegate "))
    assert "easy.txt" not in command
    assert uploads(*shlex.split(command)[2:]) == ["hard.pdf"]
    assert uploads("drive", "--routing", "auto") == []
    assert "  parsegate " not in uploads.outcome.output


def test_the_advised_command_is_short_for_many_files(uploads, drive):
    drive()
    os.remove("drive/hr/pay.txt")
    write(*(f"drive/a-rather-long-folder-name/{number}.txt" for number in range(12)))
    uploads("drive")

    [command] = (line for line in uploads.outcome.output.splitlines() if line.startswith("  parsegate "))
    assert len(command) < 220
    assert "Add the other 8" in uploads.outcome.output
    assert len(uploads(*shlex.split(command)[2:])) == 4


def test_a_choice_that_follows_its_root_is_still_lifted_by_mode_real_and_ends(uploads, drive):
    drive()
    os.rename("drive", "renamed")
    edit("renamed/hr/pay.txt")

    assert uploads("renamed") == []
    assert uploads("renamed", "--mode", "real") == ["pay.txt"]
    edit("renamed/hr/pay.txt")
    assert uploads("renamed") == ["pay.txt"]


def test_an_edited_file_keeps_its_tag_when_a_link_is_switched(uploads):
    write("releases/1/pay.txt", "releases/2/pay.txt")
    os.symlink("releases/1", "current")
    uploads("current", *TAG)
    os.remove("current")
    os.symlink("releases/2", "current")

    assert uploads("current", "--upload-local") == []
