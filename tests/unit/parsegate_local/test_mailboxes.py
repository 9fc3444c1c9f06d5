"""A mailbox is divided between its messages, and nowhere else."""

from io import BytesIO

import pytest

from parsegate_local.caveats import Caveat, collect_caveats
from parsegate_local.file_types.encoded_text import detect_encoded_text
from parsegate_local.text import mail
from tests.support.samples.local_parsing import one_page, refused


def mailbox(body, separator="From a@example.org Mon Mar  2 08:00:00 2026", line_end="\n"):
    message = f"{separator}\nSubject: Fees\n\nHello,\n\n{body}\n\n"
    return one_page((message * 2).replace("\n", line_end), "a.mbox")


@pytest.mark.parametrize(
    "body",
    [
        "From Monday the new fee is 14 euros.",
        "From Monday the gym opens at 08:30 in 2027.\nNote: bring a key.",
        "From Berlin Mon Mar 2 08:00 by train\nArrival: 10:00",
        "From a@example.org you get 2 keys.\nNote: bring both.",
        "From next Mon Mar 2 2026 08:00 the hall is closed.",
        "From Ann, 2 March 2026 08:00\nTo: all\nSubject: Keys",
        "From the log at 08:00:\nReceived: by relay\nMessage-ID: 1",
        "From the bounce that I got\nReceived: by relay\nMessage-ID: 1",
        "From the log of Mon Mar  2 08:00:00 2026\nError: no key",
        "From the bounce at 9:15\nReceived: by relay\nMessage-ID: 1",
        "From the 14:05 request\nContent-Type: application/json\n\nPlease fix it.",
        "-----Original Message-----\nFrom Ann\nSent: Monday",
    ],
)
def test_a_sentence_that_starts_with_from_stays(body):
    assert mailbox(body).text.count(body) == 2


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
@pytest.mark.parametrize(
    "separator",
    [
        "From 1545668983@xxx Mon Mar 02 08:00:00 +0000 2026",
        "From - Mon Mar 02 2026 08:00:00 GMT+0100",
        "From MAILER-DAEMON Mon Mar  2 8:00 CET 2026",
        "From a@example.org Mon Mar  2 08:00:00 26",
        "From root Mon Mar  2 08:00:00 26",
        "From a@example.org Mon, 2 Mar 2026 08:00:00 +0000",
        "From - Mon Mar 2 2026",
        "From - ",
        "From ",
        "From a at example.org  Mon Mar  2 08:00:00 2026",
    ],
)
def test_the_separators_of_mail_programs_divide_the_messages(separator, line_end):
    page = mailbox("Bye", separator, line_end)
    assert page.markdown == "\n\n".join(["- **Subject:** Fees\n\nHello,\n\nBye"] * 2)


def test_an_unknown_separator_loses_no_message_after_one_with_parts():
    message = 'From "A B"@example.org\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\nGrüße aus Köln\n--b--\n\n'
    assert one_page(message * 3, "a.mbox").text.count("Grüße aus Köln") == 3


USUAL = "From a@example.org Mon Mar  2 08:00:00 2026"
UNKNOWN = ['From "Ann Lee" Mon Mar  2 08:00:00 2026', "From ann 2026-03-02T08:00:00Z", "From unknown"]
WITH_PARTS = "Content-Type: multipart/mixed; boundary=b\n\n--b\n\nHello\n--b--\n"
ENCODED = "Content-Transfer-Encoding: base64\n\nSGVsbG8=\n"
UNREADABLE = {
    "encrypted": "Content-Type: application/pkcs7-mime\n\nAAAA\n",
    "without parts": "Content-Type: multipart/mixed; boundary=x\n\nAAAA\n",
    "nested": "Content-Type: message/rfc822\n\n" * 2000,
}


def joined(separator, *messages):
    return "".join(f"{separator}\nSubject: No. {number}\n{rest}\n" for number, rest in enumerate(messages, start=1))


def read(content):
    """Return a mailbox's text and its caveats."""
    with collect_caveats() as caveats:
        return one_page(content, "a.mbox").text, list(caveats)


@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("separator", [*UNKNOWN, "From Ann Lee Jr."])
def test_each_message_is_parsed_once_after_an_unknown_separator(monkeypatch, separator, line_end):
    sizes = []
    parse_message = mail.message_from_bytes
    monkeypatch.setattr(mail, "message_from_bytes", lambda source: sizes.append(len(source)) or parse_message(source))
    content = joined(separator, *[WITH_PARTS] * 20).replace("\n", line_end)
    assert read(content)[0].count("Hello") == 20
    assert sum(sizes) <= len(content)


@pytest.mark.parametrize("separator", UNKNOWN)
def test_an_unknown_separator_divides_messages_without_parts(separator):
    text = "Subject: No. 1\n\nHello\n\nSubject: No. 2\n\nHello"
    assert read(joined(separator, ENCODED, ENCODED)) == (text, [])


def test_an_unknown_separator_among_usual_ones_divides_the_messages():
    text, _ = read(joined(USUAL, ENCODED) + joined(UNKNOWN[0], WITH_PARTS) + joined(USUAL, ENCODED))
    assert text.count("Hello") == 3


@pytest.mark.parametrize("body", ["From Berlin by train\nArrival: 10:00", "From the archive\nSubject: Keys\nSeat: 44"])
def test_a_sentence_stays_in_a_mailbox_with_unknown_separators(body):
    assert read(joined(UNKNOWN[0], f"\n{body}\n", f"\n{body}\n"))[0].count(body) == 2


