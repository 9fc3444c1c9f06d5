"""A quote states the rate that it assumes, and whether the submission can cost more."""

import json
from datetime import timedelta

import pytest
from click.testing import CliRunner

import parsegate_client
from domain.money.budgets import GLOBAL_DAY
from gateway.dependencies import host_now
from models.admin.tokens import TokenScope
from parsegate.cli.commands import money
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway, settings_of
from tests.support.money import limit, pdf, reserve_credits
from tests.support.plan import DEFAULT_PLAN

NOTES = b"A short note."
SHEET = b"name,amount\nnorth,1\n"
THREE_PAGES = {"page_ranges": {"max_pages": 3}}
RULE = {"text_in_page": "total", "parsing_conf": {"tier": "agentic"}}


@pytest.fixture
def gateway(tmp_path):
    rise = (host_now() + timedelta(days=2)).date()
    settings = settings_of(PARSEGATE_PRICES=f"{rise}: agentic=12", **DEFAULT_PLAN)
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", settings=settings) as gateway:
        limit(GLOBAL_DAY, 100)
        yield gateway


def quoted(gateway, name, content, options=None, **fields):
    data = {"options": json.dumps(options or {}), **fields}
    return gateway.client().post("/v1/quote", files={"file": (name, content)}, data=data).raise_for_status().json()


@pytest.mark.parametrize(
    ("name", "options", "is_upper_bound"),
    [
        ("a.pdf", {}, True),
        ("a.pdf", {"processing_options": {"auto_mode_configuration": [RULE]}}, True),
        ("a.pdf", {"processing_options": {"new_paid_feature": True}}, False),
        ("a.txt", {}, False),
        ("a.txt", THREE_PAGES, True),
        ("a.txt", {"page_ranges": {"target_pages": "1,4-5"}}, True),
        ("a.txt", {"page_ranges": {"max_pages": 200}}, False),  # The budget covers fewer pages today.
        ("a.csv", {}, False),
        ("a.csv", THREE_PAGES, False),
    ],
)
def test_a_quote_says_whether_the_submission_can_cost_more(gateway, name, options, is_upper_bound):
    content = {"a.pdf": pdf(2), "a.txt": NOTES, "a.csv": SHEET}[name]
    quote = quoted(gateway, name, content, options)
    [file] = quote["files"]
    assert quote["is_upper_bound"] is file["is_upper_bound"] is is_upper_bound
    assert ("price_note" in file) is not is_upper_bound


def test_pages_that_routing_keeps_local_may_be_paid_for_after_all(gateway):
    body = {"documents": [{"pages": 3, "local_pages": 2}, {"pages": 3}], "routing": "auto"}
    quote = gateway.client().post("/v1/quote", json=body).json()
    assert [file["is_upper_bound"] for file in quote["files"]] == [False, True]


def test_a_waiting_document_may_start_after_a_price_change(gateway):
    reserve_credits(99)
    assert quoted(gateway, "a.pdf", pdf(2), tier="agentic")["is_upper_bound"] is False


def test_a_total_that_leaves_out_a_file_is_no_upper_bound(gateway):
    files = [("file", ("a.pdf", pdf(1))), ("file", ("empty.pdf", b""))]
    assert gateway.client().post("/v1/quote", files=files).json()["is_upper_bound"] is False


def test_the_client_reports_the_bound_and_the_rate(gateway):
    with parsegate_client.Client(gateway.url, gateway.token(TokenScope.READ)) as client:
        quote = client.quote(pages=2, tier="agentic_plus")
    assert (quote.credits, quote.usd, quote.files[0].is_upper_bound) == (50, 0.075, True)
    assert (quote.usd_per_credit, quote.rate_date, quote.rate_source) == (0.0015, "2026-11-25", "pay_as_you_go")


@pytest.mark.parametrize("flags", [(), ("--max-pages", "3")])
@pytest.mark.parametrize("files_per_request", [2, 4])
def test_the_command_shows_the_rate_and_the_bound(gateway, tmp_path, monkeypatch, flags, files_per_request):
    monkeypatch.setattr(money, "MAX_FILES_PER_REQUEST", files_per_request)
    path = tmp_path / "a.txt"
    path.write_bytes(NOTES)
    runner = CliRunner(env={"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": gateway.token(TokenScope.READ)})
    arguments = [*[str(path)] * 4, *flags]

    text = runner.invoke(money.quote, arguments).output
    output = runner.invoke(money.quote, [*arguments, "--json"]).stdout
    # The gateway runs in this process, so its log lines are in the output too.
    quote, _ = json.JSONDecoder().raw_decode(output, output.index("{\n"))

    assert "$1.50 per 1,000 credits" in text
    assert "2026-11-25" in text
    assert quote["is_upper_bound"] is bool(flags)
    assert ("--max-pages" in text) is not bool(flags)
