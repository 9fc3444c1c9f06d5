"""A command that finds a server running on its data folder, with other settings than its own."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from parsegate.cli.local_mode import STAYS_LOCAL
from tests.support.commands.parse import at_noon, jobs_created, parse, pdf, real, run
from tests.support.system.processes import Program

pytestmark = pytest.mark.slow

LOCAL = {"PARSEGATE_MODE": "local"}


@pytest.fixture
def start_server(simulator, tmp_path, monkeypatch):
    """Starts `up` with the provider and further settings, and returns its URL."""
    monkeypatch.chdir(tmp_path)
    pdf("a.pdf")
    with ExitStack() as stack:

        def start(settings):
            environment = real(simulator) | at_noon() | settings
            return stack.enter_context(
                Program("up", "--port", "0", folder=tmp_path, environment=environment)
            ).ready_url()

        yield start


def test_local_settings_upload_nothing_beside_a_paid_server(simulator, start_server):
    start_server({})

    by_first_name = run(LOCAL, "parse", "a.pdf", "-o", "first")
    by_second_name = run({"SERVICE_MODE": "mock"}, "parse", "a.pdf")
    other_database = run(LOCAL | {"PARSEGATE_DATABASE_URL": "sqlite:///none.db"}, "parse", "a.pdf")
    compared = run(LOCAL, "compare", "a.pdf", "-o", "report.html")

    for done in (by_first_name, by_second_name, other_database):
        assert (done.returncode, STAYS_LOCAL in done.stderr, STAYS_LOCAL in done.stdout) == (0, True, False)
    assert (compared.returncode, "compared with itself" in compared.stderr) == (1, True)
    assert (Path("first/a.md").exists(), jobs_created(simulator)) == (True, 0)


def test_local_settings_beat_a_switch_and_repeat_a_document_id(simulator, start_server):
    start_server(LOCAL)
    parse("a.pdf", "--document-id", "a")

    assert STAYS_LOCAL not in parse("a.pdf", "--document-id", "a", environment=LOCAL)
    run({}, "mode", "set", "real").check_returncode()
    assert STAYS_LOCAL in parse("a.pdf", "--document-id", "a", environment=LOCAL)
    assert jobs_created(simulator) == 0


def test_local_settings_hold_on_a_named_server_and_only_a_flag_overrides_them(simulator, start_server):
    url = start_server({})
    token = Path("parsegate-data/admin-token").read_text().strip()
    pdf("b.pdf")
    pdf("c.pdf")

    parse("a.pdf", "--mode", "real", environment=LOCAL)
    parse("b.pdf", environment=LOCAL | {"PARSEGATE_URL": url})
    parse("c.pdf", environment=LOCAL | {"PARSEGATE_TOKEN": token})

    assert jobs_created(simulator) == 1