def test_a_sentence_after_the_quoted_source_of_a_message_stays():
    assert "From this I learn nothing" in mailbox(f"{WITH_PARTS}\nFrom this I learn nothing").text


def test_an_attached_mailbox_does_not_divide_its_message():
    parts = [
        f"Content-Type: application/mbox; name=old.mbox\n\n{joined(USUAL, WITH_PARTS, ENCODED)}",
        "Content-Type: application/pdf; name=a.pdf\n\nAAAA",
    ]
    body = "".join(f"--outer\n{part}\n" for part in parts)
    message = f"From: a@example.org\nContent-Type: multipart/mixed; boundary=outer\n\n{body}--outer--\n"
    assert one_page(message, "a.eml").text.endswith("(not read): old.mbox\nAttachment (not read): a.pdf")


def test_a_message_that_nothing_divides_from_the_last_part_gets_a_warning():
    assert read(joined(USUAL, WITH_PARTS + WITH_PARTS)) == ("Subject: No. 1\n\nHello", [Caveat.UNREAD_PART])


def test_a_footer_after_the_last_part_gets_no_warning():
    assert read(joined(USUAL, WITH_PARTS + "Sent through the list\n"))[1] == []


@pytest.mark.parametrize("separator", [USUAL, UNKNOWN[0]])
@pytest.mark.parametrize("kind", UNREADABLE)
def test_a_message_that_cannot_be_read_gets_a_warning_and_the_others_stay(separator, kind):
    text, caveats = read(joined(separator, WITH_PARTS, UNREADABLE[kind], ENCODED))
    assert text.count("Hello") == 2
    assert caveats == [Caveat.UNREAD_MESSAGE]


def test_an_encrypted_message_keeps_its_headers():
    text, _ = read(joined(USUAL, UNREADABLE["encrypted"], ENCODED))
    assert text == "Subject: No. 1\n\nSubject: No. 2\n\nHello"


def test_a_mailbox_without_a_readable_message_is_refused():
    assert refused(joined(USUAL, *[UNREADABLE["encrypted"]] * 2), "a.mbox") == "UNSUPPORTED_FILE_TYPE"


@pytest.mark.parametrize("name", ["a.mbox", "Inbox"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
@pytest.mark.parametrize("separator", [USUAL, UNKNOWN[0]])
def test_an_escaped_separator_before_the_headers_is_skipped(separator, line_end, name):
    message = f"MIME-Version: 1.0\n{ENCODED}"
    content = joined(f"{separator}\n>From - Mon Mar  2 08:00:00 2026", message, message).replace("\n", line_end)
    assert one_page(content, name).text == "Subject: No. 1\n\nHello\n\nSubject: No. 2\n\nHello"
    assert detect_encoded_text(BytesIO(content.encode()), name)


@pytest.mark.parametrize(("encoding", "line_end"), [("utf-8", "\n"), ("utf-8-sig", "\r"), ("utf-16", "\r\n")])
def test_the_result_does_not_depend_on_where_blocks_end(monkeypatch, encoding, line_end):
    usual = joined(f"{USUAL}\n>From - ", " \nGrüße\nFrom Köln on.\n", WITH_PARTS)
    source = (usual + joined("From Ann Lee Jr.", WITH_PARTS, ENCODED)) * 3
    expected = read(source)
    for size in range(250, 350):
        monkeypatch.setattr("parsegate_local.text.mail_source.BLOCK_BYTES", size)
        assert read(source.replace("\n", line_end).encode(encoding)) == expected


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_a_list_archive_is_divided_whatever_its_senders_look_like(line_end):
    senders = ["ann at example.org", "b|rg|t @end|ng |rom ex@mp|e@org", "Carl Roe <carl@example.org>", "dee en example"]
    archive = "".join(
        f"From {sender}  Mon Mar  2 08:00:00 2026\nFrom: {sender}\nSubject: Oar {number}\n\nFound.\n\n"
        for number, sender in enumerate(senders)
    )
    page = one_page(archive.replace("\n", line_end), "a.mbox")
    assert page.markdown.count("**Subject:** Oar") == len(senders)
    assert "08:00:00" not in page.text


def thunderbird_message(status, body):
    return (
        f"From - Mon Mar  2 08:00:00 2026\nX-Mozilla-Status: {status}\nMessage-ID: <1@a>\nSubject: Oars\n\n{body}\n\n"
    )


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
@pytest.mark.parametrize("name", ["a.mbox", "Inbox"])
def test_messages_that_thunderbird_deleted_are_left_out(name, line_end):
    messages = {"0009": "Gone", "0001": "Read", "001b": "Gone too", "8010": "X-Mozilla-Status: 0008"}
    content = "".join(thunderbird_message(*message) for message in messages.items())
    text = one_page(content.replace("\n", line_end), name).text
    assert text == "Subject: Oars\n\nRead\n\nSubject: Oars\n\nX-Mozilla-Status: 0008"


def test_a_deleted_message_is_read_only_if_it_was_saved_on_its_own():
    message = thunderbird_message("0009", "Gone")
    assert one_page(message, "a.eml").text.endswith("Gone")
    assert refused(message, "a.mbox") == "NO_DATA_FOUND_IN_FILE"
