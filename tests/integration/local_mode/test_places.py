"""The tag `local-only` makes a place of each file and folder that a command names."""

import json
import os
import shutil
from pathlib import Path

import pytest

from models.admin.tokens import TokenScope
from tests.integration.local_mode.installation import write

TAG = "--tag=local-only"
pytestmark = pytest.mark.usefixtures("use_home")


@pytest.fixture
def hr(site):
    """``in/hr`` is a place with three files."""
    for name in "abc":
        write(f"in/hr/{name}.pdf")
    assert "parsegate local remove in/hr" in site.command("parse", "in/hr", "-o", "out", TAG).output
    return site


def places(site, *arguments):
    items = json.loads(site.command("local", "list", "--json", *arguments).stdout)["items"]
    return [os.path.relpath(item["path"]) for item in items]


@pytest.mark.parametrize(
    "command",
    [
        ("parse", "in", "-o", "out", "--upload-local"),
        ("parse", "in", "-o", "other", "--mode=real"),
        ("parse", "in/hr/new/d.pdf", "--mode=real"),
        ("parse", "in/hr/../hr/new", "-o", "other"),
        ("parse", "in/**/*.pdf", "-o", "other"),
        ("parse", "folder-link", "-o", "other"),
        ("parse", "link.pdf"),
        ("parse", "hard-link.pdf"),
        ("submit", "in/hr/new/d.pdf", "--upload-local"),
        ("submit", "link.pdf"),
        ("compare", "in/hr/new", "-o", "report.html"),
    ],
    ids=" ".join,
)
def test_a_later_file_stays_local(hr, command):
    write("in/hr/new/d.pdf")
    Path("folder-link").symlink_to("in/hr/new")
    Path("link.pdf").symlink_to("in/hr/new/d.pdf")
    os.link("in/hr/new/d.pdf", "hard-link.pdf")

    hr.command(*command, status=int(command[0] == "compare"))

    hr.assert_nothing_was_sent()
    assert all(job["tags"] == ["local-only"] for job in hr.jobs())


def test_a_place_holds_for_another_tenants_token(hr):
    write("in/hr/d.pdf")
    hr.submit("in/hr/d.pdf", PARSEGATE_TOKEN=hr.gateway.token(TokenScope.SUBMIT, "other"))
    hr.assert_nothing_was_sent()


def test_a_nightly_run_with_the_flag_buys_everything_else(hr):
    public = write("in/hr-news/a.pdf"), write("in/b.pdf")
    write("in/hr/a.pdf")
    write("in/hr/a (conflicted copy).pdf")

    hr.parse("--upload-local")

    hr.assert_bought(*public)


def test_an_empty_folder_becomes_a_place(site):
    Path("in/hr").mkdir(parents=True)
    site.command("parse", "in/hr", "-o", "out", TAG)
    write("in/hr/a.pdf")

    site.command("parse", "in", "-o", "other")

    site.assert_nothing_was_sent()


@pytest.mark.parametrize("command", [("parse", "in/*.pdf", "-o", "out"), ("submit", "in/a.pdf")], ids=str)
def test_a_pattern_or_a_file_makes_no_place_of_its_folder(site, command):
    write("in/a.pdf")
    site.command(*command, TAG)
    write("in/a.pdf")
    new = write("in/b.pdf")

    site.command("parse", "in", "-o", "other", "--upload-local")

    assert places(site) == ["in/a.pdf"]
    site.assert_bought(new)


def test_a_dry_run_and_a_url_make_no_place(site):
    write("in/a.pdf")
    site.parse(TAG, "--dry-run")
    site.command("submit", "in/a.pdf", TAG, "--dry-run")
    with site.serving("in/a.pdf") as url:
        site.command("parse", url, "-o", "out", TAG)
    assert places(site, "-o", "out") == []


