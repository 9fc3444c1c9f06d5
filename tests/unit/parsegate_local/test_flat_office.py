"""A document that is one XML file gives the result of its zipped form."""

import io

import pytest

from domain.errors import DocumentRefused
from parsegate_local.classifier.files.verdict import classify_file
from tests.support.samples.local_parsing import parse
from tests.support.samples.office_xml import ODF, W, links, opendocument, run

DECLARATION = '<?xml version="1.0" encoding="UTF-8"?>\n'
PKG = 'xmlns:pkg="http://schemas.microsoft.com/office/2006/xmlPackage"'
NOTICE = '<text:h text:outline-level="1">Notice</text:h><text:p>The café is shut.</text:p>'
SHEET = (
    '<table:table table:name="Fees"><table:table-row><table:table-cell><text:p>Rent</text:p></table:table-cell>'
    "<table:table-cell><text:p>450</text:p></table:table-cell></table:table-row></table:table>"
)
SLIDE = "<draw:page><draw:frame><draw:text-box><text:p>Welcome</text:p></draw:text-box></draw:frame></draw:page>"


def flat(kind, body, styles=""):
    root = f'<office:document {ODF} office:mimetype="application/vnd.oasis.opendocument.{kind}">'
    return f"{root}{styles}<office:body><office:{kind}>{body}</office:{kind}></office:body></office:document>"


def word_2003(body, definitions=""):
    return (
        f'{DECLARATION}<?mso-application progid="Word.Document"?><w:wordDocument xmlns:wx="wx" xmlns:aml="aml" '
        f'xmlns:w="http://schemas.microsoft.com/office/word/2003/wordml">{definitions}'
        f"<w:body><wx:sect>{body}</wx:sect></w:body></w:wordDocument>"
    )


def annotation(kind, content):
    return f'<aml:annotation w:type="Word.{kind}"><aml:content>{content}</aml:content></aml:annotation>'


@pytest.mark.parametrize(
    ("kind", "body", "name"),
    [("text", NOTICE, "a.fodt"), ("spreadsheet", SHEET * 2, "a.fods"), ("presentation", SLIDE * 2, "a.fodp")],
)
def test_flat_opendocument_is_read_as_its_zipped_form(kind, body, name):
    assert parse(DECLARATION + flat(kind, body), name) == parse(opendocument(kind, body), "a.zip")


@pytest.mark.parametrize("name", ["a.xml", "a.odt", "download"])
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_neither_the_name_nor_the_encoding_matters(name, encoding):
    content = f"\r\n{DECLARATION}<!-- Saved -->{flat('text', NOTICE)}".encode(encoding)
    assert parse(content, name).pages[0].markdown == "# Notice\n\nThe café is shut."


def test_headers_are_read_but_not_the_data_of_pictures_and_objects():
    header = "<office:master-styles><style:header><text:p>Draft</text:p></style:header></office:master-styles>"
    picture = "<draw:image><office:binary-data>AAAA</office:binary-data></draw:image>"
    formula = '<draw:object><math xmlns="http://www.w3.org/1998/Math/MathML"><mi>x</mi></math></draw:object>'
    sheet = f"<draw:object>{flat('spreadsheet', SHEET)}</draw:object>"
    frames = "".join(f"<draw:frame>{content}</draw:frame>" for content in (picture, formula, sheet))
    parsed = parse(flat("text", f"<text:p>Let {frames}</text:p>", header), "a.fodt")
    assert (parsed.pages[0].markdown, len(parsed.warnings)) == ("Draft\n\nLet $x$", 1)


@pytest.mark.parametrize("name", ["a.xml", "a.doc"])
def test_a_word_xml_document_is_read(name):
    parts = {
        "/_rels/.rels": links(officeDocument="word/document.xml"),
        "/word/document.xml": f"<w:document {W}><w:body><w:p>{run('Notice')}</w:p></w:body></w:document>",
    }
    listed = "".join(
        f'<pkg:part pkg:name="{part}"><pkg:xmlData>{xml}</pkg:xmlData></pkg:part>' for part, xml in parts.items()
    )
    picture = '<pkg:part pkg:name="/word/media/a.png"><pkg:binaryData>AAAA</pkg:binaryData></pkg:part>'
    assert parse(f"{DECLARATION}<pkg:package {PKG}>{listed}{picture}</pkg:package>", name).text == "Notice"


