"""Nothing in a folder with the file ``.local-only`` is uploaded, and ``parsegate local add`` makes that file."""

import errno
import json
import os
import re
import shutil
from pathlib import Path

import pytest

from parsegate.cli.commands.local import adding
from tests.integration.local_mode.installation import CREDITS, is_paid, write

MARK = Path("in/hr/.local-only")
TAG = "--tag=local-only"
pytestmark = pytest.mark.usefixtures("use_home")


@pytest.fixture
def hr(site):
    """``in/hr`` has one file, and a mark that a colleague has made by hand."""
    write("in/hr/a.pdf")
    MARK.touch()
    return site


def listed(site):
    return json.loads(site.command("local", "list", "--json").stdout)


def failing_for_marks(patch, owner, name, number, folder="in/hr"):
    """Make a function fail for a folder's mark. A permission would not stop root."""
    original = getattr(owner, name)

    def call(path, *arguments, **named):
        if str(path).endswith(f"{folder}/.local-only"):
            raise OSError(number, os.strerror(number), str(path))
        return original(path, *arguments, **named)

    patch.setattr(owner, name, call)


@pytest.mark.parametrize(
    "command",
    [
        ("parse", "in", "-o", "out", "--upload-local"),
        ("parse", "in/hr/new", "-o", "out"),
        ("parse", "in/hr/new/d.pdf", "--mode=real"),
        ("parse", "link.pdf"),
        ("submit", "in/hr/new/d.pdf", "--upload-local"),
        ("compare", "in/hr/new", "-o", "report.html"),
    ],
    ids=" ".join,
)
def test_a_file_at_any_depth_stays_local(hr, command):
    write("in/hr/new/d.pdf")
    Path("link.pdf").symlink_to("in/hr/new/d.pdf")

    hr.command(*command, status=int(command[0] == "compare"))

    hr.assert_nothing_was_sent()
    assert all(job["tags"] == ["local-only"] for job in hr.jobs())


@pytest.mark.parametrize("command", [("parse", "in/hr", "-o", "out"), ("submit", "in/hr/link.pdf")], ids=str)
def test_a_link_in_a_marked_folder_stays_local_wherever_it_leads(hr, command):
    write("elsewhere/a.pdf")
    Path("in/hr/link.pdf").symlink_to("../../elsewhere/a.pdf")

    hr.command(*command)

    hr.assert_nothing_was_sent()


def test_a_directory_with_the_marks_name_keeps_only_its_own_files_local(site):
    public = write("in/a.pdf")
    write("in/.local-only/drafts/b.pdf")

    output = site.command("parse", "in", "in/.local-only", "-o", "out", "--upload-local").output

    site.assert_bought(public)
    assert "rename in/.local-only" in output
    site.command("local", "remove", "in/.local-only", status=1)


def test_a_project_with_such_a_directory_can_still_be_added(site):
    write("in/.local-only/b.pdf")
    assert "A directory has that name" in site.command("local", "add", "in").output
    write("in/a.pdf")

    site.parse("--upload-local")

    site.assert_nothing_was_sent()


@pytest.mark.parametrize(
    ("command", "explains"),
    [
        (("parse", "in", "-o", "out"), False),
        (("parse", "in", "-o", "out", "--upload-local"), True),
        (("parse", "in", "-o", "out", "--upload-local", "--dry-run"), True),
        (("submit", "in/hr/a.pdf"), False),
        (("compare", "in", "--dry-run"), False),
    ],
    ids=str,
)
def test_every_run_names_the_marked_folder_and_only_the_flag_says_how_to_lift_it(hr, command, explains):
    output = hr.command(*command, status=None).output

    assert "folder in/hr is marked" in output
    assert "earlier tag" not in output
    assert ("local remove" in output) == explains


@pytest.mark.parametrize(
    ("path", "marked"),
    [
        (".", ["in/hr", "in/hr/pay", "legal/.local-only"]),
        ("in/hr/a.pdf", ["in/hr"]),
        ("link", ["in/hr", "in/hr/pay"]),
        ("sales", []),
    ],
)
def test_the_list_of_a_path_has_the_marks_at_above_and_below_it(hr, path, marked):
    for folder in ("in/hr/pay", "legal/.local-only", "sales"):
        Path(folder).mkdir(parents=True)
    hr.command("local", "add", "in/hr/pay")
    Path("link").symlink_to("in/hr/pay")

    response = json.loads(hr.command("local", "list", path, "--json").stdout)

    assert sorted(os.path.relpath(os.path.realpath(one)) for one in response["marks"]) == marked
    assert len(response["items"]) == ("in/hr/pay" in marked)
    assert hr.command("local", "list", path).stdout.count("marked") == len(marked)


