"""Forms, in the shapes of the SDK's `form*.py`. A line ``Label: value`` is a text field, ``[x] Label`` a checkbox."""

import re
from typing import Final

from llamaparse.simulator.formats.pages import Page
from llamaparse.simulator.results.items import Json, stack_boxes

FIELD: Final = re.compile(
    r"^(?:\[(?P<mark>[ xX])\] (?P<option>.+)|(?P<label>\w[\w ]{0,39}):(?: (?P<value>.*))?)$", re.M
)


def is_form(page: Page) -> bool:
    return FIELD.search(page.text) is not None


def page_forms(page: Page) -> Json:
    """Build one page of the `forms` expansion."""
    matches = list(FIELD.finditer(page.text))
    boxes = stack_boxes(page, [1] * len(matches))
    fields = [_field(match) | {"bbox": [box.view()]} for match, box in zip(matches, boxes, strict=True)]
    form = {
        "json": [{"type": "section", "items": fields}],
        "list": {
            "type": "list",
            "ordered": False,
            "md": "\n".join(f"- {match[0]}" for match in matches),
            "items": [{"type": "text", "md": f"- {match[0]}", "value": match[0]} for match in matches],
        },
    }
    return {
        "forms": [form] if matches else [],
        "detected_form_types": ["other"] if matches else None,
        "page_width": page.width,
        "page_height": page.height,
    }


def _field(match: re.Match[str]) -> Json:
    if match["mark"] is not None:
        return {"type": "field", "field": "checkbox", "label": match["option"], "value": match["mark"] != " "}
    value = (match["value"] or "").strip("_ ")
    content: Json = {"value": value} if value else {"isEmpty": True}
    return {"type": "field", "field": "text", "label": match["label"], **content}
