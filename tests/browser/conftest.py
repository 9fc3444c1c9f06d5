"""A browser, a gateway with a day of money behind it, and pages that are watched for what they must not do."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import Browser, BrowserContext, Page, sync_playwright

from models.admin.tokens import Scope, create_token
from tests.browser.day import NOON, a_day
from tests.browser.hands import Hands
from tests.support.database import state_of
from tests.support.dead_letters import Graves, graves_of
from tests.support.gateway_harness import Gateway, running_gateway, settings_of
from tests.support.system.servers import chromium_binary

WIDE: Final = {"width": 1280, "height": 900}
NARROW: Final = {"width": 375, "height": 812}
_VIOLATIONS: Final = """
    document.addEventListener("securitypolicyviolation", (event) =>
        console.error(`CSP: ${event.violatedDirective} ${event.blockedURI} ${event.sourceFile}`));
"""


@dataclass
class Visit:
    """A browser of its own, and what its pages complained about or asked of others."""

    gateway: Gateway
    context: BrowserContext
    complaints: list[str] = field(default_factory=list)
    expected: list[str] = field(default_factory=list)

    def page(self) -> Page:
        """A new page."""
        return self.context.new_page()

    def watch(self, page: Page) -> None:
        """Keep what a page complains about, and what it asks of anybody but the gateway."""
        page.on(
            "console", lambda said: self.complaints.append(said.text) if said.type in {"error", "warning"} else None
        )
        page.on("pageerror", lambda error: self.complaints.append(str(error)))
        page.on("request", lambda request: self._asked(request.url))

    def log_in(self, scope: Scope = Scope.ADMIN, tenant: str = "default", **said: Any) -> Page:
        """A page on which somebody has logged in."""
        token = create_token(f"{scope}-of-{tenant}", scope, now=NOON, tenant=tenant, **said)
        page = self.page()
        page.goto(f"{self.gateway.url}/dashboard")
        hands = self.hands(page)
        hands.write(page.get_by_label("Token"), token)
        hands.press(page.get_by_role("button", name="Log in"))
        page.wait_for_url(f"{self.gateway.url}/dashboard")
        return page

    def hands(self, page: Page) -> Hands:
        """Somebody at the page: on a narrow one with the keys alone, so that each way is tried with each size."""
        return Hands(page, keys=page.viewport_size == NARROW)

    def _asked(self, url: str) -> None:
        if urlsplit(url).netloc != urlsplit(self.gateway.url).netloc:
            self.complaints.append(f"asked {url}")


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """A headless Chromium, Debian's.

    Playwright runs an event loop in this thread for as long as it is open: no test of another module must find it.
    """
    binary = chromium_binary()
    assert binary is not None, "chromium is missing: run scripts/test"
    with sync_playwright() as playwright:
        # Without its sandbox, which root may not have; it shows our own pages only.
        started = playwright.chromium.launch(executable_path=binary, args=["--no-sandbox", "--disable-dev-shm-usage"])
        yield started
        started.close()


@pytest.fixture
def gateway(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Gateway]:
    """A gateway at `NOON` of a day in Berlin, with RabbitMQ for a test that has `graves`; `request.param`: settings."""
    said = {"PARSEGATE_BUDGET_TIMEZONE": "Europe/Berlin"} | getattr(request, "param", {})
    if "graves" in request.fixturenames:
        said["PARSEGATE_AMQP_URL"] = request.getfixturevalue("fresh_amqp_url")
    settings = settings_of(**said)
    with (
        state_of("sqlite", tmp_path),
        running_gateway(tmp_path / "store", settings=settings, clock=lambda: NOON) as running,
    ):
        a_day()
        yield running


@pytest.fixture
def graves(fresh_amqp_url: str) -> Iterator[Graves]:
    """Dead letters, for a test to make."""
    with graves_of(fresh_amqp_url) as made:
        yield made


@pytest.fixture
def visit(browser: Browser, gateway: Gateway, request: pytest.FixtureRequest) -> Iterator[Visit]:
    """A visit, with `request.param` for its context; at its end nothing may have been complained about."""
    context = browser.new_context(**({"viewport": WIDE, "locale": "en-GB"} | getattr(request, "param", {})))
    context.set_default_timeout(15_000)
    made = Visit(gateway, context)
    context.on("page", made.watch)
    context.add_init_script(_VIOLATIONS)
    yield made
    context.close()
    assert [one for one in made.complaints if not any(words in one for words in made.expected)] == []
