"""Screenshots of every page. ``--screenshots FOLDER`` keeps them, which is how the README's is made."""

from __future__ import annotations

from io import BytesIO
from pathlib import Path
from typing import Final

import pytest
from PIL import Image

from tests.browser.conftest import NARROW, WIDE, Visit
from tests.browser.day import seed_activity, seed_failures
from tests.browser.forms import open_forms
from tests.support.dead_letters import DeadLetterQueues

LOOKS: Final = [
    pytest.param({"viewport": size, "color_scheme": scheme}, id=f"{name}-{scheme}")
    for name, size in (("wide", WIDE), ("narrow", NARROW))
    for scheme in ("light", "dark")
]


@pytest.mark.parametrize("visit", LOOKS, indirect=True)
def test_every_page_can_be_seen(visit: Visit, dead_queues: DeadLetterQueues, request: pytest.FixtureRequest) -> None:
    """Whole pages, not empty ones, in both widths and both colours."""
    folder: Path | None = request.config.getoption("--screenshots")
    look = request.node.callspec.id
    seed_failures(dead_queues)
    seed_activity()
    log_in = visit.page()
    log_in.goto(f"{visit.gateway.url}/dashboard")
    page = visit.log_in()
    page.wait_for_selector("#chart canvas")
    pictures = {f"dashboard-{look}": page.screenshot(full_page=True), f"log-in-{look}": log_in.screenshot()}
    page.get_by_role("link", name="Explain discrepancy 2").click()
    pictures[f"drift-{look}"] = page.screenshot(full_page=True)
    for name in ("overview", "deliveries", "tokens", "jobs", "service", "dead-letters", "webhooks"):
        page.goto(f"{visit.gateway.url}/dashboard/{name}")
        pictures[f"{name}-{look}"] = page.screenshot(full_page=name != "jobs")
        if name == "jobs":
            page.locator(".jobs a").first.click()
            pictures[f"job-{look}"] = page.screenshot(full_page=True)
    pictures |= {f"{name}-{look}": page.screenshot(full_page=True) for name in open_forms(page, visit.gateway.url)}
    for name, picture in pictures.items():
        assert len(picture) > 10_000
        if folder is not None:
            folder.mkdir(parents=True, exist_ok=True)
            # Few colours: a picture in the README is to be small.
            small = Image.open(BytesIO(picture)).convert("RGB").quantize(256, Image.Quantize.MAXCOVERAGE)
            small.save(folder / f"{name}.png", optimize=True)
