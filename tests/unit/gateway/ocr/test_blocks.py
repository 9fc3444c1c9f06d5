"""Blocks from items that the simulator does not make."""

from domain.job.states import Provenance
from gateway.ocr.blocks import MAX_PARAGRAPHS, BlockWriter
from gateway.ocr.result import Page


def blocks_of(markdown, items, image_ids=None):
    page = Page(
        number=1,
        markdown=markdown,
        text=markdown,
        provenance=Provenance.REAL,
        is_simulated=False,
        is_literal=False,
        header=None,
        footer=None,
        added_header="",
        added_footer="",
        layout={"page_width": 600, "page_height": 800, "items": items},
        images=[],
        notices=[],
    )
    writer = BlockWriter(page, image_ids=image_ids or {}, image_boxes={}, tables=[], table_format="html")
    return [tuple(block.to_json().values()) for block in writer.blocks([])]


def box(x, y, w, h):
    return {"x": x, "y": y, "w": w, "h": h}


def test_a_block_encloses_its_boxes_or_else_has_the_whole_page():
    entries = [{"md": "a", "bbox": [box(10.6, 20, 5, 5)]}, {"md": "b", "bbox": [box(300, 2, 5.2, 5)]}]
    items = [{"type": "list", "md": "- a\n- b", "items": entries}, {"type": "new", "md": "c", "bbox": None}]
    assert blocks_of("- a\n- b\n\nc", items) == [("list", "- a\n- b", 10, 2, 306, 25), ("text", "c", 0, 0, 600, 800)]


def test_a_page_without_items_gets_blocks_from_its_markdown():
    markdown = "## Title\n\n$$x$$\n\n<table>\n<tr><td>a</td></tr>\n\n</table>\n\n1. One"
    assert [block[0] for block in blocks_of(markdown, [])] == ["title", "equation", "table", "list"]


def test_the_description_of_a_figure_is_kept_as_text():
    item = {"type": "image", "md": "![Sales by year](a.png)", "url": "a.png", "bbox": [box(1, 2, 3, 4)]}
    description = ("text", "Sales by year", 1, 2, 4, 6)
    image = ("image", "![img-0.png](img-0.png)", 1, 2, 4, 6, "img-0.png")
    assert blocks_of(item["md"], [item], {"a.png": "img-0.png"}) == [image, description]
    assert blocks_of(item["md"], [item]) == [description]


def test_a_page_with_a_huge_number_of_paragraphs_is_one_block():
    assert len(blocks_of("a\n\n" * (MAX_PARAGRAPHS + 1), [])) == 1