@pytest.mark.parametrize("pattern", ["public", "public/", "hr/public", "{cwd}/in/hr/public"])
def test_what_the_run_excludes_is_no_part_of_the_place(site, pattern, monkeypatch):
    write("in/hr/a.pdf")
    first = write("in/hr/public/a.pdf")
    site.command("parse", "in/hr", "-o", "out", TAG, "--exclude", pattern.format(cwd=os.getcwd()))
    second = write("in/hr/public/deep/b.pdf")
    write("in/hr/b.pdf")

    monkeypatch.chdir("in")
    site.command("parse", ".", "-o", "../other")

    site.assert_bought(first, second)


def test_a_later_exclusion_does_not_shrink_a_place(hr):
    hr.command("parse", "in/hr", "-o", "out", TAG, "--exclude", "new")
    write("in/hr/new/d.pdf")
    hr.command("parse", "in", "-o", "other")
    hr.assert_nothing_was_sent()


@pytest.mark.parametrize("routing", ["provider", "auto"])
@pytest.mark.parametrize("output", ["out", "other"])
def test_a_copy_of_a_parsed_file_does_not_tag_its_original(hr, routing, output):
    handbook = write("in/handbook.pdf")
    hr.parse("--routing", routing)
    shutil.copy("in/handbook.pdf", "in/hr")

    hr.command("parse", "in/hr", "-o", output, "--routing", routing)
    hr.submit("in/hr/handbook.pdf", "--routing", routing)
    hr.parse("--routing", routing)
    edited = write("in/handbook.pdf")
    hr.command("parse", "in/handbook.pdf", "-o", "out")

    hr.assert_bought(edited, *[handbook] * (routing == "provider"))


def test_a_file_that_only_routing_kept_local_is_not_uploaded_from_a_place(hr):
    write("in/wages.pdf")
    hr.parse("--routing=auto")
    shutil.move("in/wages.pdf", "in/hr")

    hr.parse("--routing=provider")

    hr.assert_nothing_was_sent()


@pytest.mark.parametrize("state", ["unchanged", "all edited", "empty"])
def test_the_output_folder_carries_a_place_to_a_fresh_home_and_another_mount_path(site, use_home, state):
    Path("old/drive/hr").mkdir(parents=True)
    if state != "empty":
        write("old/drive/hr/a.pdf")
    site.command("parse", "old/drive/hr", "-o", "out", TAG)
    bought = []

    for old, new in [("old", "second"), ("second", "third")]:
        Path(old).rename(new)
        use_home(f"home-{new}")
        if state == "all edited":
            write(f"{new}/drive/hr/a.pdf")
        write(f"{new}/drive/hr/{new}.pdf")
        bought.append(write(f"{new}/drive/{new}.pdf"))
        site.command("parse", f"{new}/drive", "-o", "out")
        site.command("parse", f"{new}/drive/{new}.pdf", f"{new}/drive/hr/{new}.pdf", "-o", "out", "--upload-local")

    site.assert_bought(*bought)
    assert places(site) == ["third/drive/hr"]


@pytest.mark.parametrize(
    "command", [("parse", "in", "-o", "out"), ("parse", "in", "-o", "other"), ("submit", "in/people/d.pdf")], ids=str
)
def test_a_place_follows_its_renamed_folder(hr, command):
    Path("in/hr").rename("in/people")
    write("in/people/a.pdf")
    write("in/people/d.pdf")

    assert "is now at in/people" in hr.command(*command, "--upload-local").output

    hr.assert_nothing_was_sent()
    assert places(hr) == ["in/people"]
    assert "has gone" not in hr.parse().output


@pytest.mark.parametrize("change", ["moved into an older folder", "moved up", "mostly deleted"])
def test_a_place_that_cannot_be_followed_has_gone(site, change):
    public = write("in/archive/old.pdf")
    for name in "abc":
        write(f"in/hr/{name}.pdf")
    site.command("parse", "in/hr", "-o", "out", TAG)
    site.parse()
    target = {"moved into an older folder": "in/archive", "moved up": "in", "mostly deleted": "in/new"}[change]
    for name in "a" if change == "mostly deleted" else "abc":
        os.renames(f"in/hr/{name}.pdf", f"{target}/{name}.pdf")
    shutil.rmtree("in/hr", ignore_errors=True)
    assert "in/hr has gone" in site.parse().output

    later = write(f"{target}/later.pdf")
    site.command("local", "remove", "in/hr")
    assert "has gone" not in site.parse().output

    site.assert_bought(public, later)


