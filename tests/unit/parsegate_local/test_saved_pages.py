"""A wiki export or a saved page warns of its pictures, and keeps the state of its tasks and its highlighted text."""

import gzip
import io
from email.message import EmailMessage

import pytest
from PIL import Image

from domain.errors import DocumentRefused
from domain.job.page_classes import PageReason
from parsegate_local.caveats import collect_caveats
from parsegate_local.classifier.files.verdict import classify_file
from tests.support.samples.encoded_text import PICTURE, PNG, WORDS, mail, wiki_export
from tests.support.samples.local_parsing import one_page, parse

SVG = b'<svg xmlns="http://www.w3.org/2000/svg">' + b"<text>Boiler</text>" * 300 + b"</svg>"
EMF = b"\x01\0\0\0" + bytes(36) + b" EMF" + PICTURE
DRAWINGS = {
    "svg": SVG,
    "svg with a byte order mark": b'\xef\xbb\xbf<?xml version="1.0"?>\n' + SVG,
    "svg with entities": b'<?xml version="1.0"?>\n<!DOCTYPE svg [<!ENTITY a "b">]>' + SVG,
    "emf": EMF,
    "emz": gzip.compress(EMF, mtime=0),
    "placeable wmf": b"\xd7\xcd\xc6\x9a" + PICTURE,
    "wmf": b"\x01\0\x09\0\0\x03" + PICTURE,
}
OTHER_PARTS = {
    "icon": PNG[:4096],
    "editdata.mso": b"ActiveMime\0\0" + PICTURE,
    "oledata.mso": b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + PICTURE,
    "theme": b"PK\x03\x04" + PICTURE,
    "font": b"wOF2" + PICTURE,
    "script": b"draw('" + SVG + b"')",
    "damaged archive": b"\x1f\x8b" + PICTURE,
    "empty": b"",
}
WHITE_TEXT = '<span style="color: rgb(255,255,255);">Carrier</span>'


def caveats_of(content, name="a.doc"):
    with collect_caveats() as caveats:
        assert WORDS in one_page(content, name).text
    return [caveat.name for caveat in caveats]


def saved_with(content, kind, encoding="base64"):
    page = EmailMessage()
    page.set_content(f"<p>{WORDS}</p>", subtype="html", headers=["Content-Location: https://example.org/"])
    page.add_related(content, *kind.split("/"), cte=encoding)
    return bytes(page)


def task(content, attributes=""):
    return f'<li data-inline-task-id="1" {attributes}>{content}</li>'


def markdown_of(body):
    return one_page(f"<html>{body}</html>", "a.html").markdown


def table(attributes, content=WHITE_TEXT):
    return f"<table><tr><th {attributes}>{content}</th></tr><tr><td>Northline</td></tr></table>"


@pytest.mark.parametrize("image_format", ["PNG", "JPEG", "GIF", "WEBP", "BMP", "TIFF"])
def test_a_picture_without_a_type_gets_a_warning(image_format):
    picture = io.BytesIO()
    Image.frombytes("L", (100, 90), PICTURE).save(picture, image_format)
    assert caveats_of(wiki_export(picture=picture.getvalue())) == ["UNREAD_PICTURE"]


@pytest.mark.parametrize("name", DRAWINGS)
def test_a_drawing_gets_the_warning(name):
    assert caveats_of(wiki_export(picture=DRAWINGS[name])) == ["UNREAD_PICTURE"]


@pytest.mark.parametrize("kind", ["image/svg+xml", "text/plain"])
def test_a_picture_gets_the_warning_with_any_type_and_encoding(kind):
    assert caveats_of(saved_with(SVG, kind, "quoted-printable"), "a.mhtml") == ["UNREAD_PICTURE"]


def test_a_picture_just_above_the_size_of_an_icon_gets_the_warning():
    assert caveats_of(wiki_export(picture=PNG[:4097])) == ["UNREAD_PICTURE"]


@pytest.mark.parametrize("lost_bytes", range(100, 105))
def test_a_picture_that_is_cut_short_gets_no_warning_of_missing_text(lost_bytes):
    assert caveats_of(wiki_export(picture=PNG)[:-lost_bytes]) == ["UNREAD_PICTURE"]


def test_a_page_with_only_a_picture_is_refused_with_the_advice():
    with pytest.raises(DocumentRefused, match="export the page as PDF"):
        parse(wiki_export("", PNG), "a.doc")


@pytest.mark.parametrize("name", OTHER_PARTS)
def test_icons_and_other_parts_get_no_warning(name):
    assert caveats_of(wiki_export(picture=OTHER_PARTS[name])) == []
    assert caveats_of(saved_with(OTHER_PARTS[name], "image/png"), "a.mhtml") == []


