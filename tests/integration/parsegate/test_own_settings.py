"""A command's own budget and routing hold beside a server that was started with other settings."""

import json
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest
from click.testing import CliRunner

from parsegate.cli import cli
from parsegate_client import Client
from tests.support.commands.parse import at_noon, job_states, parse, pdf, real, run
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.system.processes import Program

pytestmark = [pytest.mark.slow, pytest.mark.tier("full")]

BUDGET = "PARSEGATE_DAILY_BUDGET_USD"
ROUTING = {"PARSEGATE_ROUTING": "auto"}
TWO_PAGES = {BUDGET: "0.0075"}
TIER = ("--tier", "cost_effective")


@pytest.fixture
def start_server(simulator, tmp_path, monkeypatch):
    """Starts `up` with the provider, reuse and a budget, and returns its URL."""
    monkeypatch.chdir(tmp_path)
    with ExitStack() as stack:

        def start(budget="10"):
            environment = real(simulator, budget) | at_noon()
            del environment["PARSEGATE_REUSE_SECONDS"]
            program = Program("up", "--port", "0", folder=tmp_path, environment=environment)
            return stack.enter_context(program).ready_url()

        yield start


def billed_pages(simulator):
    return httpx.get(f"{simulator.base_url}/_sim/stats").json()["credits_billed"] / 3


def write_mixed(name):
    """Write a PDF of which routing keeps two pages and buys one."""
    Path(name).write_bytes(mixed_pdf("ppT", name))


@pytest.mark.parametrize("server_budget", ["10", "unlimited"])
def test_a_run_stops_if_spending_and_quote_exceed_its_own_budget(simulator, start_server, server_budget):
    start_server(server_budget)
    pdf("a.pdf")
    pdf("b.pdf", pages=2)
    parse("a.pdf", "-o", "out", *TIER, environment=TWO_PAGES)

    assert BUDGET in parse("b.pdf", "-o", "out", *TIER, "--dry-run", environment=TWO_PAGES)
    assert BUDGET in parse("b.pdf", "-o", "out", *TIER, environment=TWO_PAGES, status=1)
    assert (billed_pages(simulator), job_states()) == (1, ["completed"])

    parse("b.pdf", "-o", "out", *TIER, environment={BUDGET: "0.01125"})
    assert billed_pages(simulator) == 3


def test_free_runs_go_on_when_the_own_budget_is_used_up(simulator, start_server):
    start_server()
    pdf("a.pdf", pages=3)
    pdf("b.pdf")
    parse("a.pdf", "-o", "out", *TIER)

    parse("a.pdf", "-o", "out", *TIER, environment=TWO_PAGES)
    parse("a.pdf", "-o", "other", *TIER, environment=TWO_PAGES)
    parse("b.pdf", "-o", "out", "--mode", "local", environment=TWO_PAGES)
    parse(f"{simulator.base_url}/unpriced.pdf", "-o", "out", environment=TWO_PAGES, status=1)

    assert (billed_pages(simulator), set(job_states())) == (3, {"completed"})


def test_a_limit_that_was_set_on_the_server_beats_the_setting(simulator, start_server):
    start_server()
    pdf("a.pdf", pages=3)
    run({}, "budget", "set", "5").check_returncode()

    parse("a.pdf", "-o", "out", *TIER, environment=TWO_PAGES)

    assert billed_pages(simulator) == 3


def test_the_own_budget_is_compared_with_the_price_after_routing(simulator, start_server):
    start_server()
    write_mixed("a.pdf")

    parse("a.pdf", "-o", "out", *TIER, environment=TWO_PAGES, status=1)
    parse("a.pdf", "-o", "out", *TIER, environment=TWO_PAGES | ROUTING)

    assert billed_pages(simulator) == 1


def test_submit_keeps_to_the_own_budget_after_routing(simulator, start_server):
    start_server()
    write_mixed("a.pdf")
    Path("copy.pdf").write_bytes(Path("a.pdf").read_bytes())
    one_page = {BUDGET: "0.00375"}
    command = ("submit", "a.pdf", "copy.pdf", *TIER, "--wait")

    dry = run(one_page, *command, "--dry-run", "--json")
    assert (dry.returncode, BUDGET in dry.stderr, len(json.loads(dry.stdout)["files"])) == (0, True, 2)
    assert (run(one_page, *command).returncode, job_states()) == (1, [])

    run(one_page | ROUTING, *command).check_returncode()
    assert billed_pages(simulator) == 1


def test_submit_counts_paid_and_local_files_as_free(simulator, start_server):
    start_server()
    for name in ("paid.pdf", "chosen.pdf", "tagged.pdf"):
        pdf(name, pages=3)
    Path("data.json").write_text('{"is": "no document"}')
    run({}, "submit", "paid.pdf", *TIER, "--wait").check_returncode()

    run(TWO_PAGES, "submit", "chosen.pdf", "--mode", "local", "--wait").check_returncode()
    run(TWO_PAGES, "submit", "tagged.pdf", "--tag", "local-only", "--wait").check_returncode()
    run(TWO_PAGES, "submit", "paid.pdf", "chosen.pdf", "tagged.pdf", "data.json", *TIER, "--wait").check_returncode()

    assert run(TWO_PAGES, "submit", "chosen.pdf", "--upload-local", *TIER).returncode == 1
    assert billed_pages(simulator) == 3


