"""Outlook's files are read as any other e-mail is."""

import io
import struct
from datetime import UTC, datetime
from email.message import EmailMessage

import pytest

from domain.job.documents import ENCODED_TEXT
from parsegate_local.estimates.page_count import count_pages
from parsegate_local.file_types.file_extension import detect_extension
from parsegate_local.text.unstated_encoding import detect_unstated_encoding
from tests.support.samples.local_parsing import parse, refused
from tests.support.samples.outlook import (
    APPOINTMENT,
    ATTACHMENTS,
    CLASS,
    HEADERS,
    HTML,
    RECIPIENTS,
    RTF,
    SUBJECT,
    TEXT,
    EightBit,
    attachment,
    compound_file,
    mail_item,
    msg,
    recipient,
    rtf,
)

BODY = "The rent is 450 €."
TABLE = "<table><tr><th>Flat</th><th>Rent</th></tr><tr><td>Süd</td><td>450</td></tr></table>"
RTF_TABLE = (
    r"{\rtf1\ansi\ansicpg1252\trowd\trhdr\cellx900\cellx1800\intbl Flat\cell Rent\cell\row"
    r"\trowd\cellx900\cellx1800\intbl S\'fcd\cell 450\cell\row}"
)
WRAPPED_TABLE = (
    r"{\rtf1\ansi\ansicpg1252\fromhtml1{\fonttbl}{\*\htmltag <table><tr><th>}Flat{\*\htmltag <th>}Rent"
    r"\htmlrtf only for RTF\htmlrtf0 {\*\htmltag <tr><td>}S\'fcd{\*\htmltag <td>}450{\*\htmltag </table>}}"
)
WRAPPED_TEXT = r"{\rtf1\ansi\ansicpg1252\fromtext{\fonttbl}The rent is 450 \'80.}"
NATIVE_BODY, IS_RTF_IN_SYNC, SUBJECT_PREFIX, NORMALIZED_SUBJECT = 0x1016, 0x0E1F, 0x003D, 0x0E1D
INTERNET_CODE_PAGE, LOCALE, MESSAGE_CODE_PAGE = 0x3FDE, 0x3FF1, 0x3FFD
START, END, ALL_DAY, ZONE = 0x820D, 0x820E, 0x8215, 0x825E


def read(changes=None):
    document = parse(msg(changes), "a.msg")
    assert document.warnings == ()
    return document


def as_eml():
    mail = EmailMessage()
    for header in HEADERS.split("\n"):
        name, value = header.split(": ")
        mail[name] = value
    mail.set_content(BODY)
    return mail


@pytest.mark.parametrize("name", ["a.msg", "A.MSG", "a.oft", "a.doc", "a"])
def test_a_message_has_the_result_of_the_same_eml_file(name):
    mail = as_eml()
    mail.add_attachment(b"%PDF", "application", "pdf", filename="Prüfung.pdf")
    document = parse(msg({ATTACHMENTS: [attachment("Prüfung.pdf", b"%PDF")]}), name)
    assert document.text == f"{HEADERS}\n\n{BODY}\n\nAttachment (not read): Prüfung.pdf"
    assert document == parse(mail.as_bytes(), "a.eml")


def test_recipients_are_listed_by_their_type():
    recipients = [recipient("Lee, Ann", "ann@example.org"), recipient("bo@example.org", "bo@example.org")]
    recipients += [recipient("Cy", "", kind=2), recipient("Di", "di@example.org", kind=3)]
    lines = read({RECIPIENTS: recipients}).text.split("\n")
    assert lines[1:4] == ['To: "Lee, Ann" <ann@example.org>, bo@example.org', "Cc: Cy", "Bcc: Di <di@example.org>"]


def test_a_received_mail_keeps_the_sender_and_the_date_that_it_came_with():
    headers = "From: =?utf-8?q?Zo=C3=AB?=\r\n <z@example.org>\r\nDate: Wed, 4 Mar 2026 10:15:00 +0100\r\n\r\n"
    lines = read({0x007D: headers}).text.split("\n")
    assert (lines[0], lines[2]) == ("From: Zoë <z@example.org>", "Date: Wed, 4 Mar 2026 10:15:00 +0100")


