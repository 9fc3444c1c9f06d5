"""A command's own budget and routing hold beside a server that was started with other settings."""

import json
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest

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