def test_a_frame_that_begins_with_a_drawing_is_read_and_gets_no_warning():
    assert caveats_of(saved_with(SVG, "text/html"), "a.mhtml") == []


def test_a_picture_in_a_mail_is_only_an_attachment():
    assert caveats_of(mail(attachment=PNG), "a.eml") == ["UNREAD_ATTACHMENT"]


@pytest.mark.parametrize(
    ("items", "expected"),
    [
        (task("Order", 'class="big checked"') + task("Print", 'class="unchecked"'), "- ☒ Order\n- ☐ Print"),
        (task("\n<p>Order</p>", "class=checked"), "- ☒ Order"),
        (task(f"Order<ul>{task('Print')}<li>Note</li></ul>", "class=checked"), "- ☒ Order\n  - ☐ Print\n  - Note"),
        (task("<a href=/zoe>Zoe</a> orders"), "- ☐ [Zoe](/zoe) orders"),
    ],
    ids=["flat", "paragraph", "nested", "link"],
)
def test_a_task_shows_whether_it_is_done(items, expected):
    assert markdown_of(f"<ul>{items}</ul>") == expected


def test_a_task_in_a_cell_has_its_box():
    page = one_page(wiki_export(table("", f"<ul>{task('Order', 'class=checked')}{task('Print')}</ul>")), "a.doc")
    assert page.text == "☒ Order ☐ Print\nNorthline"
    assert "- ☒ Order<br>- ☐ Print" in page.markdown


@pytest.mark.parametrize(
    ("item", "expected"),
    [
        (task("<input type=checkbox checked> Order", "class=checked"), "- ☒ Order"),
        (task("<p><label><input type=checkbox>Order</label></p>"), "- ☐ Order"),
        ("<li class=checked>Order</li>", "- Order"),
        (task("Order", "hidden"), ""),
        (task("Order", 'style="visibility: hidden"'), ""),
    ],
    ids=["checkbox", "wrapped checkbox", "no task", "hidden", "invisible"],
)
def test_no_box_is_repeated_or_invented(item, expected):
    assert markdown_of(f"<p>Plan</p><ul>{item}</ul>") == f"Plan\n\n{expected}".strip()


@pytest.mark.parametrize("highlight", ["#003366", "blue", "var(--accent)"])
def test_white_text_in_a_highlighted_cell_is_kept(highlight):
    assert "Carrier" in markdown_of(table(f'data-highlight-colour="{highlight}"'))


def test_red_text_in_a_cell_that_is_highlighted_in_red_is_kept():
    assert "Late" in markdown_of(table("data-highlight-colour=red", '<span style="color: red">Late</span>'))


@pytest.mark.parametrize("highlight", ["", "#FFFFFF", "white", "transparent", "initial"])
def test_white_text_without_a_visible_highlight_is_left_out(highlight):
    assert "Carrier" not in markdown_of(table(f'data-highlight-colour="{highlight}"'))


@pytest.mark.parametrize("style", ["display: none", "visibility: hidden", "font-size: 0"])
def test_a_highlight_shows_no_hidden_cell(style):
    assert "Carrier" not in markdown_of(table(f'data-highlight-colour=blue style="{style}"'))


def test_routing_keeps_a_page_with_tasks_and_highlighted_text():
    markup = f"<html>{table('data-highlight-colour=blue')}<ul>{task('Order', 'class=checked')}</ul></html>"
    classified = classify_file(io.BytesIO(markup.encode()), "a.html")
    assert classified.file_reason == PageReason.PLAIN_TEXT
    assert [page.text for page in classified.pages] == ["Carrier\nNorthline\n\n☒ Order"]


@pytest.mark.parametrize("declaration", ["", '<?xml version="1.0"?>'])
@pytest.mark.parametrize("address", ["Content-Location: https://example.org/bees", "Content-ID: <bees>"])
def test_a_saved_xhtml_page_is_read(declaration, address):
    content = (
        'Subject: Saved\nMIME-Version: 1.0\nContent-Type: multipart/related; boundary="b"\n\n'
        f"--b\nContent-Type: application/xhtml+xml\n{address}\n\n{declaration}"
        "<html><head><title/></head><body><h1>Bees</h1><p><![CDATA[Feed them in autumn.]]></p></body></html>\n--b--\n"
    )
    parsed = parse(content, "a.mhtml")
    assert parsed.pages[0].markdown.endswith("# Bees\n\nFeed them in autumn.")
    assert not parsed.warnings