@pytest.mark.parametrize(
    "body",
    [
        {HTML: TABLE},
        {HTML: TABLE.encode("cp850"), INTERNET_CODE_PAGE: 850},
        {RTF: rtf(RTF_TABLE)},
        {RTF: rtf(RTF_TABLE), HTML: "<p>An earlier version"},
        {RTF: rtf(r"{\rtf1 Converted}"), HTML: TABLE, NATIVE_BODY: 3},
        {RTF: rtf(WRAPPED_TABLE)},
    ],
    ids=["html", "8-bit html", "rtf", "rtf beside html", "html beside rtf", "html in rtf"],
)
def test_a_formatted_body_keeps_its_table(body):
    assert read(body).markdown.endswith("Rent\n\n| Flat | Rent |\n| --- | --- |\n| Süd | 450 |")


@pytest.mark.parametrize(
    "bodies",
    [
        {NATIVE_BODY: 1, HTML: "<p>An earlier version"},
        {NATIVE_BODY: 1, RTF: rtf(r"{\rtf1 An earlier version}")},
        {NATIVE_BODY: 1, RTF: rtf(RTF_TABLE)[:-9]},
        {NATIVE_BODY: 1, TEXT: " ", HTML: f"<p>{BODY}"},
        {NATIVE_BODY: 2, RTF: rtf(WRAPPED_TEXT), HTML: "<p>An earlier version"},
        {IS_RTF_IN_SYNC: True, RTF: rtf(WRAPPED_TEXT), HTML: "<p>An earlier version"},
    ],
    ids=["beside html", "beside rtf", "beside damaged rtf", "blank", "native rtf", "rtf in sync"],
)
def test_the_body_in_which_a_mail_was_written_wins_unless_it_is_blank(bodies):
    assert read(bodies).text == f"{HEADERS}\n\n{BODY}"


@pytest.mark.parametrize(
    ("parts", "subject"),
    [
        ({SUBJECT: None, NORMALIZED_SUBJECT: "Rent"}, "Rent"),
        ({SUBJECT: "", SUBJECT_PREFIX: "RE: ", NORMALIZED_SUBJECT: "Rent"}, "RE: Rent"),
        ({SUBJECT: "AW: Rent", NORMALIZED_SUBJECT: "Rent"}, "AW: Rent"),
    ],
)
def test_a_missing_subject_is_made_from_its_parts(parts, subject):
    assert f"\nSubject: {subject}\n" in read(parts).text


def uncompressed(source):
    return struct.pack("<II4sI", len(source) + 12, len(source), b"MELA", 0x1234_5678) + source.encode()


@pytest.mark.parametrize("source", [RTF_TABLE, WRAPPED_TABLE], ids=["rtf", "html in rtf"])
def test_the_checksum_of_uncompressed_rtf_is_ignored_but_a_missing_end_is_not(source):
    assert read({RTF: uncompressed(source)}).markdown.endswith("| Süd | 450 |")
    document = parse(msg({RTF: uncompressed(source)[:-20]}), "a.msg")
    assert (document.text, len(document.warnings)) == (f"{HEADERS}\n\n{BODY}", 1)


def test_uncompressed_rtf_that_is_cut_off_is_read_if_there_is_no_plain_text():
    document = parse(msg({TEXT: None, RTF: uncompressed(r"{\rtf1 The rent is due}")[:-8]}), "a.msg")
    assert (document.text, len(document.warnings)) == (f"{HEADERS}\n\nThe rent", 1)


def test_damaged_rtf_leaves_the_plain_text_and_a_warning():
    document = parse(msg({RTF: rtf(RTF_TABLE)[:-9]}), "a.msg")
    assert (document.text, len(document.warnings)) == (f"{HEADERS}\n\n{BODY}", 1)


