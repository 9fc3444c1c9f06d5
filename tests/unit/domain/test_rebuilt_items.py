"""Items that are rebuilt from Markdown keep code, tables and formulas whole."""

import pytest

from domain.result.rebuilt_parts import PART_BUILDERS
from parsegate_local.writing.plain_text import text_page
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


def test_a_heading_needs_no_blank_line_around_it():
    found = items("# Leave\nStaff get 25 days.\n## Sick days\nCall.\n\n## Pay\n| Grade | Rate |\n|---|---|\n| A | 20 |")
    assert [(item["type"], item.get("level"), item.get("value") or item["rows"]) for item in found] == [
        ("heading", 1, "Leave"),
        ("text", None, "Staff get 25 days."),
        ("heading", 2, "Sick days"),
        ("text", None, "Call."),
        ("heading", 2, "Pay"),
        ("table", None, [["Grade", "Rate"], ["A", "20"]]),
    ]


@pytest.mark.parametrize(
    "block",
    [
        "```sh\n# comment\n\n# comment\n```",
        " ~~~\n# comment\n ~~~",
        "    # comment\n    ls",
        "<pre>\n# comment\n</pre>",
        "<!--\n# Draft\n-->",
        "<!-- a note -->",
        "$$\n# x\n$$",
        "#hashtag\n####### Seven\n\\# escaped",
        "[manual]: https://example.org",
    ],
)
def test_only_a_heading_line_outside_code_is_a_heading(block):
    assert [item["md"] for item in items(f"# Before\n{block}\n# After")] == ["# Before", block, "# After"]


@pytest.mark.parametrize("blank", ["  ", "\t"])
def test_a_line_of_spaces_is_blank_except_in_code(blank):
    blocks = ["Rates:", "| Grade | Rate |\n|---|---|\n| A | 20 |", f"```\na\n{blank}\nb\n```"]
    found = items(f"\n{blank}\n".join(blocks))
    assert [(item["type"], item["md"]) for item in found] == list(zip(["text", "table", "code"], blocks, strict=True))


def test_front_matter_has_no_headings():
    front_matter = "---\ntitle: Demo\n# draft: true\n---"
    found = items(f"{front_matter}\n# Heading\n \nText.")
    assert [(item["type"], item["md"]) for item in found] == [
        ("text", front_matter),
        ("heading", "# Heading"),
        ("text", "Text."),
    ]


def test_a_heading_between_two_rules_is_no_front_matter():
    assert [item["type"] for item in items("---\n# Heading\nText.\n---")] == ["text", "heading", "text"]


def values(provenance, markdown, text):
    result = {"provenance": provenance, "pages": [{"page_number": 1, "markdown": markdown, "text": text}]}
    return [item["value"] for item in PART_BUILDERS["items"](result)["pages"][0]["items"]]


def test_only_the_escapes_of_the_local_parser_are_removed():
    assert values("local", r"6\*4\*3", "6*4*3") == ["6*4*3"]
    assert values("real", r"\(x\)", "x") == [r"\(x\)"]


def test_a_result_of_an_earlier_release_keeps_its_backslashes():
    assert values("local", r"**Open** \\host\*", r"Open \\host\*") == [r"**Open** \\host\*"]


def test_an_indented_listing_does_not_keep_the_escapes_of_the_text_around_it():
    blocks = ["Box 120*80*60", r"    copy \\host\share <br>"]
    page = text_page(1, "\n\n".join(blocks))
    assert values("local", page.markdown, page.text) == blocks
