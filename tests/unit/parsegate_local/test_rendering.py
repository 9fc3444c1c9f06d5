"""Page previews and the HTML of results."""

import io
from html.parser import HTMLParser

import pytest
from bs4 import BeautifulSoup
from fpdf import FPDF
from PIL import Image

from domain.errors import DocumentRefused
from parsegate_local.previews.page_image import MAX_HEIGHT_PX, MAX_WIDTH_PX, draw_page
from parsegate_local.previews.safe_html import MAX_CHARACTERS, render_markdown
from tests.support.samples.hostile_markdown import hostile_markdown
from tests.support.samples.provider_markdown import FORMULAS, TABLE


def elements(markdown, images=None):
    found, parser = [], HTMLParser()
    parser.handle_starttag = lambda tag, attributes: found.append((tag, dict(attributes)))
    parser.feed(render_markdown(markdown, images or {})[0])
    return found


def test_hostile_markdown_keeps_only_inert_elements_and_outside_links():
    found = elements(hostile_markdown("http://decoy.invalid", "http://gateway.invalid"))
    assert {tag for tag, _ in found} <= {"h1", "p", "br", "div", "a", "img", "table", "tbody", "tr", "td"}
    assert {name for _, names in found for name in names} == {"alt", "loading", "href", "rel", "target", "aria-level"}
    assert [names["href"] for _, names in found if "href" in names] == ["http://decoy.invalid/link"]


def test_tables_keep_their_alignment_and_spans():
    found = elements('| a |\n| --: |\n| 1 |\n\n<table><tr><td colspan="2">x</td></tr></table>')
    assert [names for tag, names in found if tag == "td"] == [{"align": "right"}, {"colspan": "2"}]


def test_only_listed_and_inline_images_get_a_source():
    inline = "data:image/png;base64," + "A" * (MAX_CHARACTERS + 4)
    markdown = f'![](<é 1.png>) <img src="images/b.png"> ![]({inline}) ![](unknown.png)'
    found = elements(markdown, {"é 1.png": "/one", "b.png": "/two"})
    assert [names.get("src") for tag, names in found if tag == "img"] == ["/one", "/two", inline, None]


def test_short_lines_keep_their_breaks_and_wrapped_prose_reflows():
    prose = "word " * 12 + "end"
    assert render_markdown(f"Street\n{prose}\nmore", {})[0] == f"<p>Street<br>\n{prose}\nmore</p>\n"


def rendered(markdown):
    return BeautifulSoup(render_markdown(markdown, {})[0], "html.parser")


@pytest.mark.parametrize("text", [*FORMULAS, r"\(a_1 * b * c\)", "List<String> of a<b and c>d", "[^1]: Ibid."])
def test_formulas_and_text_that_looks_like_a_tag_are_shown_as_written(text):
    assert rendered(text.replace("\n", " ")).get_text().strip() == text.replace("\n", " ")
    assert rendered(text).get_text("\n").strip() == text


def test_list_items_keep_their_numbers():
    assert [item["value"] for item in rendered("3. a\n7. b").select("li")] == ["3", "7"]


def test_prices_are_not_formulas():
    page = rendered("From $5 to **$6**, or *7* US$.\n\n|a|b|\n|-|-|\n|$5|6$|\n|$*7* | 8$|")
    assert [tag.get_text() for tag in page.select("strong, em")] == ["$6", "7", "7"]
    assert [cell.get_text() for cell in page.select("td")] == ["$5", "6$", "$7", "8$"]


@pytest.mark.parametrize("place", ["{}", "text {} text"])
@pytest.mark.parametrize(
    "tag",
    [
        *("<u>", "<sup>", "<s>", '<a href="https://example.org">', "<table><tr><td>", "<ul><li>", "<h1>", "<pre>"),
        *("<script>", "<style>", "<textarea>", "<title>", "<svg>", "<select>", "<iframe>", "<!--", "<?", '<div a="'),
    ],
)
def test_an_unclosed_tag_does_not_take_later_content(place, tag):
    page = rendered(f"{place.format(tag)}\n\n**Later** text\n\n<table><tr><td>cell</td></tr></table>")
    assert [parent.name for parent in page.strong.parents] == ["p", "[document]"]
    assert [parent.name for parent in page.find(string="cell").parents] == ["td", "tr", "tbody", "table", "[document]"]


def test_a_careless_html_table_keeps_every_cell_in_its_row():
    rows = [[cell.get_text().strip() for cell in row.select("td, th")] for row in rendered(TABLE).select("tr")]
    assert rows == [["Beds"], ["North", "$n<m$"], ["Iris"]]


def test_long_page_is_shortened():
    html, is_shortened = render_markdown("\ud800" + "a" * MAX_CHARACTERS + "END", {})
    assert (is_shortened, "END" in html) == (True, False)


