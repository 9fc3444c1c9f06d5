"""A folder that only the tag has made a place is also known by its inode."""

import os
import shutil
from pathlib import Path

import pytest

from parsegate.cli.local_memory import inodes
from tests.integration.local_mode.installation import write

TAG = "--tag=local-only"


@pytest.fixture(params=["with times of birth", "without"])
def hr(site, use_home, request, monkeypatch):
    """``in/hr`` is a place with one file."""
    if request.param == "without":
        monkeypatch.setattr(inodes, "_read_birth_on_linux", lambda _: 0)
    write("in/hr/wages.pdf")
    site.command("parse", "in/hr", "-o", "out", TAG)
    return site


def parse_elsewhere(site):
    """Into a new output folder, which knows of no gone file."""
    return site.command("parse", "in", "-o", "other")


def test_an_archived_folder_and_its_successor_both_stay_local(hr):
    Path("in/hr").rename("in/hr-2026")
    write("in/hr-2026/late.pdf")
    write("in/hr/new.pdf")
    public = write("in/a.pdf")

    parse_elsewhere(hr)

    hr.assert_bought(public)


def test_a_renamed_folder_stays_local_if_its_files_go_into_a_subfolder(hr):
    Path("in/hr").rename("in/People")
    os.renames("in/People/wages.pdf", "in/People/2026/wages.pdf")
    write("in/People/new.pdf")

    parse_elsewhere(hr)

    hr.assert_nothing_was_sent()


def test_a_renamed_folder_stays_local_if_its_only_file_is_edited(hr):
    Path("in/hr").rename("in/People")
    write("in/People/wages.pdf")

    parse_elsewhere(hr)

    hr.assert_nothing_was_sent()


def test_an_archived_folder_that_was_removed_does_not_return(hr):
    Path("in/hr").rename("in/hr-2026")
    write("in/hr/new.pdf")
    hr.command("local", "remove", "in/hr-2026")
    public = write("in/hr-2026/late.pdf")

    parse_elsewhere(hr)

    hr.assert_bought(public)


def test_a_new_folder_with_the_number_of_a_deleted_place_is_bought(hr, monkeypatch):
    number = os.stat("in/hr").st_ino
    shutil.rmtree("in/hr")
    public = write("in/sales/offer.pdf")
    sales = os.stat("in/sales").st_ino
    inode = inodes.Inode
    monkeypatch.setattr(inodes, "Inode", lambda found, born_ns: inode(number if found == sales else found, born_ns))

    parse_elsewhere(hr)

    hr.assert_bought(public)


@pytest.mark.parametrize("change", ["deleted", "moved off the drive", "unmounted"])
def test_other_files_are_bought_after_the_folder_was(hr, change):
    if change == "deleted":
        shutil.rmtree("in/hr")
    else:
        Path("in/hr").rename("safe")
    if change == "unmounted":
        Path("in/hr").mkdir()
    public = write("in/sales/offer.pdf")

    parse_elsewhere(hr)

    hr.assert_bought(public)


def test_another_stick_at_the_path_stays_local_too(hr):
    Path("in/hr").rename("pocket")
    write("in/hr/holiday.pdf")

    parse_elsewhere(hr)

    hr.assert_nothing_was_sent()
