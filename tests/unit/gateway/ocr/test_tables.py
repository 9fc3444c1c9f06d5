"""Finding and converting the tables in Markdown."""

import pytest

from gateway.ocr.tables import convert_table, replace_tables

PIPES = "| a | b |\n|:--|--:|\n| 1 | 2 |"
HTML = "<table>\n<tr><td>a\n\n<table><tr><td>b</td></tr></table></td></tr>\n</table>"


@pytest.mark.parametrize(
    ("markdown", "expected"),
    [
        (f"Before\n{PIPES}\n\nAfter | this", "Before\nT\n\nAfter | this"),
        (f"{HTML}\n{PIPES}", "T\nT"),
        ("a | b\n--- | ---\n1 | 2", "T"),
        (f"```\n{PIPES}\n{HTML}\n```\n{PIPES}", f"```\n{PIPES}\n{HTML}\n```\nT"),
        (f"<table><tr><td>never closed\n\n{PIPES}", "<table><tr><td>never closed\n\nT"),
        ("A heading | with a bar\n---", "A heading | with a bar\n---"),
    ],
)
def test_tables_are_found_outside_code(markdown, expected):
    assert replace_tables(markdown, lambda _: "T") == expected


def test_a_table_in_the_requested_format_is_unchanged():
    assert (convert_table(PIPES, "markdown"), convert_table(HTML, "html")) == (PIPES, HTML)


def test_pipe_cells_become_html():
    table = "| **a** | b \\| c |\n|---|---|\n| 1 < 2<br>x | |"
    assert convert_table(table, "html") == (
        "<table><tr><th><strong>a</strong></th><th>b | c</th></tr><tr><td>1 &lt; 2<br>x</td><td></td></tr></table>"
    )


def test_merged_cells_are_repeated_so_that_columns_stay_aligned():
    table = (
        '<table><caption>Sales</caption><tr><th rowspan="2">Item</th><th colspan="2">Year</th></tr>'
        "<tr><th>A|B</th><th>m<sup>2</sup></tr><tr><td><b>Tea</b><td>1 &amp; 2</table>"
    )
    assert convert_table(table, "markdown").split("\n") == [
        "Sales",
        "",
        "| Item | Year | Year |",
        "| --- | --- | --- |",
        "| Item | A\\|B | m<sup>2</sup> |",
        "| **Tea** | 1 & 2 |  |",
    ]


@pytest.mark.parametrize("cell", ['<td rowspan="9999" colspan="9999">a', f'<td colspan="500">{"word " * 200}'])
def test_a_table_that_would_become_huge_stays_html(cell):
    table = f"<table><tr>{cell}</table>"
    assert convert_table(table, "markdown") == table


def test_text_in_a_row_without_a_cell_stays_in_that_row():
    table = (
        "<table><tr><th>Area</th><th>Aims</th></tr>"
        "<tr><td>Soil</td> <ul><li><b>Dig</b> it</li><li>Feed it</li></ul> </tr>"
        "<tr><td>Seeds</td>Sow them</tr></table>"
    )
    assert convert_table(table, "markdown").split("\n") == [
        "| Area | Aims |",
        "| --- | --- |",
        "| Soil | **Dig** it Feed it |",
        "| Seeds | Sow them |",
    ]


@pytest.mark.parametrize(
    ("cell", "expected"),
    [
        ('<a href="terms.html>Terms</a>', "Terms"),
        ("The <title> tag", "The &lt;title> tag"),
        ("<textarea>", "&lt;textarea>"),
        ("<script>", "&lt;script>"),
        ("<!-- note", "&lt;!-- note"),
        ("x<y", "x&lt;y"),
    ],
)
def test_unclosed_markup_in_a_cell_leaves_the_later_cells_as_they_are(cell, expected):
    table = f"<table><tr><td>{cell}</td><td>900</td></tr><tr><td>Deposit</td><td>2700</td></tr></table>"
    assert convert_table(table, "markdown") == f"| {expected} | 900 |\n| --- | --- |\n| Deposit | 2700 |"
