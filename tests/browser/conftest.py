"""Browser fixtures: a gateway seeded with a day of spending, and pages monitored for errors and external requests."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from io import BytesIO
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import pytest
from PIL import Image
from playwright.sync_api import Browser, BrowserContext, Page, sync_playwright

from models.admin.tokens import TokenScope, create_token
from tests.browser.day import NOON, seed_day
from tests.browser.input_driver import InputDriver
from tests.support.browser_cases import NARROW, WIDE
from tests.support.database import state_of
from tests.support.dead_letters import DeadLetterQueues, dead_letter_queues
from tests.support.gateway_harness import Gateway, running_gateway, settings_of
from tests.support.system.servers import chromium_binary

_VIOLATIONS: Final = """
    document.addEventListener("securitypolicyviolation", (event) =>
        console.error(`CSP: ${event.violatedDirective} ${event.blockedURI} ${event.sourceFile}`));
"""


@dataclass
class Visit:
    """An isolated browser context that records console errors and requests to other hosts."""

    gateway: Gateway
    context: BrowserContext
    complaints: list[str] = field(default_factory=list)
    expected: list[str] = field(default_factory=list)

    def page(self) -> Page:
        """A new page."""
        return self.context.new_page()

    def watch(self, page: Page) -> None:
        """Record a page's console errors and its requests to hosts other than the gateway."""
        page.on(
            "console",
            lambda message: self.complaints.append(message.text) if message.type in {"error", "warning"} else None,
        )
        page.on("pageerror", lambda error: self.complaints.append(str(error)))
        page.on("request", lambda request: self._asked(request.url))

    def log_in(self, scope: TokenScope = TokenScope.ADMIN, tenant: str = "default", **token_options: Any) -> Page:
        """Open a page and log in with a new token."""
        token = create_token(f"{scope}-of-{tenant}", scope, now=NOON, tenant=tenant, **token_options)
        page = self.page()
        page.goto(f"{self.gateway.url}/dashboard")
        driver = self.driver(page)
        driver.write(page.get_by_label("Token"), token)
        driver.press(page.get_by_role("button", name="Log in"))
        page.wait_for_url(f"{self.gateway.url}/dashboard")
        return page

    def driver(self, page: Page) -> InputDriver:
        """Input for the page: keyboard only on a narrow viewport, mouse otherwise."""
        return InputDriver(page, keys=page.viewport_size == NARROW)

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
    """A gateway at `NOON` in Berlin, with RabbitMQ if the test uses `dead_queues`. `request.param` adds settings."""
    env = {"PARSEGATE_BUDGET_TIMEZONE": "Europe/Berlin"} | getattr(request, "param", {})
    if "dead_queues" in request.fixturenames:
        env["PARSEGATE_AMQP_URL"] = request.getfixturevalue("fresh_amqp_url")
    settings = settings_of(**env)
    with (
        state_of("sqlite", tmp_path),
        running_gateway(tmp_path / "store", settings=settings, clock=lambda: NOON) as running,
    ):
        if "empty" not in request.fixturenames:
            seed_day()
        yield running


@pytest.fixture
def empty() -> None:
    """Makes `gateway` a new installation, without budgets or jobs."""


@pytest.fixture
def dead_queues(fresh_amqp_url: str) -> Iterator[DeadLetterQueues]:
    """Queues in which a test can create dead letters."""
    with dead_letter_queues(fresh_amqp_url) as made:
        yield made


@pytest.fixture
def visit(browser: Browser, gateway: Gateway, request: pytest.FixtureRequest) -> Iterator[Visit]:
    """A browser context with the options in `request.param`. The test fails if a page reported an error."""
    context = browser.new_context(**({"viewport": WIDE, "locale": "en-GB"} | getattr(request, "param", {})))
    context.set_default_timeout(15_000)
    made = Visit(gateway, context)
    context.on("page", made.watch)
    context.add_init_script(_VIOLATIONS)
    yield made
    context.close()
    assert [one for one in made.complaints if not any(words in one for words in made.expected)] == []


@pytest.fixture
def capture(request):
    """Takes a page's screenshot, after checking that the page has content and fits its window."""
    folder = request.config.getoption("--screenshots")

    def capture(page, name, *, whole=True):
        picture = page.screenshot(full_page=whole)
        assert len(picture) > 10_000
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), name
        if folder is not None:
            folder.mkdir(parents=True, exist_ok=True)
            # Few colours keep the manual's pictures small.
            small = Image.open(BytesIO(picture)).convert("RGB").quantize(256, Image.Quantize.MAXCOVERAGE)
            small.save(folder / f"{name}-{request.node.callspec.id}.png", optimize=True)

    return capture
