"""``parse --prune`` removes the results of files that are gone, and ``--json`` tells an indexer."""

import os
import shutil
import sqlite3
from contextlib import chdir, closing
from pathlib import Path

import pytest

from domain.errors import RequestRejected
from tests.integration.folders.drives import files, statuses
from tests.integration.folders.history import History, Request, start_spending
from tests.integration.folders.outputs import recorded


@pytest.fixture
def parse(history):
    def run(*arguments, output="out"):
        local = ["-o", output, "--mode", "local", "--json"]
        return history.site.run("parse", *arguments, *local, expected=(RequestRejected,))

    return run


def write(*paths):
    for path in map(Path, paths):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"The text of {path}, in {Path.cwd()}.")


def test_a_stale_result_is_counted_then_listed_then_pruned(parse):
    write("in/a.txt", "in/old/b.txt", "out/notes.md")
    assert statuses(parse("in")) == {"in/a.txt": "new", "in/old/b.txt": "new"}
    shutil.rmtree("in/old")

    counted = parse("in")
    listed = parse("in", "--prune", "--dry-run")
    assert statuses(counted) == statuses(listed) == {"in/a.txt": "unchanged", "in/old/b.txt": "stale"}
    assert "1 stale result" in counted.output
    assert "would prune in/old/b.txt -> out/old/b.md" in listed.output
    assert files() == ["a.md", "notes.md", "old/b.md"]

    _, line = parse("in", "--prune").lines
    assert (line["status"], line["outputs"]) == ("pruned", ["out/old/b.md"])
    assert sorted(os.listdir("out")) == [".parsegate", "a.md", "notes.md"]
    assert statuses(parse("in")) == {"in/a.txt": "unchanged"}


def test_a_file_of_another_type_replaces_its_namesakes_result(parse):
    write("in/prices.txt")
    parse("in")
    os.remove("in/prices.txt")
    write("in/prices.csv")

    assert statuses(parse("in", "--prune")) == {"in/prices.csv": "new", "in/prices.txt": "pruned"}
    assert files() == ["prices.csv.md"]


@pytest.mark.parametrize("name", ["CAF\u00c9.txt", "cafe\u0301.txt"])
def test_a_change_of_case_or_unicode_form_leaves_one_result(parse, name):
    write("in/caf\u00e9.txt")
    parse("in")
    os.rename("in/caf\u00e9.txt", f"in/{name}")

    parse("in", "--prune")
    assert files() == [f"{name}.md"]


@pytest.mark.parametrize("arguments", [["in/a.txt"], ["in/*.txt"], ["in/sub"], ["other"]])
def test_only_named_folders_are_pruned(parse, arguments):
    write("in/a.txt", "in/b.txt", "in/sub/c.txt", "other/d.txt")
    parse("in", "other")
    before = files()
    os.remove("in/b.txt")

    assert set(statuses(parse(*arguments, "--prune")).values()) == {"unchanged"}
    assert files() == before


def test_an_excluded_file_is_pruned_but_not_a_hidden_one_that_was_named(parse):
    write("in/a.txt", "in/drafts/b.txt", "in/.c.txt")
    parse("in", "in/.c.txt")

    parse("in", "--prune", "--exclude", "drafts")
    assert files() == ["_c.md", "a.md"]


@pytest.mark.parametrize("trouble", ["missing", "empty"])
def test_nothing_is_pruned_if_a_folder_may_not_be_mounted(parse, trouble):
    write("in/a.txt", "in/b.txt", "drive/c.txt")
    parse("in", "drive")
    before = files()
    os.remove("in/b.txt")
    shutil.rmtree("drive")
    if trouble == "empty":
        write("drive/.DS_Store")

    assert parse("in", "drive", "--prune").status == 1
    assert files() == before


def test_results_below_an_empty_subfolder_stay_until_it_is_removed(parse):
    write("in/a.txt", "in/mount/deep/b.txt")
    parse("in")
    shutil.rmtree("in/mount/deep")

    assert statuses(parse("in", "--prune"))["in/mount/deep/b.txt"] == "stale"
    os.rmdir("in/mount")
    assert statuses(parse("in", "--prune"))["in/mount/deep/b.txt"] == "pruned"


@pytest.mark.parametrize("is_earlier_release", [False, True])
def test_results_follow_a_drive_to_its_new_path(parse, is_earlier_release):
    write("old/docs/a.txt", "old/docs/b.txt", "old/docs/c.txt")
    parse("old/docs")
    if is_earlier_release:
        with closing(sqlite3.connect("out/.parsegate/manifest.db")) as record:
            record.executescript("DROP TABLE folders; DROP TABLE changes; PRAGMA user_version = 3")
    os.rename("old", "new")
    os.remove("new/docs/b.txt")
    write("new/docs/c.txt")

    parse("new/docs")
    parse("new/docs", "--prune")
    assert files() == ["a.md", "c.txt.md"]


def test_a_namesake_that_was_used_beside_the_folder_is_not_its_former_path(parse):
    write("one/docs/a.txt", "two/docs/b.txt", "three/docs/c.txt", "three/d.txt")
    parse("one/docs", "two/docs")
    parse("three")
    before = files()
    shutil.rmtree("two")
    shutil.rmtree("three")

    parse("one/docs", "--prune")
    assert files() == before


