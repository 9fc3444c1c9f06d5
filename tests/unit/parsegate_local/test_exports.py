"""The local parser decodes e-mail, and reads exported tables as what they are, whatever their name."""

import csv
import io
from email.message import EmailMessage

import pytest

from domain.errors import DocumentRefused
from tests.support.samples.local_parsing import one_page, parse, refused
from tests.support.samples.office import ole

HEADERS = "From: Zoë <zoe@example.org>\nTo: max@example.org\nSubject: Grüße aus Köln"
TABLE = "<table><tr><th>city<th>n<tr><td>Köln<td>1</table>"


def message(**body):
    mail = EmailMessage()
    mail["From"], mail["To"], mail["Subject"] = "Zoë <zoe@example.org>", "max@example.org", "Grüße aus Köln"
    mail.set_content("Schöne Grüße", **body)
    return mail


@pytest.mark.parametrize("name", ["a.eml", "a.txt", "a"])
@pytest.mark.parametrize(
    ("cte", "charset"),
    [("base64", "utf-8"), ("quoted-printable", "iso-8859-1"), ("8bit", "cp850"), ("7bit", "utf-7")],
)
def test_an_email_is_decoded(name, cte, charset):
    assert one_page(message(cte=cte, charset=charset).as_bytes(), name).text == f"{HEADERS}\n\nSchöne Grüße"


def test_an_email_has_one_body_its_forwarded_messages_and_the_names_of_its_attachments():
    mail = message()
    mail.add_alternative("<p>Rich <b>text</b>", subtype="html")
    mail.add_attachment(b"%PDF-1.7\0", "application", "pdf", filename="Prüfung.pdf")
    mail.add_attachment(message())
    page = one_page(mail.as_bytes(), "a.eml")
    assert page.text == f"{HEADERS}\n\nRich text\n\n{HEADERS}\n\nSchöne Grüße\n\nAttachment (not read): Prüfung.pdf"
    assert "- **Subject:** Grüße aus Köln\n\nRich **text**" in page.markdown


@pytest.mark.parametrize("line_end", [b"\r\n", b"\r", b"  \n"])
def test_an_email_is_decoded_with_any_line_ends(line_end):
    raw = message(cte="base64").as_bytes().replace(b"\n", line_end)
    assert one_page(raw, "a.eml").text == f"{HEADERS}\n\nSchöne Grüße"


def test_raw_and_damaged_headers_lose_nothing():
    raw = "From: Zoë <zoe@\r\nSubject: =?x?b?!?= =?utf-8?q?K=C3=B6ln?=\r\n\r\nbody"
    text = one_page(raw, "a.eml").text
    assert text.startswith("From: Zoë <zoe@\nSubject: ")
    assert text.endswith("Köln\n\nbody")


def test_a_mailbox_has_every_message_and_a_memo_stays_text():
    mailbox = (b"From zoe@example.org Mon Mar  2 10:00:00 2026\n" + message(cte="base64").as_bytes() + b"\n") * 2
    assert one_page(mailbox, "a.mbox").text.count("Schöne Grüße") == 2
    memo = "From: the board\nRe: parking\n\nThe yard is closed."
    assert one_page(memo, "a.txt").text == memo


@pytest.mark.parametrize("name", ["a.mhtml", "a.doc", "a.xls"])
def test_a_saved_web_page_is_decoded(name):
    page = EmailMessage()
    page["From"] = "<Saved by a browser>"
    markup = f"<link rel=stylesheet href=cid:sheet><p class=x>secret</p>{TABLE}"
    page.set_content(markup, subtype="html", headers=["Content-Location: file:///a.html"])
    page.add_related(".x {display: none}", subtype="css", cid="<sheet>")
    page.add_related(b"\x89PNG", "image", "png")
    assert one_page(page.as_bytes(), name).text == "city\tn\nKöln\t1"


