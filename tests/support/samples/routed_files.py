"""Word, Excel and PowerPoint files with one feature each, for the tests of routing."""

import io

import docx
import openpyxl
import pptx
from docx.oxml import parse_xml
from PIL import Image

from tests.support.samples.local_parsing import saved

NAMESPACES = " ".join(
    f'xmlns:{prefix}="{address}"'
    for prefix, address in {
        "w": "http://schemas.openxmlformats.org/wordprocessingml/2006/main",
        "m": "http://schemas.openxmlformats.org/officeDocument/2006/math",
        "v": "urn:schemas-microsoft-com:vml",
    }.items()
)
RECORDED = "<w:r><w:lastRenderedPageBreak/></w:r>"
INSERTED = '<w:r><w:br w:type="page"/></w:r>'


def run(text, properties=""):
    return f'<w:r><w:rPr>{properties}</w:rPr><w:t xml:space="preserve">{text}</w:t></w:r>'


def paragraph(*runs, properties=""):
    return f"<w:p><w:pPr>{properties}</w:pPr>{''.join(runs)}</w:p>"


def table(*rows, first_row=""):
    """Each row is a list of cells, and each cell the content of a `w:tc`."""
    written = (
        f"<w:tr><w:trPr>{'' if index else first_row}</w:trPr>{''.join(f'<w:tc>{cell}</w:tc>' for cell in row)}</w:tr>"
        for index, row in enumerate(rows)
    )
    return f"<w:tbl>{''.join(written)}</w:tbl>"


def append(container, *blocks):
    for block in parse_xml(f"<w:body {NAMESPACES}>{''.join(blocks)}</w:body>"):
        container.append(block)


def word_document(*blocks):
    document = docx.Document()
    body = document.element.body
    section = body.sectPr
    append(body, *blocks)
    body.append(section)
    return document


def word_file(*blocks):
    return saved(word_document(*blocks))


def word_pages(*texts):
    """A document in which Word recorded a page for each text."""
    return word_file(*(paragraph(RECORDED if index else "", run(text)) for index, text in enumerate(texts)))


def workbook(*rows):
    book = openpyxl.Workbook()
    for row in rows or (("Item", "Price"), ("Tea", 3)):
        book.active.append(row)
    return book


def presentation(*titles):
    deck = pptx.Presentation()
    for title in titles or ("Plan",):
        slide = deck.slides.add_slide(deck.slide_layouts[1])
        slide.shapes.title.text = title
        slide.placeholders[1].text = f"More about {title}"
    return deck


def picture():
    output = io.BytesIO()
    Image.new("L", (60, 20), 90).save(output, "PNG")
    output.seek(0)
    return output
