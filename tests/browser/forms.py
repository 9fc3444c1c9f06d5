"""Walks through the dashboard's forms, for the tests that look at every page."""

from collections.abc import Iterator
from typing import Final

from playwright.sync_api import Page

DROP: Final = """files => {
    const dataTransfer = new DataTransfer();
    for (const [name, text] of files) dataTransfer.items.add(new File([text], name));
    document.querySelector("h1").dispatchEvent(new DragEvent("drop", {dataTransfer, bubbles: true, cancelable: true}));
}"""
"""A script that drops files on the page. It takes a list of names and texts."""


def open_forms(page: Page, base_url: str) -> Iterator[str]:
    """Show each form and its result in turn, and yield its name. Needs an admin session and `seed_activity`."""
    for name, path in (
        ("new-budget", "budgets/new"),
        ("budget", "budgets/edit?budget=tenant:northlight/day"),
        ("new-token", "tokens/new"),
    ):
        page.goto(f"{base_url}/dashboard/{path}")
        yield name
    page.get_by_label("Daily budget").fill("plenty")
    page.get_by_role("button", name="Create token").click()
    page.wait_for_selector("#name-fault")
    yield "wrong-fields"
    page.get_by_label("Name").fill("uploads")
    page.get_by_label("Shared:").check()
    page.get_by_label("Daily budget").fill("$5")
    page.get_by_role("button", name="Create token").click()
    page.wait_for_selector("#secret")
    yield "token-created"
    page.get_by_role("link", name="Done").click()
    page.get_by_role("link", name="uploads").click()
    page.get_by_text("Revoke this token").click()
    yield "token"
    page.get_by_role("link", name="Upload", exact=True).click()
    page.wait_for_selector("#drop")
    yield "upload"
    page.goto(f"{base_url}/dashboard/jobs?state=unresolved")
    page.get_by_label("Select all").check()
    yield "selection"
    page.get_by_role("button", name="Retry selected").click()
    page.wait_for_selector("#uploads")
    yield "retry"
    page.get_by_role("button", name="Retry 2 jobs").click()
    page.wait_for_selector(".outcomes")
    yield "outcomes"
    page.locator(".outcomes a").first.click()
    page.get_by_role("link", name="Delete document").click()
    page.get_by_role("button", name="Delete document").wait_for()
    yield "delete"
