"""Which documents the arguments of ``parsegate parse`` stand for."""

import io
import os
import sys
import tarfile
import zipfile
from pathlib import Path

import pytest

from parsegate.cli.parse.inputs.finder import Finder
from parsegate.cli.parse.record.manifest import open_manifest
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.private_keys import pem, service_account


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def create(*names):
    for name in names:
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(name)


def find(*arguments, output="out", data_dir="data", stdin_name=None, exclude=()):
    """Return the labels, and the names that failed."""
    failed = []
    with open_manifest(Path(output), print) as manifest:
        finder = Finder(manifest, Path(data_dir), lambda name, _: failed.append(name), print, exclude)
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


@pytest.mark.parametrize(
    ("content", "name", "expected"),
    [
        (b"words", None, False),
        (b"words", "prod.env", True),
        (pem().encode(), None, True),
        (service_account().encode(), None, True),
        (pem().encode(), "notes.txt", True),
    ],
    ids=["text", "named text", "key", "service account", "named key"],
)
def test_unnamed_standard_input_is_a_document_unless_it_is_a_key(monkeypatch, content, name, expected):
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(content)))
    with open_manifest(Path("out"), print) as manifest:
        [item] = Finder(manifest, Path("data"), pytest.fail, print).find(["-"], name)
        assert item.is_non_document() == expected


def test_a_url_or_an_unreadable_file_is_left_to_the_server():
    create("prod.env")
    items = Finder(None, Path("data"), pytest.fail, print).find(["prod.env", "https://example.org/a.json"])
    Path("prod.env").unlink()
    assert [item.is_non_document() for item in items] == [False, False]


@pytest.mark.parametrize("argument", ["in", "in/**", "in/**/*.jpg", "in/*/*/*"])
def test_what_a_system_keeps_for_itself_is_skipped(argument):
    create("in/sub/more/photo.jpg", "in/@eaDir/photo.jpg/SYNOPHOTO_THUMB_M.jpg", "in/#recycle/old/photo.jpg")
    create("in/$RECYCLE.BIN/S-1-5/$R1.jpg", "in/__MACOSX/sub/photo.jpg", "in/System Volume Information/x/a.jpg")
    create("in/sub/more/~WRL0001.tmp", "in/sub/more/Icon\r", "in/sub/more/photo.jpg:Zone.Identifier")
    assert find(argument) == (["sub/more/photo.jpg"], [])


@pytest.mark.parametrize("suffix", ["crdownload", "partial", "filepart", "PARTIAL"])
def test_an_unfinished_copy_is_skipped_unless_it_is_named(suffix):
    create(f"in/wages.pdf.{suffix}", f"in/refund.{suffix}.pdf")
    assert find("in")[0] == find("in/*")[0] == [f"refund.{suffix}.pdf"]
    assert find(f"in/wages.pdf.{suffix}")[0] == [f"wages.pdf.{suffix}"]


def test_a_pattern_can_ask_for_hidden_files():
    create("in/.a.pdf", "in/b.pdf", "in/.old/c.pdf")
    assert find("in/.*.pdf")[0] == [".a.pdf"]
    assert find("in/**/.old/*.pdf")[0] == [".old/c.pdf"]


def test_a_folders_unreadable_types_are_counted_in_one_line_and_content_decides(capsys):
    create("in/README", "in/run.log")
    pdf = mixed_pdf("p")
    documents = {"scan": pdf, "Report v1.2": pdf, "wrong.dmg": pdf, "empty.pdf": b"", "damaged.docx": b"\0\1"}
    others = {"disk.dmg": bytes(range(256)) * 99, "song.mp3": b"ID3\0", "song": b"ID3\0\1", "__init__.py": b""}
    for name, content in (documents | others).items():
        Path("in", name).write_bytes(content)
    for name, part in {"letter": "word/document.xml", "backup.zip": "scan.pdf"}.items():
        with zipfile.ZipFile(f"in/{name}", "w") as archive:
            archive.writestr(part, pdf)
    with tarfile.open("in/backup.tar", "w", format=tarfile.GNU_FORMAT) as archive:
        archive.add("in/scan")

    assert find("in") == find("in/*") == (sorted([*documents, "README", "letter", "run.log"]), [])
    assert [line.startswith("Skipped 6 files") for line in capsys.readouterr().out.splitlines()] == [True, True]
    assert "disk.dmg" in find("in", "in/disk.dmg")[0]


@pytest.mark.parametrize(
    ("pattern", "left"),
    [
        ("*.txt", "a.pdf drafts/b.pdf sub/drafts/c.pdf"),
        ("**/*.pdf", "sub/drafts.txt"),
        ("drafts", "a.pdf sub/drafts.txt"),
        ("drafts*/", "a.pdf sub/drafts.txt"),
        ("drafts/**", "a.pdf sub/drafts.txt"),
        ("sub/drafts", "a.pdf drafts/b.pdf sub/drafts.txt"),
        ("sub/**/*.pdf", "a.pdf drafts/b.pdf sub/drafts.txt"),
        ("./in/drafts", "a.pdf sub/drafts/c.pdf sub/drafts.txt"),
        ("in", ""),
        ("*/drafts/*.txt", "a.pdf drafts/b.pdf sub/drafts/c.pdf sub/drafts.txt"),
    ],
)
@pytest.mark.parametrize("argument", ["in", "in/**", "in/*"])
def test_excluded_files_and_folders_are_left_out(argument, pattern, left):
    create("in/a.pdf", "in/drafts/b.pdf", "in/sub/drafts/c.pdf", "in/sub/drafts.txt")
    assert find(argument, exclude=[pattern]) == (left.split(), [])


@pytest.mark.parametrize("pattern", ["private", "private/", "in/private", "priv*", "*/private", "{here}/in/private"])
@pytest.mark.parametrize(
    "arguments",
    [
        "in/private in/public",
        "in/private/ ./in/public",
        "in/private/a.pdf in/private/old/b.pdf in/public/c.pdf",
        "in/private/old in/public",
        "in/private/*.pdf in/public/*.pdf",
        "{here}/in/private/a.pdf {here}/in/public/c.pdf",
    ],
)
def test_what_is_named_is_excluded_too_and_the_rest_keeps_its_place(arguments, pattern, capsys):
    create("in/private/a.pdf", "in/private/old/b.pdf", "in/public/c.pdf")
    here = Path.cwd()
    assert find(*arguments.format(here=here).split(), exclude=[pattern.format(here=here)]) == (["public/c.pdf"], [])
    assert capsys.readouterr().out.count("--exclude") == 1


def test_one_line_counts_what_was_excluded(capsys):
    create("in/a.pdf", "in/b.log", "in/private/c.pdf", "d.log")
    urls = ["https://example.org/private/e.pdf", "https://example.org/f.pdf"]
    assert find("in", "d.log", *urls, exclude=["*.log", "private/"])[0] == ["in/a.pdf", "f.pdf"]
    assert "3 files and 1 folder" in capsys.readouterr().out


def test_a_pattern_does_not_match_the_folders_that_were_not_typed(monkeypatch):
    create("private/in/a.pdf", "private/work/b.pdf")
    monkeypatch.chdir("private/work")
    assert find("../in", ".", exclude=["private", ".*"])[0] == ["in/a.pdf", "work/b.pdf"]


def test_shortcuts_in_a_folder_are_counted_as_other_types(capsys):
    create("in/a.txt", "in/b.gdoc", "in/c.gsheet", "in/d.URL", "in/e.pdf.lnk", "in/f.webloc", "in/g.desktop")
    assert find("in") == (["a.txt"], [])
    assert capsys.readouterr().out.startswith("Skipped 6 files")