def test_word_2003_xml_keeps_its_headings_lists_links_notes_and_margins():
    definitions = (
        '<w:lists><w:listDef w:listDefId="0"><w:lvl w:ilvl="0"><w:start w:val="3"/><w:lvlText w:val="%1."/></w:lvl>'
        '</w:listDef><w:list w:ilfo="1"><w:ilst w:val="0"/></w:list></w:lists>'
        '<w:styles><w:style w:type="paragraph" w:styleId="H"><w:name w:val="heading 1"/></w:style></w:styles>'
    )
    body = (
        f'<wx:sub-section><w:p><w:pPr><w:pStyle w:val="H"/></w:pPr>{run("Rules")}</w:p>'
        '<w:p><w:pPr><w:listPr><w:ilvl w:val="0"/><w:ilfo w:val="1"/></w:listPr></w:pPr><w:r><w:t>See </w:t></w:r>'
        f'<w:hlink w:dest="https://example.org/">{run("fees")}</w:hlink>'
        f"<w:r><w:footnote><w:p>{run('Net')}</w:p></w:footnote></w:r></w:p></wx:sub-section>"
        f'<w:sectPr><w:hdr w:type="odd"><w:p>{run("Draft")}</w:p></w:hdr></w:sectPr>'
    )
    parsed = parse(word_2003(body, definitions), "a.xml")
    assert parsed.pages[0].markdown == "Draft\n\n# Rules\n\n3. See [fees](https://example.org/)[^1]\n\n[^1]: Net"
    assert parsed.warnings == ()


def test_word_2003_xml_has_its_changes_accepted_and_no_comments():
    changes = annotation("Deletion", "<w:r><w:delText>400</w:delText></w:r>") + annotation("Insertion", run("450"))
    comment = annotation("Comment", f"<w:p>{run('Too low')}</w:p>")
    assert parse(word_2003(f"<w:p>{run('Rent ')}{changes}<w:r>{comment}</w:r></w:p>"), "a.doc").text == "Rent 450"


def test_word_2003_xml_keeps_a_line_break_inside_a_text():
    assert (
        parse(word_2003(f"<w:p>{run('Flat 4<w:br/>12 High Street')}</w:p>"), "a.doc").text == "Flat 4\n12 High Street"
    )


def test_word_2003_xml_warns_of_unread_ticks():
    box = (
        '<w:r><w:fldChar w:fldCharType="begin"/></w:r><w:r><w:instrText> FORMCHECKBOX </w:instrText></w:r>'
        '<w:r><w:fldChar w:fldCharType="end"/></w:r>'
    )
    (warning,) = parse(word_2003(f"<w:p>{box}{run('Yes')}</w:p>"), "a.xml").warnings
    assert warning.startswith("Some ticks")


def test_a_stylesheet_that_writes_such_a_document_stays_source():
    source = f'<xsl:stylesheet xmlns:xsl="x">{flat("text", NOTICE)}</xsl:stylesheet>'
    assert parse(source, "a.xml").text == source


@pytest.mark.parametrize("root", ["pkg:package", "office:document", "w:wordDocument"])
def test_other_xml_with_such_a_root_stays_source(root):
    source = f'<{root} xmlns:{root.partition(":")[0]}="urn:example:shipping"><weight>4 kg</weight></{root}>'
    assert parse(source, "a.xml").text == source


def test_source_that_is_named_as_text_is_not_bought():
    source = flat("text", NOTICE)
    assert parse(source, "a.txt").text == source
    assert classify_file(io.BytesIO(source.encode()), "a.txt").file_reason == "plain_text"


@pytest.mark.parametrize(
    "content", [flat("text", NOTICE)[:-30], word_2003("").replace("w:body", "w:other"), f"<pkg:package {PKG}/>"]
)
def test_a_damaged_file_is_refused(content):
    with pytest.raises(DocumentRefused) as refusal:
        parse(content, "a.xml")
    assert refusal.value.reason == "UNSUPPORTED_FILE_TYPE"