def test_naming_the_data_directorys_server_keeps_the_own_budget_but_another_server_has_its_own(simulator, start_server):
    url = start_server()
    pdf("a.pdf", pages=3)
    token = Path("parsegate-data/admin-token").read_text().strip()
    users_token = run({}, "token", "create", "--name", "bob", "--scope", "submit", "--user", "bob").stdout.strip()
    namings = [
        {"PARSEGATE_TOKEN": token},
        {"PARSEGATE_TOKEN": users_token},
        {"PARSEGATE_URL": url.replace("127.0.0.1", "localhost") + "/"},
    ]

    for named in namings:
        for command in ("parse", "submit"):
            done = run(TWO_PAGES | named, command, "a.pdf", *TIER)
            assert (done.returncode, BUDGET in done.stderr, job_states()) == (1, True, [])

    elsewhere = {"PARSEGATE_URL": url, "PARSEGATE_TOKEN": token, "PARSEGATE_DATA_DIR": "other"}
    run(TWO_PAGES | elsewhere, "submit", "a.pdf", *TIER, "--wait").check_returncode()
    assert billed_pages(simulator) == 3


def test_submit_asks_for_no_quote_without_a_lower_budget(start_server, monkeypatch):
    start_server()
    pdf("a.pdf")
    paths = []
    request = Client.request

    def record(client, method, path, **named):
        paths.append(path)
        return request(client, method, path, **named)

    monkeypatch.setattr(Client, "request", record)

    assert CliRunner().invoke(cli, ["submit", "a.pdf"], env={BUDGET: None}).exit_code == 0
    assert "/v1/budget" not in paths
    assert CliRunner().invoke(cli, ["submit", "a.pdf"], env={BUDGET: "10"}).exit_code == 0
    assert (paths.count("/v1/budget"), paths.count("/v1/quote")) == (1, 0)


def test_compare_keeps_to_the_own_budget_and_repeats_for_free(simulator, start_server):
    start_server()
    write_mixed("a.pdf")
    command = ("compare", "a.pdf", "-o", "report.html", *TIER)

    assert (run({BUDGET: "0.005"}, *command).returncode, billed_pages(simulator)) == (1, 0)
    for _ in range(2):
        assert (run(TWO_PAGES, *command).returncode, billed_pages(simulator)) == (0, 2)


def test_the_commands_send_their_routing_to_any_server(simulator, start_server):
    url = start_server()
    named = ROUTING | {"PARSEGATE_URL": url, "PARSEGATE_TOKEN": Path("parsegate-data/admin-token").read_text().strip()}
    for name in ("a.pdf", "b.pdf", "c.pdf"):
        write_mixed(name)

    assert json.loads(run(ROUTING, "quote", "a.pdf", "--json").stdout)["local_pages"] == 2
    parse("a.pdf", "-o", "out", *TIER, environment=named)
    run(ROUTING, "submit", "b.pdf", *TIER, "--wait").check_returncode()
    assert billed_pages(simulator) == 2

    parse("c.pdf", "-o", "out", *TIER, "--routing", "provider", environment=ROUTING)
    assert billed_pages(simulator) == 5


@pytest.mark.parametrize(("first", "second", "pages"), [({}, ROUTING, 3), (ROUTING, {}, 1)])
def test_the_routing_setting_never_makes_a_repeat_a_conflict(simulator, start_server, first, second, pages):
    start_server()
    write_mixed("a.pdf")

    for settings in (first, second):
        run(settings, "submit", "a.pdf", *TIER, "--document-id", "a", "--wait").check_returncode()

    assert (billed_pages(simulator), job_states()) == (pages, ["completed"])


@pytest.mark.parametrize(("first", "second", "pages", "status"), [({}, ROUTING, 3, 0), (ROUTING, {}, 1, 1)])
def test_parse_repeats_a_document_id_unless_local_pages_would_pass_for_paid_ones(
    simulator, start_server, first, second, pages, status
):
    start_server()
    write_mixed("a.pdf")
    parse("a.pdf", "-o", "out", *TIER, "--document-id", "a", environment=first)

    for folder in ("out", "other"):
        parse("a.pdf", "-o", folder, *TIER, "--document-id", "a", environment=second, status=status)

    assert (billed_pages(simulator), job_states()) == (pages, ["completed"])


def test_turning_routing_on_submits_nothing_again(simulator, start_server):
    start_server()
    write_mixed("a.pdf")
    write_mixed("b.pdf")
    parse("a.pdf", "-o", "out", *TIER)
    parse("b.pdf", "-o", "out", *TIER, "--routing", "auto")

    parse("a.pdf", "b.pdf", "-o", "out", *TIER, environment=ROUTING)

    assert (billed_pages(simulator), job_states()) == (4, ["completed"] * 2)
