"""The API reference in a real browser."""

import pytest
from playwright.sync_api import expect

from tests.support.browser_cases import LOOKS


@pytest.mark.parametrize("visit", [LOOKS[0], LOOKS[-1]], indirect=True)
def test_reference_is_browsable_without_logging_in(visit, request):
    page = visit.page()
    page.goto(f"{visit.gateway.url}/docs/")
    if folder := request.config.getoption("--screenshots"):
        page.screenshot(
            path=folder / f"reference-{request.node.callspec.id}.png",
            full_page=True,
            clip={"x": 0, "y": 0, "width": 1280, "height": 2000},
        )
    page.locator('.contents a[href="#getResult"]').click()
    operation = page.locator("#getResult")
    expect(operation).to_be_in_viewport()
    operation.get_by_text("Response: 200").click()
    operation.get_by_role("link", name="ResultResponse").click()
    expect(page.locator("#schema-ResultResponse")).to_be_in_viewport()
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