def test_a_preview_of_paid_files_warns_of_their_edits_and_its_advice_holds(site):
    content = write("in/a.pdf")
    site.parse()

    [warning] = [line for line in site.parse("--mode=local").output.splitlines() if line.startswith("warning")]

    assert "parsegate local add" in warning
    assert is_paid("out/a.md")
    site.command("local", "add", "in")
    write("in/a.pdf")
    site.parse()
    site.assert_bought(content)


@pytest.mark.parametrize("command", [("parse", "in", "-o", "out"), ("submit", "in/hr/a.pdf", "in/b.pdf")], ids=str)
@pytest.mark.parametrize("edit", [write, lambda path: Path(path).write_bytes(b"")], ids=["edited", "emptied"])
def test_adding_a_folder_cancels_the_waiting_job_of_an_earlier_version(own_site, command, edit):
    write("in/hr/a.pdf")
    public = write("in/b.pdf")
    with own_site.budget(0):
        own_site.command(*command, status=None)
        edit("in/hr/a.pdf")
        own_site.command("local", "add", "in/hr")

    own_site.assert_bought(public)


@pytest.mark.parametrize("owner", [{"tenant": "customer"}, {"user_id": "customer"}], ids=str)
def test_a_customers_job_with_the_same_name_is_only_named(own_site, owner):
    theirs = write("a.pdf")
    write("in/hr/a.pdf")
    with own_site.budget(0):
        job_id = own_site.post("a.pdf", **owner).json()["job_id"]
        assert f"jobs cancel --unsent {job_id}" in own_site.command("local", "add", "in/hr").output

    own_site.assert_bought(theirs)


@pytest.mark.parametrize("is_followed", [False, True])
def test_on_a_teams_server_the_command_that_cancels_a_namesake_is_printed(site, is_followed):
    earlier = write("in/hr/a.pdf")
    with site.budget(0):
        site.parse(status=1)
        write("in/hr/a.pdf")
        [advice] = re.findall(r"'parsegate (jobs cancel [^']*)'", site.command("local", "add", "in/hr").output)
        if is_followed:
            site.command(*advice.split())

    site.assert_bought(*[earlier] * (not is_followed))


def test_the_cancelled_job_of_a_public_namesake_is_bought_once_by_the_next_run(own_site):
    public = write("in/a.pdf")
    write("hr/a.pdf")
    with own_site.budget(0):
        own_site.parse(status=1)
        own_site.command("local", "add", "hr")

    own_site.parse()

    own_site.assert_bought(public)


def test_a_run_never_remembers_a_mark(hr):
    public = write("in/hr-news/a.pdf")
    hr.parse()
    assert listed(hr)["items"] == []

    MARK.unlink()
    later = write("in/hr/b.pdf")
    hr.parse()

    hr.assert_bought(public, later)
    assert not MARK.exists()


def test_a_run_with_the_tag_writes_no_mark_and_its_advice_does(site, use_home):
    write("in/hr/a.pdf")
    assert "'parsegate local add in/hr'" in site.command("parse", "in/hr", "-o", "out", TAG).output
    assert site.parse().output.count("'parsegate local add in/hr'") == 1
    assert not MARK.exists()

    site.command("local", "add", "in/hr")

    assert "local add" not in site.parse().output
    use_home("colleague")
    write("in/hr/b.pdf")
    site.command("parse", "in", "-o", "other")
    site.assert_nothing_was_sent()


@pytest.mark.parametrize("is_own", [True, False])
def test_in_a_shared_temporary_folder_only_your_own_mark_counts(hr, monkeypatch, is_own):
    MARK.parent.chmod(0o1777)
    if not is_own:
        monkeypatch.setattr(os, "geteuid", lambda: MARK.stat().st_uid + 1)
    hr.parse()
    assert hr.bill == (0 if is_own else CREDITS)


