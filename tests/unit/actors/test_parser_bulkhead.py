"""Tenants share a worker's parsers, and slow documents hold few of its threads."""

from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from domain.errors import Waiting
from domain.ratelimit import parser_bulkhead
from domain.ratelimit.parser_bulkhead import ParserBulkhead


@pytest.fixture(autouse=True)
def without_waiting(monkeypatch):
    monkeypatch.setattr(parser_bulkhead, "MAX_WAIT_S", 0.0)


def admitted(bulkhead, tenants):
    """The tenants that get a permit when they ask in this order, and no document finishes."""
    found = ""
    with ExitStack() as held:
        for tenant in tenants:
            try:
                held.enter_context(bulkhead.permit(tenant))
            except Waiting:
                continue
            found += tenant
    return found


def test_other_tenants_start_beside_one_tenants_slow_documents():
    assert admitted(ParserBulkhead(), "aaaaaabbcd") == "aabc"


def test_permits_are_returned():
    bulkhead = ParserBulkhead()
    assert [admitted(bulkhead, "aaa"), admitted(bulkhead, "bbb")] == ["aa", "bb"]


@pytest.mark.parametrize(("threads", "expected"), [(2, "ab"), (4, "ab"), (8, "aabc"), (64, "aabc")])
def test_one_tenant_never_holds_every_thread(threads, expected):
    bulkhead = ParserBulkhead()
    bulkhead.resize(threads)
    assert admitted(bulkhead, "aaaabcd") == expected


def test_a_backlog_returns_one_job_at_a_time(monkeypatch):
    monkeypatch.setattr(parser_bulkhead, "time", SimpleNamespace(monotonic=lambda: 100.0))
    bulkhead, delays = ParserBulkhead(), []
    with bulkhead.permit("a"), bulkhead.permit("a"), bulkhead.permit("b"):
        for tenant in "aaab":
            with pytest.raises(Waiting) as refusal, bulkhead.permit(tenant):
                pass
            delays.append(parser_bulkhead.retry_delay_s(refusal.value))
    assert delays == pytest.approx([0.5, 0.55, 0.6, 0.5])
