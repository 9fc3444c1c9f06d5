"""Money from the command line: quote, budget, usage, against a running installation."""

import csv
import json
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from tests.support.money import pdf
from tests.support.system.processes import Program

Start = Callable[..., Program]


def output_of(program: Program, status: int = 0) -> str:
    """The output of a program that ended as it should have."""
    assert program.process.wait(timeout=60) == status, program.output
    assert "Traceback" not in program.output
    return program.output


def said(program: Program) -> dict[str, Any]:
    """Its JSON."""
    return dict(json.loads(output_of(program)))


@pytest.fixture
def run(start_program: Start, tmp_path: Path) -> Start:
    """``parsegate ARGUMENTS`` against an embedded installation with the simulator, in a folder with two PDFs."""
    for pages in (1, 7):
        (tmp_path / f"{pages}.pdf").write_bytes(pdf(pages))
    (tmp_path / "[red]notes.txt").write_text("Some text.")
    start_program("up", "--simulator", "--port", "0").wait_for("ready on")
    return start_program


def test_quote_and_dry_run_agree_and_submit_nothing(run: Start) -> None:
    quote = output_of(run("quote", "7.pdf", "[red]notes.txt", "--tier", "agentic"))
    assert re.search(r"7\.pdf +7 +agentic +70 +\$0\.0875 +now", quote)
    assert re.search(r"\[red\]notes\.txt +~1, <= 5 +agentic +50 +\$0\.0625 +now", quote)
    assert re.search(r"2 documents +12 +120 +\$0\.1500 +now", quote)
    assert output_of(run("submit", "7.pdf", "[red]notes.txt", "--tier", "agentic", "--dry-run")) == quote
    as_json = said(run("quote", "7.pdf", "--json"))
    assert (as_json["credits"], as_json["fits"]) == (21, True)
    assert said(run("submit", "7.pdf", "--dry-run", "--json")) == as_json
    mocked = output_of(run("submit", "7.pdf", "--mode", "mock", "--dry-run"))
    assert "local mode" in mocked
    assert "local mode" not in output_of(run("submit", "7.pdf", "--dry-run"))
    assert said(run("usage", "--json"))["rows"] == []


def test_quote_reports_files_that_exceed_the_budget(run: Start) -> None:
    output_of(run("budget", "set", "22credits"))
    quote = output_of(run("quote", "7.pdf", "7.pdf", "7.pdf"))
    assert len(re.findall(r"\$0\.02625 +\d{4}-\d\d-\d\d 00:00 UTC", quote)) == 2
    assert re.search(r"^7\.pdf: .*(\$0\.02625.*\$0\.00125|21 credits.* 1 credit)", quote, re.M)
    assert "wait" in quote
    output_of(run("budget", "set", "0"))
    assert "never" in output_of(run("quote", "1.pdf"))


def test_many_files_are_quoted_as_one(run: Start) -> None:
    output_of(run("budget", "set", "99credits"))
    quote = said(run("quote", *["1.pdf"] * 120, "--tier", "fast", "--json"))
    assert (len(quote["files"]), quote["credits"]) == (120, 120)
    assert sum(file["fits"] for file in quote["files"]) == 99


def test_budget_is_set_and_shown(run: Start) -> None:
    assert re.search(r"global/day +\$10\.00 +\$0\.00 ", output_of(run("budget", "show")))
    assert said(run("budget", "set", "12.50", "--json"))["daily_limit_usd"] == 12.5
    assert "8,000 credits" in output_of(run("budget", "set", "8,000", "credits", "--budget", "tenant:acme/month"))
    until = (datetime.now(UTC) + timedelta(hours=2)).isoformat(timespec="seconds")
    shown = output_of(run("budget", "set", "--extra", "5", "--until", until))
    assert re.search(r"global/day +\$12\.50 \+ \$5\.00 +\$0\.00 +\$0\.00 +\$17\.50 ", shown)
    assert re.search(r"tenant:acme/month +8,000 credits +0 credits ", shown)
    assert re.search(rf"^global/day: .*\$5\.00 .*{until[:10]}", shown, re.M)
    assert said(run("budget", "set", "--extra", "0", "--json"))["free_usd"] == 12.5
    assert re.search(r"global/day +unlimited .* - ", output_of(run("budget", "set", "unlimited")))
    assert said(run("budget", "show", "--json"))["daily_limit_usd"] == "unlimited"
    changes = output_of(run("audit", "--what", "budget.limit"))
    assert re.search(r"global/day +\$10\.00 +\$12\.50 ", changes)
    assert re.search(r"tenant:acme/month +- +8,000 credits", changes)


def test_usage_reports_settled_costs(run: Start) -> None:
    output_of(run("submit", "7.pdf", "--tier", "fast", "--wait"))
    table = output_of(run("usage", "--by", "tier"))
    assert re.search(r"fast +1 +7 +7 +\$0\.00875", table)
    assert re.search(r"total +1 +7 +7 +\$0\.00875", table)
    assert said(run("usage", "--by", "provenance", "--json"))["credits"] == 7
    head, row = csv.reader(output_of(run("usage", "--by", "tenant", "--csv")).splitlines())
    assert head == ["tenant", "documents", "pages", "credits", "usd", "saved_credits", "saved_usd"]
    assert row == ["default", "1", "7", "7", "0.00875", "0", "0"]
    assert said(run("usage", "--until", "2020-01-01", "--json"))["credits"] == 0
    budget = said(run("budget", "show", "--json"))
    assert (budget["spent_usd"], budget["reserved_usd"]) == (0.00875, 0)


