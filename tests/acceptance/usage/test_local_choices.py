"""Local mode and stopping with real processes, and on the data of release 0.13.3."""

import os
import signal
import sqlite3
import sys
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from domain.job.states import FINAL, UNSENT
from tests.support.commands.parse import job_states, parse, pdf, real, run
from tests.support.commands.parse_fixtures import in_tmp_path, simulator
from tests.support.releases import extract_release, run_on_release
from tests.support.samples.fifty_documents import stats_of
from tests.support.system.processes import Program
from tests.support.system.servers import free_port
from tests.support.waiting import until

__all__ = ["in_tmp_path", "simulator"]
pytestmark = pytest.mark.timeout(400)
RELEASE = "3524443d"
PAGE_CREDITS = 3
CLIENT_PROGRAM = """
import json, sys
from pathlib import Path
import parsegate_client

with parsegate_client.Client(*sys.argv[1:]) as client:
    price = client.quote(Path("paid.pdf")).credits
    paid = client.wait(client.submit(Path("paid.pdf")).job_id)
    local = client.wait(client.submit(Path("local.pdf"), mode="mock").job_id)
    failed = client.wait(client.submit(b"%PDF-1.4 broken", filename="broken.pdf", mode="mock").job_id)
    retried = client.wait(client.retry(failed.job_id).job_id)
    text = client.result(paid.job_id).markdown
    print(json.dumps([parsegate_client.__file__, price, text, local.provenance, len(list(client.jobs()))]))
"""


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return extract_release(RELEASE, tmp_path_factory.mktemp("release"))


@pytest.fixture
def bill(simulator):
    def uploads_and_pages():
        stats = stats_of(simulator.base_url)
        return stats["uploads"], stats["credits_billed"] / PAGE_CREDITS

    return uploads_and_pages


@pytest.fixture
def live(simulator):
    return real(simulator) | {"PARSEGATE_POLL_AFTER_SECONDS": "1"}


def start(*arguments, environment, release=None):
    if release is None:
        return Program(*arguments, folder=Path.cwd(), environment=environment)
    environment = environment | {"PYTHONPATH": f"{release}{os.pathsep}{os.environ['PYTHONPATH']}"}
    arguments = ("-m", "parsegate", *arguments)
    return Program(*arguments, folder=Path.cwd(), environment=environment, executable=sys.executable)


def finish(*arguments, environment, release=None, status=0):
    with start(*arguments, environment=environment, release=release) as program:
        assert program.wait(120) == status, program.output
        return program.output


@contextmanager
def serving(environment, release=None, port=0):
    """Run ``up`` until its jobs have ended."""
    with start("up", "--port", str(port), environment=environment, release=release) as up:
        yield up.ready_url()
        until(lambda: set(job_states()) <= FINAL, 120)


def test_a_rehearsal_with_the_simulator_does_not_end_a_choice(live, bill):
    pdf("in/a.pdf")
    parse("in", "-o", "out", "--mode", "local", environment=live)
    parse("in", "-o", "out", "--simulator", "--upload-local")

    parse("in", "-o", "out", environment=live)
    parse("in", "-o", "other", environment=live)
    assert bill() == (0, 0)

    parse("in", "-o", "out", "--upload-local", environment=live)
    parse("in", "-o", "out", environment=live)
    assert bill() == (1, 1)


def test_a_choice_in_a_rehearsal_binds_the_live_run(live, bill):
    pdf("in/a.pdf")
    parse("in", "-o", "out", "--simulator", "--mode", "local")
    parse("in", "-o", "out", environment=live)
    assert bill() == (0, 0)


def test_the_next_start_uploads_nothing_after_ctrl_c(live, bill):
    for number in range(40):
        pdf(f"in/{number}.pdf")
    with start("parse", "in", "-o", "out", environment=live) as command:
        command.wait_for("Quote:")
        until(lambda: len(job_states()) >= 8, 60)
        command.process.send_signal(signal.SIGINT)
        assert command.wait() == 130, command.output
    assert UNSENT.isdisjoint(job_states()), command.output
    not_cancelled = sum(state != "cancelled" for state in job_states())

    with serving(live):
        pass
    assert bill()[1] == not_cancelled < 40

    parse("in", "-o", "out", environment=live)
    assert bill()[1] == 40


