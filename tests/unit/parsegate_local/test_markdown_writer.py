"""Text that is written as Markdown is rendered as the same text."""

import csv
import html
import io
import random

import docx
import pytest

from domain.result.rebuilt_parts import PART_BUILDERS
from domain.result.stored import page_fields
from parsegate_local.writing import markdown_writer as writer
from parsegate_local.writing.inline_marks import Marks
from tests.support.samples.local_parsing import one_page, saved
from tests.support.samples.markdown_syntax import PIECES, RENDERER, shown
from tests.support.samples.routed_files import workbook


def random_text(generator, pieces=6):
    return "".join(generator.choices(PIECES, k=generator.randint(1, pieces)))


def random_runs(generator):
    """Return a text with marks, links and code, and the same text without them."""
    marked = plain = ""
    for _ in range(generator.randint(1, 4)):
        text = piece = random_text(generator)
        kind = generator.random()
        if kind < 0.1:
            text = "x" + " ".join(text.split())
            piece = writer.link(text, "https://a.bc/(d)") if kind < 0.05 else " " + writer.code(text)
            text = text if kind < 0.05 else " " + text
        script = generator.choice(["", "", "", "", "sup", "sub"])
        marks = Marks(script, is_bold=generator.random() < 0.3, is_italic=generator.random() < 0.3)
        marked += marks.wrap(piece)
        plain += text
    return marked, plain


def lines(text):
    return [line.strip() for line in text.split("\n") if line.strip()]


@pytest.mark.parametrize("seed", range(3))
def test_generated_text_is_rendered_as_it_was_written(seed):
    generator = random.Random(seed)
    for _ in range(500):
        marked, plain = random_runs(generator)
        assert lines("\n".join(shown(writer.paragraph(marked)))) == lines(plain), ascii(marked)
        assert "".join(shown(writer.heading(marked, 2))).split() == plain.split(), ascii(marked)
        assert shown(writer.table([[marked, "b"], ["c", marked]])) == [plain.strip(), "b", "c", plain.strip()]
        assert RENDERER.parse(writer.code_block(plain))[0].content == plain + "\n"


@pytest.mark.parametrize(
    "text",
    [
        "snake_case and first_name@example.com",
        "5 * 3 < 20 > 4",
        "x<y",
        "3~5 days",
        "Price*, tax* and a 5* hotel",
        r"C:\Users\ann",
        "R&D; AT&T",
        "[1] (see above), ~5 or ~6",
        "Name: ______ Date: ______",
        "#1 in 2026. -5 or +3 | it`s $4",
    ],
)
def test_signs_that_are_not_markup_are_not_escaped(text):
    assert writer.paragraph(text) == text


@pytest.mark.parametrize("text", ["3~5 days, or 10~14 days", "3~5日、10~14日", "~about~ ten"])
def test_single_tildes_that_github_would_pair_are_escaped(text):
    assert writer.paragraph(text) == text.replace("~", "\\~")


@pytest.mark.parametrize(
    ("before", "bold", "after", "expected"),
    [
        ("", "1.\tTerm\t", "runs", "**1.\tTerm**\truns"),
        ("", "Note:", "text", "**Note**:text"),
        ("un", "believ", "able", "un**believ**able"),
        ("", "two\nlines", "", "**two**\n**lines**"),
        ("a", "-", "b", "a-b"),
    ],
)
def test_stars_go_where_a_renderer_recognizes_them(before, bold, after, expected):
    assert writer.paragraph(before + Marks(is_bold=True).wrap(bold) + after) == expected


def as_docx(rows):
    document = docx.Document()
    for row, texts in zip(document.add_table(len(rows), 2).rows, rows, strict=True):
        for cell, text in zip(row.cells, texts, strict=True):
            cell.text = text
    return saved(document)


def as_xlsx(rows):
    book = workbook(*rows)
    for row in book.active.iter_rows():
        for cell in row:
            cell.data_type = "s"  # not a formula
    return saved(book)


def as_csv(rows):
    output = io.StringIO()
    csv.writer(output, quoting=csv.QUOTE_ALL).writerows(rows)
    return "sep=,\n" + output.getvalue()


def as_html(rows):
    written = ("".join(f"<th>{html_text(cell)}</th>" for cell in row) for row in rows)
    return "<table><tr>" + "<tr>".join(written) + "</table>"


def html_text(text):
    return html.escape(text).replace("\n", "<br>")


def words(text):
    return [line.split() for line in lines(text)]


def items(page):
    return PART_BUILDERS["items"]({"provenance": "local", "pages": [page_fields(page)]})["pages"][0]["items"]


@pytest.mark.parametrize("write", [as_docx, as_xlsx, as_csv, as_html])
def test_generated_cells_are_the_same_when_rendered_in_the_text_and_in_the_items(write):
    generator = random.Random(62)
    cells = [text for _ in range(400) if (text := random_text(generator).strip())][:300]
    page = one_page(write(list(zip(cells[::2], cells[1::2], strict=True))), write.__name__.replace("_", "."))
    expected = list(map(words, cells))
    assert list(map(words, shown(page.markdown)[-300:])) == expected
    assert [words(cell) for row in items(page)[-1]["rows"] for cell in row] == expected
    assert page.text.removeprefix("Sheet").split() == " ".join(cells).split()


@pytest.mark.parametrize("name", ["a.docx", "a.html"])
def test_generated_paragraphs_are_the_same_when_rendered(name):
    generator = random.Random(62)
    document = docx.Document()
    markup = text = ""
    for _ in range(200):
        paragraph = document.add_paragraph()
        markup += "<p>"
        for _ in range(3):
            run = paragraph.add_run(random_text(generator))
            run.bold = generator.random() < 0.3
            run.italic = generator.random() < 0.3
            markup += "<b>" * run.bold + "<i>" * run.italic + html_text(run.text) + "</i></b>"
        text += paragraph.text + "\n"
    page = one_page(saved(document) if name == "a.docx" else markup, name)
    assert words("\n".join(shown(page.markdown))) == words(page.text) == words(text)


def test_items_have_unescaped_values_and_keep_the_backslashes_of_code():
    page = one_page(r"<h1>&lt;b> 6*4*3</h1><p>- \\host <code>a\*</code></p><pre>b\_</pre>", "a.html")
    assert [item["value"] for item in items(page)] == ["<b> 6*4*3", r"- \\host `a\*`", r"b\_"]


@pytest.mark.parametrize("name", ["a.txt", "a.py", "a.md"])
def test_items_keep_the_backslashes_of_text_source_and_markdown_files(name):
    text = r"glob('\\host\*') <b> 6*4*3"
    page = one_page(f"# Title\n\n{text}", name)
    assert items(page)[-1]["value"].removeprefix("# Title\n\n") == text
