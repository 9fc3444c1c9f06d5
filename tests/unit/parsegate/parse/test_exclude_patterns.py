"""Square brackets in ``--exclude``, and the warnings about patterns that miss."""

import os
from pathlib import Path

import pytest

from parsegate.cli.parse.inputs import Finder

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
    find(argument, "*.{env,log}", "Report.pdf", "private,old")
    [line] = capsys.readouterr().err.splitlines()
    assert "'*.{env,log}', 'private,old'" in line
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
    ("pattern", "count", "example"),
    [("*.pdf", "1 file", "in/Old/c.PDF"), ("old/", "2 files", "in/Old/b.pdf"), ("IN", "6 files", "in/Old/b.pdf")],
)
def test_files_that_a_pattern_misses_by_case_are_taken_with_a_warning(argument, pattern, count, example, capsys):
    assert "Old/c.PDF" in find(argument, pattern)
    line = capsys.readouterr().err.splitlines()[-1]
    assert count in line
    assert example in line


def test_a_file_that_another_pattern_leaves_out_is_not_missed(capsys):
    find("in", "*.pdf", "*.PDF")
    assert not capsys.readouterr().err


def test_a_url_counts_and_is_named_without_its_secret(capsys):
    url = "https://example.org/A.PDF?token=secret"
    find(url, "*.PDF")
    assert not capsys.readouterr().err
    find(url, "*.pdf")
    warnings = capsys.readouterr().err
    assert "example.org" in warnings
    assert "secret" not in warnings