@pytest.mark.parametrize(
    "command", [("parse", "in", "-o", "out"), ("submit", "in/hr/a.pdf"), ("compare", "in/hr", "-o", "r.html")], ids=str
)
def test_a_run_that_cannot_look_for_a_mark_uploads_and_tags_nothing_there(site, command):
    content, public = write("in/hr/a.pdf"), write("in/b.pdf")
    with pytest.MonkeyPatch.context() as patch:
        failing_for_marks(patch, os, "lstat", errno.EIO)
        site.command(*command, status=1)
    site.assert_bought(*[public] * (command[0] == "parse"))

    site.parse()

    site.assert_bought(content, public)


def test_adding_a_folder_parses_nothing_and_explains_the_mark(site):
    write("in/hr/a.pdf")

    site.command("local", "add", "in/hr")

    assert "parsegate local remove" in MARK.read_text()
    assert site.jobs() == []
    assert [(os.path.relpath(one["path"]), one["has_mark"]) for one in listed(site)["items"]] == [("in/hr", True)]


def test_adding_a_folder_stops_its_waiting_jobs_and_names_what_was_uploaded(site):
    sent = write("in/hr/sent.pdf")
    site.parse()
    write("in/hr/a.pdf")
    public = write("in/b.pdf")
    with site.budget(0):
        site.parse(status=1)
        assert "in/hr/sent.pdf: It was uploaded" in site.command("local", "add", "in/hr").output

    site.assert_bought(sent, public)


@pytest.mark.parametrize("way", ["flag", "colleague", "dashboard"])
def test_adding_a_folder_covers_the_copies_of_its_files(site, use_home, way):
    write("in/hr/a.pdf")
    site.command("local", "add", "in/hr")
    shutil.copy("in/hr/a.pdf", "copy.pdf")

    if way == "dashboard":
        site.upload("copy.pdf")
    elif way == "colleague":
        use_home("colleague")
        site.command("parse", "copy.pdf")
    else:
        site.command("parse", "copy.pdf", "--upload-local")

    site.assert_nothing_was_sent()


def test_a_copy_stays_covered_while_one_of_its_places_lasts(site):
    write("in/a.pdf")
    for folder in ("hr", "legal"):
        Path(folder).mkdir()
        shutil.copy("in/a.pdf", folder)
        site.command("local", "add", folder)
    site.command("local", "remove", "legal")

    site.parse("--upload-local")

    site.assert_nothing_was_sent()


def test_a_folder_that_is_added_again_does_not_cover_what_has_left_it(site):
    handbook = write("in/hr/handbook.pdf")
    site.command("local", "add", "in/hr")
    site.command("local", "remove", "in/hr")
    shutil.move("in/hr/handbook.pdf", "in")
    site.command("local", "add", "in/hr")

    site.parse("--upload-local")

    site.assert_bought(handbook)


def test_adding_a_folder_does_not_tag_the_original_of_a_paid_copy(site):
    handbook = write("in/handbook.pdf")
    site.parse()
    Path("in/hr").mkdir()
    shutil.copy("in/handbook.pdf", "in/hr")
    site.command("local", "add", "in/hr")
    site.parse()

    edited = write("in/handbook.pdf")
    site.parse()

    site.assert_bought(handbook, edited)


def test_adding_a_folder_stops_the_waiting_job_of_a_paid_file_too(site):
    content = write("in/hr/a.pdf")
    site.parse()
    with site.budget(0):
        site.parse("--tier=agentic", status=1)
        site.command("local", "add", "in/hr")

    site.assert_bought(content)


def test_adding_a_shared_temporary_folder_promises_nothing_for_other_users(site):
    Path("drop").mkdir()
    Path("drop").chmod(0o1777)
    assert "binds only you" in site.command("local", "add", "drop").output


def test_adding_a_file_marks_no_folder(site):
    write("in/a.pdf")
    site.command("local", "add", "in/a.pdf")
    write("in/a.pdf")
    public = write("in/b.pdf")

    site.parse("--upload-local")

    site.assert_bought(public)


