"""A budget of ten pages, and jobs that use it up."""

from decimal import Decimal
from typing import Any

from tests.support.samples.documents import new_pdf
from tests.support.world import World

TEN = str(Decimal(10 * 3) * Decimal("0.00125"))
"""Dollars for ten pages of `cost_effective`."""


def submit(world: World, pages: int, **fields: Any) -> Any:
    pdf = new_pdf()
    for number in range(pages):
        pdf.add_page()
        pdf.set_font("Helvetica", size=12)
        pdf.cell(0, 10, f"Page {number} of {world.folder}, {len(list(world.folder.iterdir()))}")
    path = world.folder / f"{len(list(world.folder.iterdir()))}.pdf"
    path.write_bytes(bytes(pdf.output()))
    return world.submit_file(path, **fields)
