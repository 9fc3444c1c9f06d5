"""Which documents the arguments of ``parsegate parse`` stand for."""

import io
import os
import sys
from pathlib import Path

import pytest

from parsegate.cli.parse.inputs import Finder
from parsegate.cli.parse.manifest import open_manifest


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def create(*names):
    for name in names:
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(name)


def find(*arguments, output="out", data_dir="data", stdin_name=None):
    """Return the labels, and the names that failed."""
    failed = []
    with open_manifest(Path(output), print) as manifest:
        finder = Finder(manifest, Path(data_dir), lambda name, _: failed.append(name), print)
        return [item.label for item in finder.find(arguments, stdin_name)], failed


def test_folders_are_walked_without_hidden_files():
    create("in/a.pdf", "in/sub/b.pdf", "in/.hidden.pdf", "in/.git/c.pdf")
    create("in/Thumbs.db", "in/sub/Desktop.ini", "in/~$report.docx")
    assert find("in/*.docx") == ([], ["in/*.docx"])
    assert find("in") == find("in/") == find("in/sub/..") == (["a.pdf", "sub/b.pdf"], [])
    assert find("in/.hidden.pdf") == ([".hidden.pdf"], [])


def test_several_roots_keep_their_folders_and_overlaps_count_once():
    create("x/a.pdf", "y/a.pdf")
    assert find("x", "y/a.pdf", "./x/a.pdf", "x") == (["x/a.pdf", "y/a.pdf"], [])


def test_patterns_are_expanded_unless_the_name_exists():
    create("in/a1.pdf", "in/a[1].pdf", "in/s/t/b.pdf", "in/s/c.txt", "in/.h/d.pdf", "[2024]/e.pdf")
    assert find("in/a[1].pdf")[0] == ["a[1].pdf"]
    assert find("in/**/*.pdf")[0] == ["a1.pdf", "a[1].pdf", "s/t/b.pdf"]
    assert find("i?/s/**")[0] == ["in/s/c.txt", "in/s/t/b.pdf"]
    assert find("[2024]/*.pdf")[0] == ["e.pdf"]


def test_unusable_arguments_fail_and_the_rest_are_found():
    create("in/a.pdf")
    os.mkfifo("in/pipe")
    os.symlink("nowhere", "in/dangling.pdf")
    os.symlink("self", "in/self")
    labels, failed = find("missing.pdf", "*.docx", "http://[bad", "", "in")
    assert labels == ["a.pdf"]
    assert len(failed) == 7


@pytest.mark.parametrize("argument", ["in", "in/**"])
def test_links_are_followed_once_and_never_back(argument):
    create("in/sub/a.pdf", "elsewhere/b.pdf", "sibling.pdf")
    for link, target in {"in/alias": "sub", "in/sub/up": "..", "in/top": "..", "in/more": "../elsewhere"}.items():
        os.symlink(target, link)
    os.symlink(".", "elsewhere/loop")
    assert find(argument) == (["more/b.pdf", "sub/a.pdf"], [])


@pytest.mark.parametrize("arguments", [["."], ["**"], ["a.pdf", "data", "old", "out"]])
def test_results_and_data_folders_are_never_inputs(arguments):
    create("a.pdf", "out/a.md", "data/secret-key", "data/store/files/x.pdf", "old/parsegate.db", "old/admin-token")
    with open_manifest(Path("out"), print) as manifest:
        manifest.add_file("a", "a.md", "0")
    assert find(*arguments) == (["a.pdf"], [])


def test_another_runs_output_folder_is_skipped_unless_named():
    create("in/a.pdf", "in/earlier/a.md", "in/earlier/.parsegate/lock")
    assert find("in")[0] == find("in/**")[0] == ["a.pdf"]
    assert find("in/earlier")[0] == ["a.md"]


def test_urls_are_named_by_their_last_segment():
    urls = "https://a.example/x/my%20file.pdf?key=1", "HTTP://b.example/", "https://c.example/..%2F..%2Fup.pdf"
    assert find(*urls)[0] == ["my file.pdf", "b.example", "up.pdf"]


@pytest.mark.parametrize(
    ("content", "name", "label"),
    [(b"%PDF-1.4", None, "stdin.pdf"), (b"words", None, "stdin.txt"), (b"a,b", "../t.csv", "t.csv")],
)
def test_standard_input_is_named_by_its_content_or_the_flag(monkeypatch, content, name, label):
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(content)))
    assert find("-", "-", stdin_name=name) == ([label], [])
