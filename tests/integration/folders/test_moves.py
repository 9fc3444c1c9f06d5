"""Which results follow their files through a reorganization, and which stay."""

import os
import shutil
from pathlib import Path

import pytest

from domain.errors import RequestRejected
from tests.integration.folders.drives import edit, files, move, statuses, write
from tests.integration.folders.history import start_spending


@pytest.fixture
def parse(history, site):
    def run(*arguments, **named):
        return site.run("parse", *arguments, "-o", "out", "--json", expected=(RequestRejected,), **named)

    return run


@pytest.fixture
def local(parse):
    return lambda *arguments: parse(*arguments, "--mode", "local")


def test_a_result_stays_while_its_moved_and_edited_file_waits_for_budget(parse, site):
    start_spending(site)
    write("in/hr/Leave.txt", "in/old.txt", "in/a.txt")
    parse("in")
    move("in/hr/Leave.txt", "in/people/leave.md")
    edit("in/people/leave.md")
    os.remove("in/old.txt")

    with site.budget(0):
        waiting = statuses(parse("in", "--prune"))
    assert (waiting["in/people/leave.md"], waiting["in/hr/Leave.txt"]) == ("deferred", "stale")
    assert files() == ["a.md", "hr/Leave.md"]
    parse("in", "--prune")
    assert files() == ["a.md", "people/leave.md"]


def test_a_namesake_that_fails_holds_only_a_result_that_has_no_other_successor(local):
    write("in/a.txt", "in/b.txt", "in/c.txt")
    local("in")
    os.remove("in/a.txt")
    move("in/b.txt", "in/moved.txt")
    for name in "abc":
        Path(f"in/{name}.docx").write_bytes(b"MZ\0\1")

    local("in", "--prune", "--exclude", "c.txt")
    assert files() == ["a.md", "moved.md"]


def export(old, new):
    """Move an export, in which ``a`` stays as it is, ``b`` changes and ``c`` is deleted."""
    os.rename(old, new)
    edit(f"{new}/b.txt")
    Path(new, "c.txt").unlink(missing_ok=True)


def test_a_renamed_root_leaves_stale_results_and_overwrites_none(local):
    write("export-01/a.txt", "export-01/b.txt", "export-01/c.txt")
    local("export-01")
    january = Path("out/b.md").read_text()
    export("export-01", "export-02")
    local("export-02", "--prune", "--dry-run")

    assert sorted(statuses(local("export-02")).values()) == ["new", "stale", "stale", "unchanged"]
    assert Path("out/b.md").read_text() == january

    export("export-02", "export-03")
    assert list(statuses(local("export-03")).values()).count("stale") == 3
    local("export-03", "--prune")
    assert files() == ["a.md", "b.txt-2.md"]


def test_a_root_that_moves_back_is_followed_again(local):
    write("one/a.txt", "one/b.txt", "one/c.txt")
    local("one")
    export("one", "two")
    local("two", "--prune")
    export("two", "one")

    local("one", "--prune")
    assert files() == ["a.md", "b.md"]


@pytest.mark.parametrize("kind", ["other files", "same names", "one shared file", "side by side"])
def test_a_missing_folder_that_has_not_moved_is_named_and_keeps_its_results(local, kind):
    write("acme/docs/a.txt", "acme/docs/b.txt", "acme/docs/c.txt", "beta/docs/x.txt")
    local("acme/docs")
    if kind == "side by side":
        local("beta/docs")
    if kind in {"same names", "side by side"}:
        write("beta/docs/a.txt", "beta/docs/b.txt", "beta/docs/c.txt")
    if kind in {"one shared file", "side by side"}:
        shutil.copy("acme/docs/a.txt", "beta/docs/a.txt")
    before = {name: Path("out", name).read_text() for name in files()}
    shutil.rmtree("acme")

    for _ in range(2):
        outcome = local("beta/docs", "--prune")
        assert (outcome.status, os.path.abspath("acme/docs") in outcome.output) == (0, True)
        assert {name: Path("out", name).read_text() for name in before} == before


def test_an_inbox_loses_no_result(local):
    for day in range(3):
        write(*(f"in/{day}{name}.txt" for name in "abc"))
        assert local("in").status == 0
        shutil.rmtree("in")
    assert len(files()) == 9