@pytest.mark.parametrize(
    ("text", "charset", "stated"),
    [
        ("Аренда", "cp1251", {MESSAGE_CODE_PAGE: 1251}),
        ("Аренда", "cp1251", {LOCALE: 1033, INTERNET_CODE_PAGE: 1251}),
        ("Grüße", "cp1252", {LOCALE: 1031, INTERNET_CODE_PAGE: 65001}),
        ("家賃", "cp932", {LOCALE: 1041, INTERNET_CODE_PAGE: 50220}),
        ("Świątek", "cp1250", {LOCALE: 1045, INTERNET_CODE_PAGE: 28592}),
    ],
)
def test_text_that_is_not_unicode_is_decoded_by_its_code_page(text, charset, stated):
    raw = EightBit(text.encode(charset) + b"\0")
    changes = {SUBJECT: raw, TEXT: raw, RECIPIENTS: [recipient(raw, "")]}
    assert read(changes | stated).text.count(text) == 3


def test_an_unstated_code_page_gets_a_warning_unless_it_is_given():
    content = msg({TEXT: EightBit("Grüße".encode("cp850"))})
    assert detect_unstated_encoding(io.BytesIO(content), "a.msg")
    assert parse(content, "a.msg").warnings
    given = parse(content, "a.msg", encoding="cp850")
    assert (given.text, given.warnings) == (f"{HEADERS}\n\nGrüße", ())


@pytest.mark.parametrize(
    "attached",
    [attachment("Rent", mail_item()), attachment("a.msg", msg()), attachment("a.eml", as_eml().as_bytes())],
    ids=["item", "msg", "eml"],
)
def test_an_attached_mail_is_read(attached):
    assert read({TEXT: "See below", ATTACHMENTS: [attached]}).text == f"{HEADERS}\n\nSee below\n\n{HEADERS}\n\n{BODY}"


@pytest.mark.parametrize(
    "content", [mail_item({CLASS: "IPM.Note.SMIME"}), msg()[:5000], b"\0\1"], ids=["encrypted", "cut off", "no mail"]
)
def test_an_attached_mail_that_cannot_be_read_is_named(content):
    text = parse(msg({ATTACHMENTS: [attachment("Key.msg", content)]}), "a.msg").text
    assert text.startswith(f"{HEADERS}\n\n{BODY}")
    assert text.endswith("Attachment (not read): Key.msg")


def test_a_signed_mail_names_the_attachments_within_its_signed_part():
    signed = (
        b"Content-Type: multipart/signed; boundary=b\r\n\r\n--b\r\n\r\nSigned text\r\n"
        b"--b\r\nContent-Type: application/pdf; name=lease.pdf\r\n\r\n%PDF\r\n--b--\r\n"
    )
    changes = {CLASS: "IPM.Note.SMIME.MultipartSigned", ATTACHMENTS: [attachment("", signed, "multipart/signed")]}
    assert parse(msg(changes), "a.msg").text == f"{HEADERS}\n\nSigned text\n\nAttachment (not read): lease.pdf"


def zone(bias_min, winter_month, summer_month):
    """The clocks change on the last Sunday of each month, at 3:00 and at 2:00."""
    changes = struct.pack("<2x5H4x2x5H4x", winter_month, 0, 5, 3, 0, summer_month, 0, 5, 2, 0)
    return struct.pack("<2xH6x6xH14x3i", 6, 1601, bias_min, 0, -60) + changes


def appointment(fields):
    return msg({CLASS: "IPM.Appointment", APPOINTMENT: fields})


@pytest.mark.parametrize(
    ("definition", "hour", "shown"),
    [
        (zone(-60, 10, 3), 0, "01:00:00 +0100"),
        (zone(-60, 10, 3), 1, "03:00:00 +0200"),
        (zone(-600, 4, 10), 1, "12:00:00 +1100"),
        (zone(-540, 0, 0), 1, "10:00:00 +0900"),
        (b"", 1, "01:00:00 +0000"),
    ],
    ids=["winter", "summer", "south", "no summer time", "no zone"],
)
def test_an_appointment_has_its_times_in_its_own_zone(definition, hour, shown):
    time = datetime(2026, 3, 29, hour, tzinfo=UTC)
    fields = {START: time, END: time.replace(day=28), ZONE: definition, 0x8208: "Hall 2", 0x8232: "every Sunday"}
    document = parse(appointment(fields), "a.msg")
    assert f"Start: Sun, 29 Mar 2026 {shown}\nEnd: Sat, 28 Mar" in document.text
    assert document.text.endswith(f"Repeats: every Sunday\nLocation: Hall 2\n\n{BODY}")
    assert document.warnings == ()