@pytest.mark.parametrize("setting", [{"PARSEGATE_MODE": "local"}, {}], ids=["local", "paid"])
def test_a_run_outlasts_a_restart_with_a_key(live, bill, setting):
    port = free_port()
    for number in range(40):
        pdf(f"in/{number}.pdf")
    with start("up", "--port", str(port), environment=live | setting) as up:
        up.ready_url()
        token = Path("parsegate-data/admin-token").read_text().strip()
        client = {"PARSEGATE_URL": f"http://127.0.0.1:{port}", "PARSEGATE_TOKEN": token}
        with start("parse", "in", "-o", "out", environment=client) as command:
            until(lambda: len(job_states()) >= 4, 60)
            up.stop()
            with serving(live, port=port):
                assert command.wait(180) == 0, command.output

    assert len(list(Path("out").glob("*.md"))) == 40
    assert bill()[1] == (0 if setting else 40)


def test_the_choices_in_the_data_of_the_last_release_last(release, live, bill):
    for name in ("chosen/a", "trial/a", "paid/a", "tagged", "submitted"):
        pdf(f"{name}.pdf")
    finish("parse", "trial", "-o", "trial-out", environment={}, release=release)
    finish("parse", "chosen", "-o", "chosen-out", "--mode", "local", environment=live, release=release)
    finish("parse", "paid", "-o", "paid-out", environment=live, release=release)
    with serving(live, release):
        finish("submit", "submitted.pdf", "--mode", "local", "--wait", environment={}, release=release)
        tagged = finish("submit", "tagged.pdf", "--tag", "local-only", "--wait", environment={}, release=release)
        finish("jobs", "delete", tagged.splitlines()[-1].split()[0], "--yes", environment={}, release=release)
    with closing(sqlite3.connect("parsegate-data/parsegate.db")) as database:
        assert not database.execute("SELECT 1 FROM sqlite_master WHERE name = 'local_choice'").fetchall()
    assert bill() == (1, 1)

    assert "Kept 1 file" in parse("chosen", "-o", "chosen-out", environment=live)
    assert "Kept 3 files" in parse("chosen", "tagged.pdf", "submitted.pdf", "-o", "new", environment=live)
    assert "1 unchanged" in parse("paid", "-o", "paid-out", environment=live)
    pdf("chosen/a.pdf")
    parse("chosen", "-o", "chosen-out", environment=live)
    assert bill() == (1, 1)

    with serving(live):
        finish("jobs", "redo", "--yes", environment={})
    parse("trial", "-o", "trial-out", environment=live)
    assert bill() == (2, 2)
    parse("chosen", "-o", "chosen-out", "--upload-local", environment=live)
    assert bill() == (3, 3)


def test_a_file_that_was_edited_before_the_upgrade_stays_local(release, live, bill):
    pdf("in/a.pdf")
    finish("parse", "in", "-o", "out", "--mode", "local", environment=live, release=release)
    pdf("in/a.pdf")
    parse("in", "-o", "out", environment=live)
    assert bill() == (0, 0)


def test_the_commands_refuse_a_server_of_the_last_release(release, live):
    pdf("a.pdf")
    with serving(live, release):
        for command in (["parse", "a.pdf"], ["submit", "a.pdf"], ["compare", "a.pdf", "-o", "report.html"]):
            done = run({}, *command)
            assert done.returncode != 0
            assert "Upgrade" in done.stderr
        assert job_states() == []


def test_a_program_with_the_client_of_the_last_release_works(release, live, bill):
    word = pdf("paid.pdf")
    pdf("local.pdf")
    Path("program.py").write_text(CLIENT_PROGRAM)
    with serving(live) as url:
        token = Path("parsegate-data/admin-token").read_text().strip()
        module, price, text, provenance, jobs = run_on_release(release, "program.py", url, token)

    assert Path(module).is_relative_to(release)
    assert word in text
    assert (price, provenance, jobs, bill()) == (PAGE_CREDITS, "mock", 4, (1, 1))
