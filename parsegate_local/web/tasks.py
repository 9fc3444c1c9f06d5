"""Marks the tasks of a Confluence page as done or open. The wiki draws their boxes with a style sheet."""

from bs4 import BeautifulSoup

from parsegate_local.web.fields import TICKED, UNTICKED
from parsegate_local.web.lists import first_block


def mark_tasks(soup: BeautifulSoup) -> None:
    """Begin each task with a box. Call it after `apply_styles`, which removes hidden text and writes checkboxes."""
    for task in soup.find_all("li", attrs={"data-inline-task-id": True}):
        text = next(task.stripped_strings, "")
        if not text or text.startswith((TICKED, UNTICKED)):
            continue
        box = TICKED if "checked" in task.get_attribute_list("class") else UNTICKED
        first_block(task).insert(0, f"{box} ")
