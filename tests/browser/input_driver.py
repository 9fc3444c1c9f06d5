"""Page interaction by mouse, or by keyboard alone with Tab to reach each element."""

from dataclasses import dataclass
from typing import Final

from playwright.sync_api import Locator, Page

MAX_TABS: Final = 150


@dataclass(frozen=True)
class InputDriver:
    """Drives a page by mouse, or by keyboard if `keys` is set."""

    page: Page
    keys: bool

    def press(self, what: Locator) -> None:
        """Activate a link, a button or a disclosure."""
        if self.keys:
            self._reach(what)
            self.page.keyboard.press("Enter")
        else:
            what.click()

    def navigate(self, section: str, tab: str | None = None) -> None:
        """Open a section of the dashboard, and then one of its tabs."""
        self._follow(self.page.get_by_role("navigation", name="Dashboard").get_by_role("link", name=section))
        if tab is not None:
            self._follow(self.page.get_by_role("navigation", name=section).get_by_role("link", name=tab))

    def _follow(self, link: Locator) -> None:
        with self.page.expect_navigation():
            self.press(link)

    def tick(self, box: Locator) -> None:
        """Toggle a checkbox."""
        if self.keys:
            self._reach(box)
            self.page.keyboard.press("Space")
        else:
            box.click()

    def write(self, field: Locator, text: str) -> None:
        """Replace a field's text."""
        if self.keys:
            self._reach(field)
            self.page.keyboard.press("ControlOrMeta+a")
            self.page.keyboard.type(text)
        else:
            field.fill(text)

    def choose(self, field: Locator, option: str) -> None:
        """Select an option by its label."""
        if self.keys:
            self._reach(field)
            self.page.keyboard.type(option)
        else:
            field.select_option(label=option)

    def pick(self, choice: Locator) -> None:
        """Select a radio button. Tab reaches the selected one, and the arrow keys reach the others."""
        if not self.keys:
            choice.check()
            return
        for _ in range(MAX_TABS):
            self.page.keyboard.press("Tab")
            if choice.evaluate("one => one.name === document.activeElement.name"):
                break
        while not choice.is_checked():
            self.page.keyboard.press("ArrowDown")

    def _reach(self, what: Locator) -> None:
        self.page.wait_for_load_state()
        element = what.element_handle()
        for _ in range(MAX_TABS):
            self.page.keyboard.press("Tab")
            if element.evaluate("one => one === document.activeElement"):
                return
        raise AssertionError(f"{what} is not reached with Tab")
