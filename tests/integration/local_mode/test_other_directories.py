"""The log in the home directory carries choices and tags from one data directory to the others."""

import os
import shutil
import time
from pathlib import Path

import pytest

from models.admin.tokens import TokenScope
from models.tables import LocalChoice
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.log import Fact
from tests.integration.local_mode.installation import (
    CREDITS,
    KEYLESS,
    LIVE,
    LOCAL_SETTING,
    PAGE_CREDITS,
    is_paid,
    write,
)

COMMANDS = [("parse", "in", "-o", "out"), ("parse", "in/a.pdf"), ("submit", "in/a.pdf")]


@pytest.fixture(autouse=True)
def listed(site, use_home, tmp_path):
    """The path of this test's own log."""
    return tmp_path / "state/parsegate/local.db"


def add_local_files(contents):
    HomeLog().save_facts(dict.fromkeys(contents, Fact(is_on=True, time_ns=time.time_ns())))


@pytest.fixture
def chosen_elsewhere():
    content = write("in/a.pdf")
    add_local_files([content])
    return content


def is_recorded(content):
    return LocalChoice.select().where(LocalChoice.sha256 == content).exists()


@pytest.mark.parametrize("command", COMMANDS, ids=str)
@pytest.mark.parametrize(
    ("flags", "settings"), [(["--mode=local"], {}), (["--tag=local-only"], {}), ([], LOCAL_SETTING)], ids=str
)
def test_a_choice_or_a_tag_is_listed_once_but_not_by_a_dry_run(own_site, listed, command, flags, settings):
    content = write("in/a.pdf")
    own_site.command(*command, *flags, "--dry-run", **settings)
    assert not listed.exists()

    for _ in range(2):
        own_site.command(*command, *flags, **settings)

    assert HomeLog().chosen_contents() == {content}
    assert listed.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("command", COMMANDS, ids=str)
def test_a_command_on_another_server_lists_no_choice(site, command):
    write("in/a.pdf")
    site.command(*command, "--mode=local")
    site.command(*command, "--tag=local-only")
    assert HomeLog().chosen_contents() == set()


def test_a_tenants_choice_on_the_data_directorys_server_binds_no_other_tenant(own_site):
    content = write("in/a.pdf")
    first, second = (own_site.gateway.token(TokenScope.SUBMIT, tenant) for tenant in ("first", "second"))

    own_site.submit("in/a.pdf", "--mode=local", PARSEGATE_TOKEN=first)
    own_site.submit("in/a.pdf", PARSEGATE_TOKEN=second)

    own_site.assert_bought(content)


@pytest.mark.parametrize("command", [*COMMANDS, ("compare", "in", "-o", "report.html")], ids=str)
def test_a_listed_file_stays_local_and_the_server_learns_that(any_site, chosen_elsewhere, command):
    assert any_site.command(*command, "--dry-run", status=None).price == 0
    assert not is_recorded(chosen_elsewhere)

    any_site.command(*command, status=1 if command[0] == "compare" else 0)

    assert is_recorded(chosen_elsewhere)
    any_site.assert_nothing_was_sent()


def test_a_server_learns_only_the_hashes_of_the_inputs(site, chosen_elsewhere):
    other = write("other.pdf")
    site.command("parse", "other.pdf")
    site.command("jobs", "redo", "--yes")
    assert not is_recorded(chosen_elsewhere)
    site.assert_bought(other)


def test_upload_local_buys_it_once_and_then_the_paid_result_wins(any_site, chosen_elsewhere):
    any_site.parse()

    bought = any_site.parse("--upload-local")
    assert bought.price == bought.cost == CREDITS

    assert "1 unchanged" in any_site.parse().output
    any_site.command("parse", "in", "-o", "other")
    assert is_paid("other/a.md")
    any_site.assert_bought(chosen_elsewhere)


def test_a_dry_run_knows_that_a_whole_paid_result_wins(site):
    content = write("in/a.pdf")
    site.parse()
    add_local_files([content])
    command = ("parse", "in", "-o", "other", "--tier", "agentic")

    assert site.command(*command, "--dry-run").price == site.command(*command).cost > 0


def test_some_paid_pages_do_not_win(site):
    content = write("in/a.pdf")
    site.parse("--pages", "1")
    add_local_files([content])

    site.command("parse", "in", "-o", "other")

    assert site.bill == PAGE_CREDITS


def test_another_tenants_paid_result_does_not_win(site, chosen_elsewhere):
    site.post("in/a.pdf", tenant="other").raise_for_status()
    site.finish_jobs()
    site.parse()
    assert not is_paid("out/a.md")


def test_a_keyless_trial_goes_live_and_is_bought(own_site, listed):
    content = write("in/a.pdf")
    own_site.restart(KEYLESS)
    own_site.parse()
    own_site.restart(LIVE)

    outcome = own_site.parse()

    assert (outcome.price, outcome.cost, listed.exists()) == (CREDITS, CREDITS, False)
    own_site.assert_bought(content)


@pytest.mark.parametrize("command", ["redo", "retry"])
def test_a_redo_or_a_retry_leaves_a_listed_file_local(own_site, command):
    content = write("in/a.pdf")
    own_site.restart(KEYLESS)
    job_id = own_site.submit("in/a.pdf")
    if command == "retry":
        own_site.cancel(job_id)
    own_site.finish_jobs()
    own_site.restart(LIVE)
    add_local_files([content])

    own_site.command("jobs", command, job_id, "--yes")

    own_site.assert_nothing_was_sent()


def test_a_log_that_cannot_be_written_stops_nothing_and_is_reported(own_site, listed):
    write("in/a.pdf")
    listed.parent.mkdir(parents=True)
    listed.symlink_to("missing/local.db")
    assert "only runs into this output folder" in own_site.parse("--mode=local").output
    shutil.rmtree("state")
    Path("state").write_text("Not a folder.")
    assert "only this server" in own_site.command("submit", "in/a.pdf", "--tag=local-only").output
    own_site.assert_nothing_was_sent()


@pytest.mark.parametrize("command", COMMANDS, ids=str)
def test_a_damaged_log_stops_a_command(site, listed, command):
    write("in/a.pdf")
    listed.parent.mkdir(parents=True)
    listed.write_bytes(b"damaged" * 1000)

    site.command(*command, status=1)

    site.assert_nothing_was_sent()


def test_the_list_of_version_0_15_holds_until_a_run_ends_its_choice(own_site, listed, use_home):
    content = write("in/a.pdf")
    listed.parent.mkdir(parents=True)
    listed.with_name("local-files").write_bytes(b"\n\xff\xfe\nbbb\n" + content.encode())
    assert own_site.parse("--dry-run").price == 0
    assert HomeLog().chosen_contents() == {content}

    own_site.parse("--upload-local", "--routing=auto")

    assert HomeLog().chosen_contents() == set()
    own_site.assert_nothing_was_sent()
    own_site.command("parse", "in", "-o", "other")
    own_site.assert_bought(content)


def test_other_tests_have_no_log(monkeypatch):
    monkeypatch.undo()
    assert os.environ["XDG_STATE_HOME"] == os.devnull
    add_local_files(["a" * 64])
    assert HomeLog().chosen_contents() == set()
