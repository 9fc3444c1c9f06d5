"""A text document or a slide says that its large picture was not read. Logos and letterheads get no warning."""

import struct

import pytest
from docx.shared import Inches

from domain.result.page_warnings import PICTURE_WARNING
from tests.support.samples.local_parsing import parse, saved
from tests.support.samples.office import ole
from tests.support.samples.office_xml import ODF, opendocument
from tests.support.samples.routed_files import paragraph, picture, presentation, run, word_document, word_file

TEXT = paragraph(run("Floor plan"))


def docx(inches):
    document = word_document(TEXT)
    document.add_picture(picture(), Inches(inches), Inches(inches))
    return saved(document)


def old_drawing_docx(inches):
    shape = f'<v:shape style="width:{inches}in;height:{72 * inches}pt"><v:imagedata/></v:shape>'
    return word_file(TEXT, paragraph(f"<w:r><w:pict>{shape}</w:pict></w:r>"))


def rtf_picture(inches):
    return rf"{{\pict\picscalex50\picwgoal{2880 * inches}\pichgoal{1440 * inches}\pngblip 00}}"


def rtf(inches):
    return rf"{{\rtf1 Floor plan{rtf_picture(inches)}\par}}"


def frame(inches):
    return f'<draw:frame xmlns:svg="urn:svg" svg:width="{inches}in" svg:height="{inches}in"><draw:image/></draw:frame>'


def odt(inches):
    return opendocument("text", f"<text:p>Floor plan{frame(inches)}</text:p>")


def odp(inches):
    styles = (
        f'<office:document-styles {ODF} xmlns:fo="urn:fo"><style:page-layout style:name="a">'
        '<style:page-layout-properties fo:page-width="28cm" fo:page-height="21cm"/></style:page-layout>'
        '<style:master-page style:page-layout-name="a"/></office:document-styles>'
    )
    text = "<draw:frame><draw:text-box><text:p>Floor plan</text:p></draw:text-box></draw:frame>"
    return opendocument("presentation", f"<draw:page>{text}{frame(inches)}</draw:page>", **{"styles.xml": styles})


def pptx(inches):
    deck = presentation()
    deck.slides[0].shapes.add_picture(picture(), 0, 0, Inches(inches), Inches(inches))
    return saved(deck)


def picture_shape():
    return struct.pack("<HHI2I", 0x04B2, 0xF00A, 8, 1025, 0)


def doc(inches, *, is_floating=False):
    stream = bytearray(1024) + "Plan\1\r".encode("utf-16-le")
    struct.pack_into("<HH", stream, 0, 0xA5EC, 0xC1)
    struct.pack_into("<I", stream, 0x4C, 6)
    struct.pack_into("<II", stream, 0x1A2, 0, 21)  # the piece table
    struct.pack_into("<II", stream, *((0x1DA, 33, 34) if is_floating else (0xFA, 21, 12)))
    struct.pack_into("<IIB", stream, 512, 1032, 1034, 250)
    struct.pack_into("11pB", stream, 1012, b"\x03\x6a\0\0\0\0", 1)
    table = struct.pack("<BI2IHIH3I", 2, 16, 0, 6, 0, 1024, 0, 1032, 1034, 1)
    table += struct.pack("<3I4i6x", 4, 5, 1025, 0, 0, 1440 * inches, 1440 * inches) + picture_shape()
    data = struct.pack("<28x4H", 1440, 1440, 1000 * inches, 1000 * inches)
    return ole({"Data": data, "0Table": table, "WordDocument": bytes(stream)})


def floating_doc(inches):
    return doc(inches, is_floating=True)


def ppt(inches):
    def record(kind, data, options=0):
        return struct.pack("<HHI", options, kind, len(data)) + data

    document = record(0x03E8, record(0x03E9, struct.pack("<2i", 5760, 4320)), 15)
    text = record(0x0F9F, b"\1\0\0\0") + record(0x0FA8, b"Floor plan")
    anchor = record(0xF010, struct.pack("<4h", 0, 0, 576 * inches, 576 * inches))
    return ole({"PowerPoint Document": document + record(0x03EE, text + picture_shape() + anchor, 15)})


@pytest.mark.parametrize(("inches", "warnings"), [(4, (PICTURE_WARNING,)), (2, None)])
@pytest.mark.parametrize("make", [docx, old_drawing_docx, rtf, odt, doc, floating_doc, pptx, odp, ppt])
def test_only_a_large_picture_gives_its_page_a_warning(make, inches, warnings):
    parsed = parse(make(inches), "a." + make.__name__.rpartition("_")[2])
    assert ([page.warnings for page in parsed.pages], parsed.warnings) == ([warnings], ())


def test_a_letterhead_gets_no_warning():
    document = word_document(TEXT)
    document.sections[0].header.paragraphs[0].add_run().add_picture(picture(), Inches(7), Inches(2))
    assert parse(saved(document), "a.docx").pages[0].warnings is None
    assert parse(rf"{{\rtf1{{\header{rtf_picture(5)}}}Floor plan}}", "a.rtf").pages[0].warnings is None


def test_the_pictures_on_a_slide_count_together_unless_they_are_beside_it():
    deck = presentation("Plain", "Gallery", "Spare")
    for left in (0, 3):
        deck.slides[1].shapes.add_picture(picture(), Inches(left), 0, Inches(2), Inches(2))
    deck.slides[2].shapes.add_picture(picture(), Inches(11), 0, Inches(5), Inches(5))
    assert [page.warnings for page in parse(saved(deck), "a.pptx").pages] == [None, (PICTURE_WARNING,), None]