def drawn(content, page=1):
    return Image.open(io.BytesIO(draw_page(io.BytesIO(content), page)))


def encoded(picture, kind, **options):
    file = io.BytesIO()
    picture.save(file, kind, **options)
    return file.getvalue()


@pytest.mark.parametrize("kind", ["PNG", "JPEG", "GIF", "WEBP", "BMP", "TIFF"])
def test_image_is_drawn_within_the_size_limit(kind):
    assert drawn(encoded(Image.new("RGB", (2400, 20)), kind)).size == (MAX_WIDTH_PX, 10)


@pytest.mark.parametrize(("mode", "colour", "grey"), [("RGBA", (0, 0, 0, 0), 255), ("I;16", 32768, 128), ("1", 0, 0)])
def test_transparent_and_scanned_images_keep_their_brightness(mode, colour, grey):
    assert drawn(encoded(Image.new(mode, (8, 8), colour), "PNG")).convert("L").getpixel((4, 4)) == grey


def test_photo_is_turned_upright():
    exif = Image.Exif()
    exif[0x0112] = 6
    assert drawn(encoded(Image.new("RGB", (20, 10)), "JPEG", exif=exif)).size == (10, 20)


def test_each_page_of_a_tiff_or_pdf_is_drawn_and_a_missing_one_is_refused():
    tiff = encoded(Image.new("L", (8, 8)), "TIFF", save_all=True, append_images=[Image.new("L", (8, 16))])
    pdf = FPDF(unit="pt")
    pdf.add_page()
    pdf.add_page(format=(100, 14_400))
    for content, height in ((tiff, 16), (bytes(pdf.output()), MAX_HEIGHT_PX)):
        assert drawn(content, 2).height == height
        with pytest.raises(DocumentRefused):
            drawn(content, 3)


@pytest.mark.parametrize("content", [b"%PDF-1.7 broken", b"\x89PNG\r\n\x1a\n", b"<svg/>", b"%!PS-Adobe-3.0 EPSF-3.0"])
def test_damaged_and_other_files_are_refused(content):
    with pytest.raises(DocumentRefused):
        drawn(content)


@pytest.mark.parametrize("indent", ["", "> ", "  "])
def test_row_that_is_longer_than_its_header_keeps_its_cells(indent):
    lines = ["| Sales |", "| --- |", "| North | **1,204** | a \\| b |", "South | 987", "| End | | | |"]
    table = rendered("\n".join(indent + line for line in lines))
    rows = [[(cell.get_text(), cell.get("colspan")) for cell in row(["th", "td"])] for row in table("tr")]
    assert rows == [
        [("Sales", None), ("", "2")],
        [("North", None), ("1,204", None), ("a | b", None)],
        [("South", None), ("987", None), ("", None)],
        [("End", None), ("", "2")],
    ]


def test_stars_between_digits_are_not_emphasis():
    page = rendered("A box of 120*80*60 cm, *5* kg and **7** parts")
    assert page.get_text().strip() == "A box of 120*80*60 cm, 5 kg and 7 parts"


def literal(markdown, images=None):
    return BeautifulSoup(render_markdown(markdown, images or {}, is_literal=True)[0], "html.parser")


SIGNS = ["__init__.py", r"\\nas\share\_old", "~~a~~ *b* `c`", "[d](e) <f@g.h> <i>j</i> &lt;", r"$k\l", "m$"]


@pytest.mark.parametrize("text", [*SIGNS, "# a\n===", "- a\n    > b", "```\na", "---", "[a]: b", "<!-- a -->", "1) a"])
def test_literal_text_keeps_every_sign(text):
    assert literal(text).get_text().strip("\n") == text


def test_literal_cells_keep_every_sign():
    pipes = "| a |\n|---|\n| " + " | ".join(SIGNS) + r" | n\|o<br/>p |"
    assert [cell.get_text("\n") for cell in literal(pipes).select("tbody td")] == [*SIGNS, "n|o\np"]
    rows = "<table>\n<tr><td>__a__</td></tr>\n\n<tr><td>\\_b &amp; <!-- c</td></tr>\n</table>"
    assert [cell.get_text() for cell in literal(rows).select("td")] == ["__a__", "\\_b & <!-- c"]


def test_a_literal_sheet_keeps_its_name_and_its_pictures():
    page = literal("## __a__\n\n| b |\n|---|\n\n![chart](c.png)\n\n![](d.png)", {"c.png": "/c"})
    assert (page.h2.get_text(), page.img["src"], page.pre.get_text()) == ("__a__", "/c", "![](d.png)")


def test_literal_text_is_sanitized_too():
    page = literal(
        '<table><tr><td onclick="a()"><script>b()</script><img src="http://decoy.invalid"></td></tr></table>'
    )
    assert (page.td.attrs, page.script, page.img.get("src")) == ({}, None, None)
