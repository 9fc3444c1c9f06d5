"""Square brackets and letter case in ``--exclude``, and the patterns that miss."""

import os
import re
from pathlib import Path

import click
import pytest

from parsegate.cli.parse.inputs.finder import Finder

FILES = {"[HR] private/a.pdf", "Report.pdf", "scan[1].pdf", "scan1.pdf", "Old/b.pdf", "Old/c.PDF"}
folder_or_pattern = pytest.mark.parametrize("argument", ["in", "in/*", "in/**/*.???"])


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in (*FILES, ".env", "Old/Thumbs.db"):
        path = Path("in", name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(name)


def find(argument, *patterns):
    return {item.label for item in Finder(None, Path("data"), pytest.fail, print, patterns).find([argument])}


@folder_or_pattern
@pytest.mark.parametrize(
    ("pattern", "left_out"),
    [
        ("[HR] private", {"[HR] private/a.pdf"}),
        ("in/[HR] private/[a-c].pdf", {"[HR] private/a.pdf"}),
        ("[HR]*", {"[HR] private/a.pdf", "Report.pdf"}),
        ("[[]HR]*", {"[HR] private/a.pdf"}),
        ("scan[1].pdf", {"scan[1].pdf", "scan1.pdf"}),
        ("scan[0-9].pdf", {"scan1.pdf"}),
    ],
)
def test_square_brackets_are_a_class_and_also_match_themselves(argument, pattern, left_out, capsys):
    assert FILES - find(argument, pattern) == left_out
    assert not capsys.readouterr().err


@folder_or_pattern
def test_one_line_names_the_patterns_that_left_nothing_out(argument, capsys):
    find(argument, "*.{tmp,log}", "Report.pdf", "legal,new")
    [line] = capsys.readouterr().err.splitlines()
    assert "'*.{tmp,log}', 'legal,new'" in line
    assert "not searched" not in line


@folder_or_pattern
@pytest.mark.parametrize("patterns", [["*.env"], ["Thumbs.db"], ["Report.pdf", "Rep*"], ["*.[pP]??", "Old"]])
def test_hidden_files_and_shared_matches_count(argument, patterns, capsys):
    find(argument, *patterns)
    assert not capsys.readouterr().err


def test_a_left_out_folder_is_not_searched(capsys, monkeypatch):
    listed = []
    listdir = os.listdir
    monkeypatch.setattr(os, "listdir", lambda folder: listed.append(folder) or listdir(folder))
    find("in", "Old", "b.pdf")
    assert "in/Old" not in listed
    assert "not searched" in capsys.readouterr().err


@folder_or_pattern
@pytest.mark.parametrize(
    ("pattern", "left_out", "named"),
    [
        ("C.pdf", {"Old/c.PDF"}, ["in/Old/c.PDF"]),
        ("old/", {"Old/b.pdf", "Old/c.PDF"}, ["in/Old"]),
        ("[hr] PRIVATE", {"[HR] private/a.pdf"}, ["in/[HR] private"]),
        ("[!a-z]eport.pdf", {"Report.pdf"}, []),
        ("[bc].pdf", {"Old/b.pdf", "Old/c.PDF"}, ["in/Old/c.PDF"]),
        (".ENV", set(), []),
    ],
)
def test_a_pattern_ignores_case_and_names_what_matched_only_so(argument, pattern, left_out, named, capsys):
    assert FILES - find(argument, pattern) == left_out
    assert re.findall(r"warning +(.+?):", capsys.readouterr().err) == named


def test_a_file_that_another_pattern_matches_as_typed_is_not_named(capsys):
    assert FILES - find("in", "C.pdf", "*.PDF", "*.pdf") == FILES
    assert not capsys.readouterr().err


@folder_or_pattern
@pytest.mark.parametrize("pattern", ["legal,old", "legal, Old", "legal|Old", "Old,", "*.{pdf,log}", "(legal|old)/"])
def test_a_list_of_patterns_is_an_error_if_a_part_would_match(argument, pattern):
    with pytest.raises(click.BadParameter):
        find(argument, pattern)


@pytest.mark.parametrize("name", ["Old, new", "Old|new"])
def test_a_name_may_have_a_comma_or_a_bar(name):
    Path("in", name).write_text(name)
    assert find("in", name) == FILES


def test_a_url_counts_in_any_case(capsys):
    assert find("https://example.org/A.PDF?token=secret", "*.pdf") == set()
    assert re.findall(r"warning +(.+?):", capsys.readouterr().err) == ["/A.PDF"]
