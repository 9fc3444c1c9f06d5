"""A gateway with hand-driven workers, and a record of the page ranges that the provider is asked for."""

import pytest

from models.money import ledger_check
from tests.support.database import KINDS
from tests.support.provider.proxy import PARSE, provider_proxy
from tests.support.serving_site import site_of
from tests.support.time_zone import noon_zone


@pytest.fixture
def asked():
    """The `page_ranges` of each create call."""
    return []


@pytest.fixture(params=KINDS)
def site(request, simulator, hooks, asked, tmp_path):
    def before(exchange):
        if (exchange.method, exchange.path) == ("POST", PARSE):
            ranges = exchange.request_json["page_ranges"]
            asked.append(ranges.get("target_pages") or ranges["max_pages"])
        hooks.before(exchange)

    with (
        provider_proxy(simulator.base_url, before, hooks.after) as url,
        site_of(simulator, tmp_path, url, request.param, PARSEGATE_BUDGET_TIMEZONE=noon_zone()) as built,
    ):
        yield built
        assert ledger_check.find_ledger_inconsistencies() == []
    assert hooks.failed == []