def test_results_behind_a_link_go_with_their_file_or_the_link(parse):
    write("in/a.txt", "elsewhere/b.txt", "elsewhere/c.txt")
    os.symlink("../elsewhere", "in/link")
    parse("in")
    os.remove("elsewhere/b.txt")

    parse("in", "--prune")
    assert files() == ["a.md", "link/c.md"]
    os.remove("in/link")
    parse("in", "--prune")
    assert files() == ["a.md"]


def test_an_excluded_link_is_pruned_but_not_the_folder_that_it_leads_to(parse):
    write("in/a.txt", "in/2026/mount/b.txt", "elsewhere/c.txt", "other/d.txt")
    os.symlink("2026", "in/latest")
    os.symlink("../elsewhere", "in/link")
    parse("in", "other")
    os.remove("in/2026/mount/b.txt")

    parse("in", "other", "--prune", "--exclude", "latest", "--exclude", "link", "--exclude", "other")
    assert files() == ["in/2026/mount/b.md", "in/a.md"]


def test_paths_open_from_another_working_directory(parse):
    write("in/a.txt", "in/b.txt")
    parse("in", output="in/out")
    os.remove("in/b.txt")

    with chdir("in"):
        kept, pruned = parse(".", "--prune").lines
        assert Path(kept["source"]).is_file()
        assert kept["outputs"] == ["out/a.md"]
    assert pruned["removed"] == ["out/b.md"]
    assert files("in") == ["a.txt", "out/a.md"]


def test_a_pruned_file_that_returns_is_still_local(history):
    history.write("in/a.pdf")
    history.write("in/b.pdf")
    history.parse(Request(has_tag=True))
    history.rename("in/b.pdf", "away/b.pdf")
    history.parse(Request(prunes=True))
    history.delete_at_server()
    history.write("in/b.pdf")

    assert history.parse().cost == 0


def test_an_edited_result_stays_with_its_images(history):
    request = Request(options="images", formats=("markdown", "json"), prunes=True, as_json=True)
    for name in "abc":
        history.write(f"in/{name}.pdf")
    history.parse(request)
    history.edit_output("out/b.md")
    history.remove("in/b.pdf")
    history.remove("in/c.pdf")

    history.parse(request)
    assert sorted(os.listdir("out")) == [".parsegate", "a.json", "a.md", "a_files", "b.md", "b_files"]
    assert statuses(history.parse(request))["in/b.pdf"] == "stale"


def test_a_move_is_free_even_if_the_server_has_lost_the_result(history):
    request = Request(prunes=True, as_json=True)
    history.write("in/a.pdf")
    first = history.parse(request)
    assert first.lines[0]["credits"] == first.cost > 0
    history.delete_at_server()
    history.rename("in/a.pdf", "in/b.pdf")

    moved = history.parse(request)
    assert statuses(moved) == {"in/b.pdf": "new", "in/a.pdf": "pruned"}
    assert moved.cost == moved.lines[0]["cost_usd"] == 0


def test_a_paid_result_stays_while_its_moved_file_has_only_some_pages(history):
    def prune(*flags):
        return history.site.run("parse", "in", "-o", "out", "--prune", "--json", *flags)

    history.write("in/a.pdf")
    prune()
    history.delete_at_server()
    history.rename("in/a.pdf", "in/b.pdf")

    assert statuses(prune("--pages", "1")) == {"in/b.pdf": "new", "in/a.pdf": "stale"}
    whole = prune()
    assert statuses(whole) == {"in/b.pdf": "changed", "in/a.pdf": "pruned"}
    assert whole.cost == 0


def test_a_result_stays_while_its_moved_file_is_deferred(site, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    start_spending(site)
    history = History(site)
    history.write("in/a.pdf")
    history.parse()
    history.rename("in/a.pdf", "in/b.pdf")
    request = Request(tier="agentic", prunes=True, as_json=True)

    assert statuses(history.parse(request, budget=0)) == {"in/b.pdf": "deferred", "in/a.pdf": "stale"}
    assert statuses(history.parse(request)) == {"in/b.pdf": "new", "in/a.pdf": "pruned"}


@pytest.mark.tier("full")
def test_a_kill_at_any_write_loses_no_change(history):
    request = Request(formats=("markdown", "json"), prunes=True, as_json=True)
    history.write("in/a.pdf")
    history.parse(request)
    for kill_at in range(100):
        [source] = history.inputs()
        history.rename(source, f"in/{kill_at}.pdf")
        was_killed = history.parse(request, kill_at=kill_at).status is None
        assert history.parse(request).cost == 0
        assert files() == [f"{kill_at}.json", f"{kill_at}.md"]
        if not was_killed:
            break
    assert 10 < kill_at < 99
    assert len(recorded("out", "SELECT * FROM entries")) == 1


def test_each_input_has_a_line_with_its_status(parse):
    write("in/a.txt", "in/b.txt", "in/c.txt")
    parse("in")
    Path("in/a.txt").write_text("Another text.")
    Path("in/c.txt").write_text("")
    Path("in/d.pdf").write_text("")
    expected = {"in/a.txt": "changed", "in/b.txt": "unchanged", "in/c.txt": "stale"}
    expected |= {"in/d.pdf": "failed", "none.txt": "failed"}

    assert statuses(parse("in", "none.txt", "--dry-run")) == expected
    assert statuses(parse("in", "none.txt")) == expected


@pytest.mark.parametrize("flag", ["--prune", "--json"])
def test_the_flags_need_an_output_folder(history, flag):
    write("a.txt")
    assert history.site.run("parse", "a.txt", flag).status == 2
