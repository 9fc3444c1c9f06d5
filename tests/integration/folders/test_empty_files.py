"""An empty or blank text file in a folder is skipped, and is no sign that a drive is mounted."""

import shutil
from pathlib import Path

import pytest

from tests.integration.folders.drives import files, statuses, write

BLANKS = {
    "empty": b"",
    "line end": b"\r\n",
    "byte order mark": b"\xef\xbb\xbf",
    "UTF-16": " \r\n".encode("utf-16"),
    "many lines": b" \t\r\n" * 500,
    "no-break space": "\u00a0\n".encode(),
}


@pytest.fixture
def parse(history, site):
    return lambda *arguments: site.run("parse", *arguments, "-o", "out", "--json")


@pytest.mark.parametrize("kind", BLANKS)
def test_a_blank_text_file_is_skipped_with_a_line_every_night(parse, site, kind):
    write("in/a.txt")
    Path("in/notes.txt").write_bytes(BLANKS[kind])
    bought = len(site.provider_jobs())

    for status in ("new", "unchanged"):
        night = parse("in", "--prune")
        assert (night.status, statuses(night)) == (0, {"in/a.txt": status})
        assert "skipped   in/notes.txt" in night.output
    assert len(site.provider_jobs()) == bought + 1

    write("in/notes.txt")
    assert statuses(parse("in"))["in/notes.txt"] == "new"


@pytest.mark.parametrize("kind", ["empty", "line end"])
@pytest.mark.parametrize("others", [(), ("in/a.txt",)], ids=["alone", "beside a document"])
@pytest.mark.parametrize("output", ["out", "other"])
def test_local_mode_remembers_a_skipped_file(parse, site, tmp_path, monkeypatch, kind, others, output):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    write(*others)
    Path("in").mkdir(exist_ok=True)
    Path("in/notes.txt").write_bytes(BLANKS[kind])
    assert parse("in", "--mode", "local").status == 0
    bought = len(site.provider_jobs())
    site.run("parse", "in", "-o", output)

    write("in/notes.txt")
    line = site.run("parse", "in", "-o", output, "--json").lines[-1]
    assert (line["source"], line["status"], line["is_kept_local"]) == ("in/notes.txt", "new", True)
    assert len(site.provider_jobs()) == bought


def test_text_after_many_blank_lines_is_parsed(parse):
    Path("in").mkdir()
    Path("in/notes.txt").write_text("\n" * 5000 + "The end.")
    assert statuses(parse("in", "--mode", "local")) == {"in/notes.txt": "new"}


@pytest.mark.parametrize("text", ["", "\n"])
@pytest.mark.parametrize("arguments", [["in/notes.txt"], ["in", "in/notes.txt"]])
def test_a_named_one_fails(parse, arguments, text):
    write("in/a.txt")
    Path("in/notes.txt").write_text(text)

    outcome = parse(*arguments, "--mode", "local")
    assert (outcome.status, statuses(outcome)["in/notes.txt"]) == (1, "failed")


def test_an_empty_pdf_fails(parse):
    write("in/a.txt")
    Path("in/scan.pdf").touch()

    outcome = parse("in")
    assert (outcome.status, statuses(outcome)["in/scan.pdf"]) == (1, "failed")


def test_a_pattern_skips_one_unless_its_result_would_pass_for_current(parse):
    write("in/a.txt")
    Path("in/notes.txt").touch()
    assert statuses(parse("in/*.txt")) == {"in/a.txt": "new"}

    Path("in/a.txt").write_text("")
    assert statuses(parse("in/*.txt")) == {"in/a.txt": "failed"}


@pytest.mark.parametrize("text", ["", "\n"])
@pytest.mark.parametrize("has_failed_before", [False, True])
def test_a_lone_marker_does_not_get_a_small_folder_pruned(parse, text, has_failed_before):
    write("in/a.txt", "in/b.txt")
    parse("in")
    shutil.move("in", "unmounted")
    Path("in").mkdir()
    Path("in/NOT_MOUNTED.txt").write_text(text)
    if has_failed_before:
        parse("in/NOT_MOUNTED.txt", "--mode", "local")

    assert [parse("in", "--prune").status for _ in range(2)] == [1, 1]
    assert files() == ["a.md", "b.md"]


def test_a_lone_marker_keeps_the_results_of_its_subfolder(parse):
    write("in/a.txt", "in/mount/b.txt")
    parse("in")
    Path("in/mount/b.txt").unlink()
    Path("in/mount/NOT_MOUNTED.txt").touch()

    assert statuses(parse("in", "--prune"))["in/mount/b.txt"] == "stale"
    assert files() == ["a.md", "mount/b.md"]


def test_empty_files_do_not_count_among_those_that_are_left(parse):
    write("in/a.txt", "in/b.txt", "in/c.txt", "in/d.txt")
    parse("in", "--mode", "local")
    for name in "bcd":
        Path(f"in/{name}.txt").unlink()
        Path(f"in/{name}-marker.txt").touch()

    assert parse("in", "--prune", "--mode", "local").status == 1
    assert len(files()) == 4


def test_a_deleted_file_is_pruned_beside_an_empty_one(parse):
    write("in/a.txt", "in/b.txt")
    Path("in/notes.txt").touch()
    parse("in")
    Path("in/b.txt").unlink()

    assert (parse("in", "--prune").status, files()) == (0, ["a.md"])
