"""A tag or a choice holds whenever it is made: during another run, for an empty file, or after a fast clock."""

import time
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path

import pytest

from models.admin.tokens import TokenScope
from parsegate.cli.local_memory.choices import list_at_home
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.places import Places
from tests.integration.local_mode.installation import before_submission, write

LOCAL, TAG = "--mode=local", "--tag=local-only"
GO_LIVE = ("--upload-local", "--routing=auto")
COMMANDS = [("parse", "in", "-o", "out"), ("submit", "in/a.pdf", "in/hr/b.pdf")]
pytestmark = pytest.mark.usefixtures("use_home")


@contextmanager
def fast_clock(site):
    ahead = timedelta(days=1)
    time_ns = time.time_ns
    site.world.ahead += ahead
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(time, "time_ns", lambda: time_ns() + int(ahead.total_seconds() * 1e9))
        yield
    site.world.ahead -= ahead


@pytest.mark.parametrize("command", COMMANDS, ids=str)
@pytest.mark.parametrize("way", ["mark", "place", "choice at home", "choice on the server", "tag on the server"])
def test_a_run_asks_again_before_each_paid_job(site, command, way):
    first, second = write("in/a.pdf"), write("in/hr/b.pdf")
    protect = {
        "mark": Path("in/hr/.local-only").touch,
        "place": lambda: Places(HomeLog()).make(["in/hr"], []),
        "choice at home": lambda: list_at_home(HomeLog(), [second]),
        "choice on the server": lambda: site.http.post("/v1/local-choices", json={"sha256": [second]}),
        "tag on the server": lambda: site.post("in/hr/b.pdf", tags="local-only"),
    }

    with before_submission(1, protect[way], command[0]):
        site.command(*command, "--upload-local", status=1)
    site.command(*command)

    site.assert_bought(first)


def test_a_comparison_asks_again_too(site):
    write("in/a.pdf")
    with before_submission(1, Path("in/.local-only").touch):
        site.command("compare", "in", "-o", "report.html", status=1)
    site.finish_jobs()
    assert len(site.uploads) == 1


@pytest.mark.parametrize("name", ["notes.txt", "scan.pdf"])
@pytest.mark.parametrize("output", ["out", "other"])
def test_a_file_that_was_empty_stays_local_once_it_is_filled(own_site, name, output):
    Path("in").mkdir()
    Path("in", name).touch()
    own_site.parse(LOCAL, status=None)

    Path("in", name).write_text("Wages.") if name.endswith(".txt") else write(f"in/{name}")
    own_site.command("parse", "in", "-o", output)

    own_site.assert_nothing_was_sent()


def test_the_flag_ends_the_choice_for_an_empty_file(own_site):
    write("in/a.pdf")
    Path("in/notes.txt").touch()
    own_site.parse(LOCAL)
    own_site.parse("--upload-local")

    Path("in/notes.txt").write_text("The canteen is closed.")
    own_site.parse()

    own_site.finish_jobs()
    assert len(own_site.uploads) == 2


@pytest.mark.parametrize("later", [("parse", "in", "-o", "other"), ("submit", "in/a.pdf")], ids=str)
def test_an_edited_file_stays_local_for_the_token_that_chose_it(site, later):
    team = {"PARSEGATE_TOKEN": site.gateway.token(TokenScope.SUBMIT, "team")}
    write("in/a.pdf")
    site.parse(LOCAL, **team)

    edited = write("in/a.pdf")
    site.command(*later, **team)
    site.assert_nothing_was_sent()

    site.command(*later, "--upload-local", **team)
    site.assert_bought(edited)


def test_a_place_is_made_after_an_end_from_a_fast_clock(site):
    write("in/hr/a.pdf")
    site.command("parse", "in/hr", "-o", "out", TAG)
    with fast_clock(site):
        site.command("local", "remove", "in/hr")

    site.command("parse", "in/hr", "-o", "out", TAG)
    write("in/hr/b.pdf")
    site.command("parse", "in", "-o", "other")

    site.assert_nothing_was_sent()


def test_a_place_from_a_fast_clock_is_removed(site):
    Path("in/hr").mkdir(parents=True)
    with fast_clock(site):
        site.command("parse", "in/hr", "-o", "out", TAG)

    site.command("local", "remove", "in/hr")
    new = write("in/hr/a.pdf")
    site.parse()

    site.assert_bought(new)


@pytest.mark.parametrize("known_by", ["path", "server"])
def test_a_choice_is_made_after_an_end_from_a_fast_clock(own_site, use_home, known_by):
    write("in/a.pdf")
    own_site.parse(LOCAL)
    with fast_clock(own_site):
        own_site.parse(*GO_LIVE)

    own_site.parse(LOCAL)
    write("in/a.pdf") if known_by == "path" else use_home("colleague")
    own_site.command("parse", "in", "-o", "other")

    own_site.assert_nothing_was_sent()


def test_a_programs_choice_is_made_after_an_end_from_a_fast_clock(site):
    content = write("in/a.pdf")
    with fast_clock(site):
        site.http.post("/v1/local-choices/end", json={"sha256": [content]}).raise_for_status()

    site.post("in/a.pdf", mode="mock").raise_for_status()
    site.parse()

    site.assert_nothing_was_sent()