def test_a_stray_file_in_a_mount_point_prunes_nothing_unless_that_is_forced(local):
    write("in/a.txt", "in/b.txt", "in/sub/c.txt")
    local("in")
    shutil.rmtree("in")
    write("in/README.txt")

    refused = local("in", "--prune")
    assert (refused.status, "--force-prune" in refused.output, len(files())) == (1, True, 4)
    assert (local("in", "--force-prune").status, files()) == (0, ["README.md"])


@pytest.mark.parametrize(("gone", "left", "excluded"), [(2, 1, 0), (4, 2, 0), (2, 1, 3)])
def test_an_ordinary_clean_up_is_pruned(local, gone, left, excluded):
    for kind, number in {"gone": gone, "left": left, "excluded": excluded}.items():
        write(*(f"in/{kind}/{name}.txt" for name in range(number)))
    local("in")
    shutil.rmtree("in/gone")

    assert (local("in", "--prune", "--exclude", "excluded").status, len(files())) == (0, left)


@pytest.mark.parametrize(("arguments", "status"), [(["in"], 0), (["in/old", "in/new"], 1)])
def test_only_moved_files_lose_their_results_below_an_empty_folder(local, arguments, status):
    write("in/old/a.txt", "in/old/b.txt", "in/new/c.txt")
    local(*arguments)
    os.rename("in/old/a.txt", "in/new/a.txt")
    os.remove("in/old/b.txt")

    assert local(*arguments, "--prune").status == status
    assert sorted(Path(name).name for name in files()) == ["a.md", "b.md", "c.md"]
    assert not Path("out/old/a.md").exists()


def test_unchanged_files_keep_their_names_when_a_link_is_switched(local):
    write("releases/1/a.txt", "releases/1/b.txt", "releases/1/c.txt")
    os.symlink("releases/1", "current")
    local("current")
    shutil.copytree("releases/1", "next")
    export("next", "releases/2")
    os.remove("current")
    os.symlink("releases/2", "current")

    lines = local("current", "--prune").lines
    assert (lines[0]["status"], lines[0]["outputs"]) == ("unchanged", ["out/a.md"])
    assert files() == ["a.md", "b.txt.md"]


@pytest.mark.parametrize(("name", "rest"), [("notes.txt", ""), ("notes.md", "\ufeff\r\n"), ("notes.rst", "")])
def test_an_emptied_text_file_is_stale_until_it_has_text_again(local, name, rest):
    write(f"in/{name}", "in/a.txt")
    local("in")
    Path("in", name).write_text(rest, "utf-8")

    assert statuses(local("in"))[f"in/{name}"] == "stale"
    assert statuses(local("in", "--prune"))[f"in/{name}"] == "pruned"
    repeat = local("in", "--prune")
    assert (repeat.status, statuses(repeat), files()) == (0, {"in/a.txt": "unchanged"}, ["a.md"])

    write(f"in/{name}")
    assert (statuses(local("in"))[f"in/{name}"], files()) == ("new", ["a.md", "notes.md"])


def test_the_only_file_of_a_folder_can_be_emptied(local):
    write("in/a.txt")
    local("in")
    Path("in/a.txt").write_text("")
    assert (local("in", "--prune").status, files()) == (0, [])


def test_an_empty_file_of_another_type_fails_and_keeps_its_result(local, history):
    history.write("in/a.pdf")
    local("in")
    Path("in/a.pdf").write_text("")
    assert (statuses(local("in", "--prune")), files()) == ({"in/a.pdf": "failed"}, ["a.md"])


def test_a_dead_link_spares_only_the_results_at_or_below_it(local):
    write("in/a.txt", "in/gone.txt", "share/file.txt", "share/folder/b.txt")
    os.symlink("../share/file.txt", "in/file.txt")
    os.symlink("../share/folder", "in/folder")
    local("in")
    shutil.rmtree("share")
    os.symlink("nowhere.mp4", "in/video.mp4")
    os.remove("in/gone.txt")

    assert local("in", "--prune").status == 1
    assert files() == ["a.md", "file.md", "folder/b.md"]
