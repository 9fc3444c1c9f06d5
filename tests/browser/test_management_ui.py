"""The logins that `scripts/demo --distributed --keep` prints, and the guide's steps in RabbitMQ's management UI."""

import re

import pytest
from playwright.sync_api import expect

from tests.support.browser_cases import WIDE
from tests.support.system.distributed_demo import TIMEOUT_S, start_demo
from tests.support.system.processes import run_in

REFRESH_MS = 60_000
"""RabbitMQ updates its statistics, and the page its numbers, every five seconds."""


@pytest.mark.parametrize("viewport", [pytest.param(WIDE, id="wide-light")])
def test_the_printed_logins_work_and_a_bad_message_shows_as_a_dead_letter(browser, viewport, capture, tmp_path):
    with start_demo(tmp_path, "--keep") as demo, browser.new_context(viewport=viewport) as context:
        source = demo.wait_for(r"^  (source .*)\n", TIMEOUT_S)[1]
        page = context.new_page()

        dashboard, token = demo.wait_for(r"^Dashboard +(\S+) +token: (\S+)").groups()
        page.goto(dashboard)
        page.get_by_label("Token").fill(token)
        page.get_by_role("button", name="Log in").click()
        page.get_by_role("link", name="Jobs", exact=True).click()
        expect(page.get_by_role("link", name="service-contract.pdf")).to_be_visible()

        address, user, password = demo.wait_for(r"^Management UI +(\S+) +user: (\S+) +password: (\S+)").groups()
        page.goto(address)
        page.locator("[name=username]").fill(user)
        page.locator("[name=password]").fill(password)
        page.get_by_role("button", name="Login").click()

        page.get_by_role("link", name="Connections", exact=True).click()
        for role in ("gateway", "worker", "clock", "events"):
            expect(page.get_by_role("cell", name=role, exact=True).first).to_be_visible(timeout=REFRESH_MS)

        page.get_by_role("link", name="Exchanges", exact=True).click()
        page.get_by_role("link", name="parsegate.submit").click()
        page.get_by_role("heading", name="Publish message").click()
        page.locator("[name=payload]").fill("hello")
        page.get_by_role("button", name="Publish message").click()
        page.get_by_text("Close", exact=True).click()

        page.get_by_role("link", name=re.compile("^Queues")).click()
        dead_letters = page.get_by_role("row").filter(has=page.get_by_role("link", name="submit.XQ"))
        expect(dead_letters.get_by_role("cell", name="1", exact=True).first).to_be_visible(timeout=REFRESH_MS)
        capture(page, "rabbitmq-queues")
        assert "submit" in run_in(tmp_path, "bash", "-euc", f"{source}; parsegate dead-letters list").stdout