@pytest.mark.parametrize("home", ["state", "fresh"])
def test_a_removed_place_ends_everywhere_and_its_files_keep_their_tag(hr, use_home, home):
    hr.command("parse", "in", "-o", "other")
    hr.command("local", "remove", "in/hr/")
    hr.assert_nothing_was_sent()
    assert places(hr) == []

    use_home(home)
    new = write("in/hr/d.pdf")
    for folder in ("other", "out"):
        hr.command("parse", "in", "-o", folder, "--upload-local")

    hr.assert_bought(new)


def test_a_place_that_only_an_output_folder_has_is_removed_there_and_stays_removed(hr, use_home):
    use_home("fresh")
    hr.command("local", "remove", "in/hr", status=1)
    assert places(hr, "-o", "out") == ["in/hr"]
    hr.command("local", "remove", "in/hr", "-o", "out")

    use_home("state")
    new = write("in/hr/d.pdf")
    hr.parse()

    hr.assert_bought(new)
    assert places(hr) == []


def test_a_folder_can_be_tagged_again(hr):
    hr.command("local", "remove", "in/hr")
    hr.command("parse", "in/hr", "-o", "other", TAG)
    write("in/hr/d.pdf")
    hr.parse()
    hr.assert_nothing_was_sent()


def test_a_part_of_a_place_is_not_removed(hr):
    hr.command("local", "remove", "in/hr", "in/hr/a.pdf", status=1)
    assert places(hr) == ["in/hr"]


def test_the_advised_steps_lift_the_tag(site):
    content = write("in/a.pdf")
    site.parse(TAG)
    [job] = site.jobs()
    advice = site.parse("--upload-local").output
    assert "'parsegate local remove in'" in advice
    assert f"'parsegate jobs delete {job['job_id']}'" in advice

    site.command("local", "remove", "in")
    site.command("jobs", "delete", job["job_id"], "--yes")
    site.command("parse", "in", "-o", "other", "--upload-local")

    site.assert_bought(content)


def test_a_name_that_is_not_utf_8_makes_a_place(site):
    folder = os.fsdecode(b"in/h\xe9 'r")
    write(f"{folder}/a.pdf")
    site.command("parse", folder, "-o", "out", TAG)
    write(f"{folder}/b.pdf")

    site.command("parse", "in", "-o", "other")

    site.assert_nothing_was_sent()
    assert places(site) == [folder]


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_folder_of_the_same_name_elsewhere_on_the_drive_is_no_place(site, is_deleted):
    Path("in/hr/inbox").mkdir(parents=True)
    Path("in/hr/other").mkdir()
    site.command("parse", "in/hr/inbox", "-o", "out", TAG)
    if is_deleted:
        Path("in/hr/inbox").rmdir()
    offer = write("in/sales/inbox/offer.pdf")

    site.command("parse", "in/sales", "-o", "out")

    site.assert_bought(offer)


def test_a_place_that_goes_before_any_run_saw_its_files_keeps_that_runs_new_files_local(site):
    Path("in/hr").mkdir(parents=True)
    site.command("parse", "in/hr", "-o", "out", TAG)
    write("in/hr/wages.pdf")
    os.renames("in/hr/wages.pdf", "in/people/wages.pdf")
    assert "has gone" in site.parse("--upload-local").output

    later = write("in/later.pdf")
    site.parse()

    site.assert_bought(later)


def test_removing_the_copy_of_a_place_leaves_the_original(hr):
    shutil.copytree("in", "copy")
    hr.command("parse", "copy", "-o", "out")
    assert places(hr) == ["copy/hr", "in/hr"]

    hr.command("local", "remove", "copy/hr")
    write("in/hr/d.pdf")
    hr.parse()

    assert places(hr) == ["in/hr"]
    hr.assert_nothing_was_sent()
