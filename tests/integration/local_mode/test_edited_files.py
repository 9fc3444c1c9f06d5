"""``--mode local`` covers a file's later versions, in any output folder, but not a folder's later files."""

import os
import shutil
from pathlib import Path

import pytest

from models.admin.tokens import TokenScope
from tests.integration.local_mode.installation import KEYLESS, LIVE, LOCAL_SETTING, write

LOCAL = "--mode=local"
COMMANDS = [("parse", "in", "-o", "out"), ("parse", "in/a.pdf"), ("submit", "in/a.pdf")]


@pytest.mark.parametrize("first", COMMANDS, ids=str)
@pytest.mark.parametrize("later", [("parse", ".", "-o", "other"), *COMMANDS[1:]], ids=str)
def test_an_edited_file_stays_local_for_every_command(own_site, first, later):
    write("in/a.pdf")
    own_site.command(*first, LOCAL)

    for _ in range(2):
        write("in/a.pdf")
        assert "--upload-local" in own_site.command(*later).output

    own_site.assert_nothing_was_sent()


def test_an_edited_file_stays_local_through_a_link_and_in_a_comparison(own_site):
    write("in/a.pdf")
    own_site.command("parse", "in/a.pdf", LOCAL)
    write("in/a.pdf")
    Path("link.pdf").symlink_to("in/a.pdf")

    own_site.command("compare", "in", "-o", "report.html", status=1)
    write("in/a.pdf")
    own_site.command("parse", "link.pdf")

    own_site.assert_nothing_was_sent()


@pytest.mark.parametrize("cause", ["setting", "switch", "no key", "dry run"])
def test_only_the_flag_remembers_a_path_for_other_output_folders(own_site, cause):
    write("in/a.pdf")
    own_site.restart(KEYLESS if cause == "no key" else LIVE)
    if cause == "switch":
        own_site.set_mode("mock")
    own_site.parse(*[LOCAL, "--dry-run"] * (cause == "dry run"), **(LOCAL_SETTING if cause == "setting" else {}))
    own_site.restart(LIVE)
    own_site.set_mode("real")

    edited = write("in/a.pdf")
    own_site.command("parse", "in", "-o", "other")

    own_site.assert_bought(edited)


def test_the_later_files_of_an_inbox_are_bought(own_site):
    write("in/a.pdf")
    assert "parsegate local add" in own_site.parse(LOCAL).output

    later = write("in/b.pdf")
    own_site.parse()

    own_site.assert_bought(later)


@pytest.mark.parametrize("preview", ["out", "preview"])
def test_a_free_preview_of_a_paid_folder_stops_no_purchase(own_site, preview):
    paid = write("in/a.pdf")
    own_site.parse()
    assert "already parsed 1 file" in own_site.command("parse", "in", "-o", preview, LOCAL).output

    later = write("in/a.pdf"), write("in/b.pdf")
    own_site.parse()

    own_site.assert_bought(paid, *later)


def test_a_paid_file_that_is_named_stays_local_once_it_is_edited(own_site):
    paid = write("in/a.pdf")
    own_site.parse()
    own_site.command("parse", "in/a.pdf", LOCAL)
    own_site.parse()

    write("in/a.pdf")
    own_site.parse()

    own_site.assert_bought(paid)


def test_a_purchase_on_the_server_ends_the_choice_for_the_path(own_site):
    first = write("in/a.pdf")
    own_site.command("parse", "in/a.pdf", LOCAL)
    own_site.command("jobs", "redo", "--upload-local", "--since", "30d", "--yes")
    own_site.finish_jobs()

    edited = write("in/a.pdf")
    own_site.parse()

    own_site.assert_bought(first, edited)


def test_a_chosen_copy_keeps_its_choice_when_its_template_is_bought(own_site):
    template = write("in/template.pdf")
    shutil.copy("in/template.pdf", "wages.pdf")
    own_site.command("parse", "wages.pdf", LOCAL)
    own_site.parse("--upload-local")

    write("wages.pdf")
    own_site.command("parse", "wages.pdf")

    own_site.assert_bought(template)


def test_a_tenants_path_binds_no_other_tenant(own_site):
    write("a.pdf")
    first, second = (own_site.gateway.token(TokenScope.SUBMIT, tenant) for tenant in ("first", "second"))
    own_site.submit("a.pdf", LOCAL, PARSEGATE_TOKEN=first)

    edited = write("a.pdf")
    own_site.submit("a.pdf", PARSEGATE_TOKEN=second)

    own_site.assert_bought(edited)


def test_a_json_line_says_why_its_file_was_kept_local(own_site):
    write("in/chosen.pdf")
    own_site.parse(LOCAL)
    write("in/hr/tagged.pdf")
    own_site.command("parse", "in/hr", "-o", "other", "--tag=local-only")
    write("in/bought.pdf")

    for _ in range(2):
        lines = {line["source"]: line for line in own_site.parse("--json").lines}
        assert {name: (line["is_kept_local"], bool(line["message"])) for name, line in lines.items()} == {
            "in/chosen.pdf": (True, True),
            "in/hr/tagged.pdf": (True, True),
            "in/bought.pdf": (False, False),
        }


def test_a_moved_file_that_a_run_has_seen_stays_local_when_it_is_edited(own_site):
    write("a.pdf")
    own_site.command("parse", "a.pdf", LOCAL)
    Path("in").mkdir()
    Path("a.pdf").rename("in/wages.pdf")
    own_site.parse()

    write("in/wages.pdf")
    own_site.command("parse", "in/wages.pdf")

    own_site.assert_nothing_was_sent()


@pytest.mark.parametrize("flag", [LOCAL, "--tag=local-only"])
def test_a_redirected_file_is_remembered_by_its_own_path_and_not_by_its_descriptor(own_site, flag):
    write("private.pdf")
    public = write("public.pdf")
    with open("private.pdf", "rb") as redirected, open("public.pdf", "rb") as other:
        name = f"/dev/fd/{redirected.fileno()}"
        own_site.command("submit", name, flag)
        os.dup2(other.fileno(), redirected.fileno())
        own_site.command("submit", name)
    write("private.pdf")
    own_site.command("submit", "private.pdf")

    own_site.assert_bought(public)