@pytest.mark.parametrize("has_home", [True, False])
def test_a_folder_that_cannot_be_written_is_only_remembered(site, monkeypatch, has_home):
    def refuse(_):
        raise OSError(errno.EROFS, "Read-only file system")

    write("in/hr/a.pdf")
    monkeypatch.setattr(adding, "write_mark", refuse)
    if not has_home:
        monkeypatch.setenv("XDG_STATE_HOME", os.devnull)

    assert "Read-only file system" in site.command("local", "add", "in/hr", status=int(not has_home)).output

    later = write("in/hr/b.pdf")
    site.parse()
    site.assert_bought(*[later] * (not has_home))


@pytest.mark.parametrize("maker", ["colleague", "user", "user, before a renaming"])
def test_removing_a_place_deletes_its_mark_for_good(hr, maker):
    folder = Path("in/hr")
    if maker != "colleague":
        hr.command("local", "add", "in/hr")
    hr.parse()
    if "renaming" in maker:
        folder = folder.rename("in/people")

    hr.command("local", "remove", str(folder))

    new = write(folder / "b.pdf")
    hr.parse()
    hr.assert_bought(new)
    assert not (folder / ".local-only").exists()


def test_after_a_removal_the_flag_buys_the_files_that_no_run_has_tagged(site):
    content = write("in/hr/a.pdf")
    site.command("local", "add", "in/hr")
    assert "--upload-local" in site.command("local", "remove", "in/hr").output

    site.parse("--upload-local")

    site.assert_bought(content)


def test_a_mark_that_cannot_be_deleted_fails_the_removal(hr, monkeypatch):
    hr.command("local", "add", "in/hr")
    failing_for_marks(monkeypatch, Path, "unlink", errno.EROFS)

    hr.command("local", "remove", "in/hr", status=1)

    assert len(listed(hr)["items"]) == 1


def test_a_removal_names_the_marks_that_remain(hr):
    write("in/hr/pay/a.pdf")
    for folder in ("in", "in/hr/pay"):
        Path(folder, ".local-only").touch()
    hr.command("local", "remove", "in/hr/a.pdf", status=1)

    output = hr.command("local", "remove", "in/hr").output

    assert "in/hr/pay has a mark" in output
    assert "a part of in." in output


@pytest.mark.parametrize("routing", ["provider", "auto"])
def test_a_copy_of_a_parsed_file_does_not_tag_its_original(hr, routing):
    handbook = write("in/handbook.pdf")
    hr.parse("--routing", routing)
    shutil.copy("in/handbook.pdf", "in/hr")

    hr.command("parse", "in/hr", "-o", "other", "--routing", routing)
    hr.submit("in/hr/handbook.pdf", "--routing", routing)
    edited = write("in/handbook.pdf")
    hr.command("parse", "in/handbook.pdf", "-o", "out")

    hr.assert_bought(edited, *[handbook] * (routing == "provider"))


@pytest.mark.parametrize("command", [("parse", "in", "-o", "out"), ("submit", "in/hr/a.pdf")], ids=str)
def test_a_paid_file_is_not_uploaded_again_from_a_marked_folder(site, command):
    content = write("in/hr/a.pdf")
    site.parse()
    MARK.touch()

    site.command(*command, "--tier=agentic", status=1)
    site.command("local", "add", "in/hr/a.pdf")
    site.command(*command, "--tier=agentic")

    site.assert_bought(content)
    assert is_paid("out/hr/a.md")


def test_the_original_of_a_marked_copy_is_bought_on_another_tier(hr):
    handbook = write("in/handbook.pdf")
    hr.parse()
    shutil.copy("in/handbook.pdf", "in/hr")

    hr.parse("--tier=agentic")

    assert hr.uploads.count(handbook) == 2


def test_the_list_counts_the_chosen_files_until_its_advice_is_followed(own_site):
    contents = [write(path) for path in ("in/a.pdf", "in/b.pdf", "in/sub/c.pdf")]
    write("in/hr/a.pdf")
    own_site.parse("--mode=local")
    MARK.touch()

    assert [(os.path.relpath(one["folder"]), one["files"]) for one in listed(own_site)["chosen"]] == [
        ("in", 2),
        ("in/sub", 1),
    ]
    assert "--upload-local" in own_site.command("local", "list").output
    own_site.parse("--upload-local")

    assert listed(own_site)["chosen"] == []
    own_site.assert_bought(*contents)