@pytest.mark.parametrize(
    ("content", "name", "named"),
    [
        (ole({"__substg1.0_0037001F": bytes(5000)}), "a.msg", "Outlook"),
        ("MIME-Version: 1.0\nContent-Type: application/pkcs7-mime\n\nAAAA", "a.eml", "encrypted"),
        ("MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=x\n\nAAAA", "a.eml", "e-mail"),
        ("<?xml version='1.0'?><report><row/></report>", "a.xls", "XML"),
    ],
    ids=["outlook", "encrypted", "damaged", "xml"],
)
def test_what_cannot_be_decoded_is_refused_by_name(content, name, named):
    with pytest.raises(DocumentRefused, match=named):
        parse(content, name)


@pytest.mark.parametrize("delimiter", ["\t", ",", ";"])
@pytest.mark.parametrize("later", ["plain", '"quoted"', '12"'])
def test_an_unclosed_quote_swallows_no_rows(delimiter, later):
    rows = [["id", "item", "n"], ["1", '"Big pipe', "5"], ["2", "nut", "6"], ["3", later, "7"], ["4", "bolt", "8"]]
    text = one_page("\n".join(map(delimiter.join, rows)), "a.csv").text
    assert text == "\n".join(map("\t".join, rows)).replace('"quoted"', "quoted")


@pytest.mark.parametrize("delimiter", ["\t", ","])
def test_quoted_cells_keep_their_line_breaks(delimiter):
    written = io.StringIO()
    csv.writer(written, delimiter=delimiter).writerows([["id", "address"], ["1", 'The "Elms"\nHigh St, 4\nBath, UK']])
    assert one_page(written.getvalue(), "a.csv").markdown.endswith('| 1 | The "Elms"<br>High St, 4<br>Bath, UK |')


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize(
    "source", [TABLE, f"\n<meta charset=x><style>td {{}}</style>{TABLE}", "city\tn\r\nKöln\t1\r\n"]
)
def test_html_and_tab_separated_text_named_xls_are_tables(source, encoding):
    assert one_page(source.encode(encoding), "a.xls").markdown == "| city | n |\n| --- | --- |\n| Köln | 1 |"


XML_WORKBOOK = """<?xml version="1.0"?><?mso-application progid="Excel.Sheet"?>
<Workbook xmlns="urn:schemas-microsoft-com:office:spreadsheet" xmlns:ss="urn:schemas-microsoft-com:office:spreadsheet">
<Styles><Style ss:ID="p"><NumberFormat ss:Format="Percent"/><Font ss:StrikeThrough="1"/></Style></Styles>
<Worksheet ss:Name="Secret"><Table><Row><Cell><Data ss:Type="String">x</Data></Cell></Row></Table>
<WorksheetOptions><Visible>SheetHidden</Visible></WorksheetOptions></Worksheet>
<Worksheet ss:Name="Köln"><Table>
<Row><Cell ss:MergeAcross="1"><ss:Data ss:Type="String">2<Sup>8</Sup></ss:Data><Comment><Data>no</Data></Comment></Cell>
<Cell><Data ss:Type="DateTime">2026-03-04T00:00:00.000</Data></Cell></Row>
<Row><Cell ss:Index="2" ss:StyleID="p"><Data ss:Type="Number">0.19</Data></Cell>
<Cell><Data ss:Type="Number">0.30000000000000004</Data></Cell></Row></Table></Worksheet></Workbook>"""


@pytest.mark.parametrize(("name", "encoding"), [("a.xls", "utf-8"), ("a.xml", "utf-16")])
def test_an_xml_spreadsheet_is_read_as_its_sheets(name, encoding):
    assert one_page(XML_WORKBOOK.encode(encoding), name).text == "Köln\n2⁸\t\t2026-03-04\n\t~~19.00%~~\t0.3"


def test_a_damaged_or_huge_xml_spreadsheet_is_refused():
    assert refused(XML_WORKBOOK[:-30], "a.xls") == "UNSUPPORTED_FILE_TYPE"
    assert refused(XML_WORKBOOK.replace('Index="2"', 'Index="999999999"'), "a.xls") == "DOCUMENT_TOO_LARGE"
