"""A quote states the rate that it assumes, and whether the submission can cost more."""

import json
from datetime import timedelta

import pytest

from domain.money.budgets import GLOBAL_DAY
from gateway.dependencies import host_now
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway, settings_of
from tests.support.money import hold, limit, pdf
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
    hold(99)
    assert quoted(gateway, "a.pdf", pdf(2), tier="agentic")["is_upper_bound"] is False


def test_a_total_that_leaves_out_a_file_is_no_upper_bound(gateway):
    files = [("file", ("a.pdf", pdf(1))), ("file", ("empty.pdf", b""))]
    assert gateway.client().post("/v1/quote", files=files).json()["is_upper_bound"] is False