def test_billing_discrepancy_can_be_listed_and_explained(start_program: Start, tmp_path: Path) -> None:
    provider = start_program("simulator", "--port", "0", "--fault", "usage-zero=1").wait_for(r"(http://\S+)")[1]
    settings = {"LLAMA_CLOUD_API_KEY": "llx-test", "LLAMA_CLOUD_BASE_URL": provider, "PARSEGATE_DAILY_BUDGET_USD": "1"}
    start_program("up", "--port", "0", environment=settings).wait_for("ready on")
    (tmp_path / "7.pdf").write_bytes(pdf(7))
    assert len(output_of(start_program("drifts", "list")).splitlines()) == 1
    output_of(start_program("submit", "7.pdf", "--wait"))
    shown = output_of(start_program("drifts", "list", environment={"COLUMNS": "80"}))
    assert re.search(r"^ 1 +unexplained zero +21 +0 +-21 +21 \(assumed\) ", shown, re.M)
    assert re.search(r"^1: job [-0-9a-f]{36}, cost_effective tier, 7 pages at 3 credits: .* \S+ \S+ UTC$", shown, re.M)
    explained = output_of(start_program("drifts", "explain", "1", "free of charge", "--billed", "0"))
    assert re.search(r"^ 1 +unexplained zero +21 +0 +-21 +0 ", explained, re.M)
    assert "free of charge (admin of the data folder)\n" in explained
    assert len(output_of(start_program("drifts", "list")).splitlines()) == 1
    (kept,) = json.loads(output_of(start_program("drifts", "list", "--all", "--json")))
    assert (kept["explanation"], kept["settled_credits"]) == ("free of charge", 0)
    assert "$1.00 " in output_of(start_program("budget", "show"))
    assert " 9" in output_of(start_program("drifts", "explain", "9", "why"), 1)
    for amount in ("much", "NaN", "1e400", "-1"):
        refused = output_of(start_program("drifts", "explain", "1", "why", "--billed", amount), 2)
        assert f"'{amount}'" in refused


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (("budget", "set"), "--extra"),
        (("budget", "set", "5", "--extra", "5"), "--extra"),
        (("budget", "set", "--extra", "5"), "--until"),
        (("budget", "set", "5", "--until", "2030-01-01T00:00:00Z"), "--extra"),
        (("budget", "set", "-5"), "1,000,000"),
        (("budget", "set", "--", "-5"), "1,000,000"),
        *[
            (("budget", "set", amount), f"'{amount}'")
            for amount in ("NaN", "Infinity", "much", "1000001", "800000001credits", "5euros", "0x10")
        ],
        (("budget", "set", "--extra", "unlimited", "--until", "2030-01-01T00:00:00Z"), "unlimited"),
        (("budget", "set", "--extra", "5", "--until", "soon"), "'soon'"),
        (("budget", "set", "5", "--budget", "acme"), "tenant:"),
        (("quote",), "PATH"),
        (("quote", "nowhere.pdf"), "nowhere.pdf"),
        (("usage", "--by", "planet"), "planet"),
        (("usage", "--csv", "--json"), "--csv"),
    ],
)
def test_usage_error_prints_one_line_and_exits_2(start_program: Start, arguments: tuple[str, ...], words: str) -> None:
    assert words in output_of(start_program(*arguments), 2).strip().splitlines()[-1]


def test_server_rejection_prints_one_line_and_exits_1(run: Start) -> None:
    late = ("budget", "set", "--extra", "5", "--until", "2020-01-01T00:00:00Z")
    assert re.search("until|2020-01-01", output_of(run(*late), 1))
    assert "since" in output_of(run("usage", "--since", "recently"), 1)


@pytest.mark.parametrize(("name", "value"), [("PARSEGATE_PRICES", "fast=-1"), ("PARSEGATE_USD_PER_CREDIT", "NaN")])
def test_invalid_price_fails_startup(start_program: Start, name: str, value: str) -> None:
    line = output_of(start_program("up", "--port", "0", environment={name: value}), 1).strip().splitlines()[-1]
    assert re.match(f"parsegate: .*{name}", line)


def test_wrong_configured_price_is_pointed_out_and_explained_once(start_program, tmp_path):
    provider = start_program("simulator", "--port", "0").wait_for(r"(http://\S+)")[1]
    settings = {"LLAMA_CLOUD_API_KEY": "llx-test", "LLAMA_CLOUD_BASE_URL": provider, "PARSEGATE_DAILY_BUDGET_USD": "1"}
    start_program("up", "--port", "0", environment=settings | {"PARSEGATE_PRICES": "cost_effective=2"}).wait_for(
        "ready on"
    )
    for pages in (2, 5):
        (tmp_path / f"{pages}.pdf").write_bytes(pdf(pages))
    output_of(start_program("submit", "2.pdf", "5.pdf", "--wait"))

    shown = output_of(start_program("drifts", "list", environment={"COLUMNS": "80"}))
    assert re.search(r" 10 +15 +\+5 ", shown)
    assert "cost_effective=3 in PARSEGATE_PRICES" in shown
    output_of(start_program("drifts", "explain", "2", "Our price was wrong", "--same-price"))

    kept = json.loads(output_of(start_program("drifts", "list", "--all", "--json")))
    assert [drift["explanation"] for drift in kept] == ["Our price was wrong"] * 2
