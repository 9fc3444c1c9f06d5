"""Reports the assumed price of a credit, which no bill from the provider can confirm."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime

import parsegate_client
from domain.errors import ParsegateError
from domain.settings import Settings
from parsegate.cli.connection import call, connect
from parsegate.cli.quote_notes import read_rate


def describe_rate(settings: Settings, *, ask_gateway: bool) -> str:
    """Describe the running gateway's rate, which may come from other settings, or else this command's."""
    rate = settings.prices_at(datetime.now(UTC)).rate
    if ask_gateway:
        # The gateway check reports a failure. A gateway of an earlier version states no rate.
        with suppress(parsegate_client.ParsegateError, ParsegateError, KeyError), connect(settings) as client:
            rate = read_rate(call(client, "POST", "/v1/quote", json={"pages": 1}))
    return f"assuming {rate}; compare it with your invoice, and set PARSEGATE_PLAN or PARSEGATE_USD_PER_CREDIT"
