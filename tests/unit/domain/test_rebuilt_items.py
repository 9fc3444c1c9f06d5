"""Items that are rebuilt from Markdown keep code, tables and formulas whole."""

from domain.result.rebuilt_parts import PART_BUILDERS
from tests.support.samples.provider_markdown import CODE, TABLE


def items(markdown):
    return PART_BUILDERS["items"]({"pages": [{"page_number": 1, "markdown": markdown}]})["pages"][0]["items"]


def test_blank_lines_inside_a_block_do_not_split_it():
    blocks = [CODE, TABLE, "$$\na\n\nb\n$$", "<table><tr><td>never closed", "Last."]
    assert [item["md"] for item in items("\n\n".join(blocks))] == blocks
    assert (items(CODE)[0]["type"], items(CODE)[0]["language"]) == ("code", "python")


def test_a_padded_table_keeps_a_row_of_dashes():
    (table,) = items("| a   | b |\n| :-- | - |\n| --- | 2 |")
    assert table["rows"] == [["a", "b"], ["---", "2"]]
