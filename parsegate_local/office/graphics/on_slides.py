"""Replaces each chart and diagram of a slide with a group of text boxes and tables."""

from itertools import groupby
from typing import Final
from xml.etree.ElementTree import Element
from xml.sax.saxutils import escape

from parsegate_local.office.graphics.content import Content, Paragraph, Table
from parsegate_local.office.graphics.reader import REFERENCES, GraphicReader
from parsegate_local.office.package import descendants, local_name, parse_xml, sibling
from parsegate_local.office.slides.layout import FOOTERS, TITLES, Slide, has_text, kind_of

_NAMESPACES: Final = (
    'xmlns:p="http://schemas.openxmlformats.org/presentationml/2006/main" '
    'xmlns:a="http://schemas.openxmlformats.org/drawingml/2006/main"'
)


def rewrite_slide_graphics(slide: Slide, part: str, reader: GraphicReader) -> None:
    """Rewrite a slide in place, and sort the new groups in among its texts."""
    texts = [shape for shape in descendants(slide.root, "sp") if kind_of(shape) not in TITLES | FOOTERS]
    count = 0
    for frame in descendants(slide.root, "graphicFrame"):
        for reference in descendants(frame, *REFERENCES)[:1]:
            frame.tag = sibling(frame, "grpSp").tag
            frame[:] = [element for element in frame if local_name(element) != "graphic"]
            frame.append(_group(reader.read(part, reference)))
            count += 1
    if count:
        may_swap_captions = count > 1 and sum(map(has_text, texts)) > 1
        slide.sort_shapes(warn=may_swap_captions)


def _group(content: Content) -> Element:
    shapes = []
    for kind, blocks in groupby(content, type):
        xml = "".join(_table(block) if isinstance(block, Table) else _paragraph(block) for block in blocks)
        shapes.append(xml if kind is Table else f"<p:sp><p:txBody>{xml}</p:txBody></p:sp>")
    return parse_xml(f"<p:grpSp {_NAMESPACES}>{''.join(shapes)}</p:grpSp>".encode())


def _table(table: Table) -> str:
    rows = []
    for row in table.rows:
        cells = "".join(f"<a:tc><a:txBody><a:p>{_runs(text)}</a:p></a:txBody></a:tc>" for text in row)
        rows.append(f"<a:tr>{cells}</a:tr>")
    return f"<p:graphicFrame><a:tbl>{''.join(rows)}</a:tbl></p:graphicFrame>"


def _paragraph(paragraph: Paragraph) -> str:
    bullet = "<a:buNone/>" if paragraph.level is None else '<a:buChar char="-"/>'
    runs = _runs(paragraph.text, f'<a:rPr b="{paragraph.is_bold:d}" i="0"/>')
    return f'<a:p><a:pPr lvl="{paragraph.level or 0}">{bullet}</a:pPr>{runs}</a:p>'


def _runs(text: str, properties: str = "") -> str:
    return "<a:br/>".join(f"<a:r>{properties}<a:t>{escape(line)}</a:t></a:r>" for line in text.split("\n"))
