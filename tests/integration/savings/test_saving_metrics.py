"""`/metrics` has the saving of the usage report, and does not read it on every scrape."""

import threading

import pytest

from domain.errors import StoreUnavailable
from gateway.v1.admin import latest_saving
from models.money.usage import usage_report
from tests.support.gateway_harness import running_gateway
from tests.support.metrics import numbers
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.waiting import until

HANDBOOK = mixed_pdf("pTpTpT")
"""It costs 60 credits, or 30 with routing."""
CREDITS = ("parsegate_saved_credits", "false")
USD = ("parsegate_saved_usd", "false")


@pytest.fixture(autouse=True)
def patient_scrapes(monkeypatch):
    monkeypatch.setattr(latest_saving, "MAX_WAIT_S", 60)


@pytest.fixture
def another_gateway(both, tmp_path):
    """Start a gateway on the same database, with a time that only the test advances."""
    settings = both.site.world.services.settings
    return lambda: running_gateway(tmp_path / "store", settings=settings, monotonic=lambda: both.clock.now)


def saved(gateway):
    found = numbers(gateway)
    return found[CREDITS], found[USD]


def reported(both):
    report = both.usage().json()
    return report["saved_credits"], report["saved_usd"]


def test_every_gateway_has_the_reported_saving_also_when_it_falls(both, another_gateway):
    with another_gateway() as first:
        assert saved(first) == (0, 0)
        both.send(HANDBOOK, routing="auto")
        assert saved(first) == reported(both) == (30, 0.0375)
        with another_gateway() as started_later:
            assert saved(started_later) == reported(both)

        both.send(HANDBOOK)  # It pays for the pages that routing kept.
        both.wait(hours=1)
        assert saved(first) == reported(both) == (0, 0)
        assert "# TYPE parsegate_saved_usd gauge" in first.http.get("/metrics").text


def test_the_saving_is_read_less_often_the_more_documents_there_are(both, another_gateway, monkeypatch):
    monkeypatch.setattr(latest_saving, "PAUSE_PER_DOCUMENT_S", 3600)
    both.send(HANDBOOK, routing="auto")
    both.send(mixed_pdf("T", "second"))
    with another_gateway() as gateway:
        before = saved(gateway)
        both.send(mixed_pdf("pT", "third"), routing="auto")
        both.wait(hours=1)
        assert saved(gateway) == before
        both.wait(hours=1)
        assert saved(gateway) == reported(both) != before


def test_a_slow_report_does_not_block_the_other_metrics(both, another_gateway, monkeypatch):
    may_finish = threading.Event()
    calls = []

    def slow_report(*arguments):
        calls.append(arguments)
        assert may_finish.wait(60)
        return usage_report(*arguments)

    both.send(HANDBOOK, routing="auto")
    monkeypatch.setattr(latest_saving, "usage_report", slow_report)
    monkeypatch.setattr(latest_saving, "MAX_WAIT_S", 0)
    with another_gateway() as gateway:
        scrapes = [numbers(gateway) for _ in range(3)]
        may_finish.set()
        assert [(found["parsegate_database_up",], CREDITS in found) for found in scrapes] == [(1, False)] * 3
        until(lambda: numbers(gateway).get(CREDITS) == 30, 30)
    assert len(calls) == 1


def test_a_saving_that_cannot_be_read_is_omitted_until_it_can(both, another_gateway, monkeypatch):
    def fail(*arguments):
        raise StoreUnavailable("The database is unavailable.")

    both.send(HANDBOOK, routing="auto")
    with another_gateway() as gateway:
        assert CREDITS in numbers(gateway)
        both.wait(hours=1)
        monkeypatch.setattr(latest_saving, "usage_report", fail)
        assert CREDITS not in numbers(gateway)
        monkeypatch.setattr(latest_saving, "usage_report", usage_report)
        assert saved(gateway) == reported(both)