@pytest.mark.parametrize("definition", [zone(-540, 0, 0), b""], ids=["zone", "no zone"])
def test_whole_days_keep_their_dates(definition):
    midnight = datetime(2026, 3, 3, 15, tzinfo=UTC)
    fields = {START: midnight, END: midnight.replace(day=5), ZONE: definition, ALL_DAY: True}
    assert "Start: Wed, 04 Mar 2026 (all day)\nEnd: Thu, 05 Mar 2026 (all day)" in parse(appointment(fields)).text


def test_a_series_without_a_description_gets_a_warning():
    assert ["repeats" in warning for warning in parse(appointment({0x8223: True})).warnings] == [True]


@pytest.mark.parametrize(("kind", "name"), [("IPM.Contact", "a contact"), ("IPM.Task", "a task"), ("IPM.X", "form")])
def test_another_kind_of_item_says_what_was_not_read(kind, name):
    document = parse(msg({CLASS: kind}), "a.msg")
    assert document.text.endswith(BODY)
    assert [name in warning for warning in document.warnings] == [True]


@pytest.mark.parametrize(
    "content", [msg({CLASS: "IPM.Note.SMIME"}), msg()[:30], msg()[:5000]], ids=["encrypted", "header", "half"]
)
def test_a_message_that_cannot_be_read_is_refused_and_stays_local(content):
    assert refused(content, "a.msg") == "UNSUPPORTED_FILE_TYPE"
    assert count_pages(io.BytesIO(content), "a.msg").kind == ENCODED_TEXT


def without_directory(content):
    sector_bytes = 1 << content[30]
    start = (int.from_bytes(content[48:52], "little") + 1) * sector_bytes
    return content[:start] + bytes(sector_bytes) + content[start + sector_bytes :]


@pytest.mark.parametrize(
    "content",
    [bytes(512) + msg()[512:], b"\xff" * 8 + msg()[8:], bytes(512) + b"A long body.\n" * 999, without_directory(msg())],
    ids=["zeroed header", "other signature", "zeroed header before text", "no root entry"],
)
def test_a_damaged_message_counts_as_mail_by_its_name(content):
    assert refused(content, "a.MSG") == "UNSUPPORTED_FILE_TYPE"
    assert count_pages(io.BytesIO(content), "a.MSG").kind == ENCODED_TEXT
    assert count_pages(io.BytesIO(content), "a.doc").kind != ENCODED_TEXT


@pytest.mark.parametrize("content", [b"A note.", "A note.".encode("utf-16"), rb"{\rtf1 A note.}"], ids=repr)
def test_text_that_is_named_like_a_message_is_no_mail(content):
    assert parse(content, "a.msg").text.strip() == "A note."
    assert count_pages(io.BytesIO(content), "a.msg").kind != ENCODED_TEXT


@pytest.mark.parametrize("name", ["a.msg", "a.doc", "download.bin", "a"])
def test_a_message_stays_local_under_any_name_that_the_provider_does_not_read(name):
    assert count_pages(io.BytesIO(msg()), name).kind == ENCODED_TEXT
    assert detect_extension(io.BytesIO(msg())) == "msg"


@pytest.mark.parametrize("name", ["a.doc", "a.msg"])
def test_a_document_with_an_embedded_message_is_no_message(name):
    embedded = {"ObjectPool": {"_1": {"MAPIMessage": {"__properties_version1.0": bytes(32)}}}}
    assert count_pages(io.BytesIO(compound_file(embedded)), name).kind != ENCODED_TEXT
