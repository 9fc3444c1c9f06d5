"""A result's items in the provider's form, for results that did not come from the provider."""

import csv
import html
import io
import json
from collections.abc import Sequence
from typing import Any, Final

from domain.job.documents import ParsedPage

UNKNOWN_SIZE: Final = 0.0
"""The SDK requires a number even if a page's size is unknown."""


def table_item(markdown: str, rows: Sequence[Sequence[str]]) -> dict[str, Any]:
    """Describe a table in each of the forms that the provider offers."""
    as_csv = io.StringIO()
    csv.writer(as_csv, lineterminator="\n").writerows(rows)
    lines = ("".join(f"<td>{html.escape(cell)}</td>" for cell in row) for row in rows)
    as_html = f"<table>{''.join(f'<tr>{line}</tr>' for line in lines)}</table>"
    return {"type": "table", "md": markdown, "rows": rows, "csv": as_csv.getvalue(), "html": as_html}


def encode_page_items(number: int, items: Sequence[dict[str, Any]], width: float, height: float) -> str:
    """Encode one page of the part ``items``."""
    page = {"page_number": number, "success": True, "items": items, "page_width": width, "page_height": height}
    return json.dumps(page, ensure_ascii=False, separators=(",", ":"))


def encode_items(pages: Sequence[ParsedPage]) -> bytes:
    """Encode the part ``items`` from each page's `items_json`."""
    return b'{"pages":[%b]}' % b",".join(_encoded(page).encode() for page in pages)


def _encoded(page: ParsedPage) -> str:
    if not page.success:
        return json.dumps({"page_number": page.page_number, "success": False, "error": page.error})
    return page.items_json or encode_page_items(page.page_number, [], UNKNOWN_SIZE, UNKNOWN_SIZE)
