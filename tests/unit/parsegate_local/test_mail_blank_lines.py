"""A line of only spaces continues a mail's header if a known header follows, and otherwise ends the headers."""

from base64 import b64encode

import pytest

from tests.support.samples.local_parsing import one_page

HEADERS = "From: a@example.org\nDate: Mon, 2 Mar 2026\nSubject: Fees\n"
REPORT = "X-Ham-Report: This mail was checked.\n \n Score: -1.9\n\t\n Rules: none\n"
ENCODED = f"Content-Transfer-Encoding: base64\n\n{b64encode(b'The fee is 14 euros.').decode()}\n"
CHECKED = f"{HEADERS}{REPORT}X-Spam-Flag: NO\n{ENCODED}"
TEXT = f"{HEADERS}\nThe fee is 14 euros."


def read(source):
    return one_page(source, "a.eml").text


def with_part(part):
    return f'{HEADERS}Content-Type: multipart/mixed; boundary="b:1"\n \n--b:1\n{part}\n--b:1--\n'


@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    "source",
    [
        CHECKED,
        f"{REPORT}{HEADERS}{ENCODED}",
        f"{HEADERS}{REPORT} \nMessage-ID: <1@example.org>\n{ENCODED}",
        f"{HEADERS}{REPORT}X-Spam-Flag: NO\n{REPORT}x-spam-flag: NO\n \nThe fee is 14 euros.\n",
    ],
    ids=["report last", "report first", "unknown header between", "spaces before the body too"],
)
def test_a_spam_report_does_not_end_the_headers(source, line_end):
    assert read(source.replace("\n", line_end)) == TEXT


def test_an_attached_mail_may_have_a_spam_report():
    assert read(with_part(f"Content-Type: message/rfc822\n\n{CHECKED}")) == f"{HEADERS}\n{TEXT}"


def test_the_headers_of_a_part_may_have_a_line_of_spaces():
    assert read(with_part(f"Content-Type: text/plain\n \n{ENCODED}")) == TEXT


def test_a_spam_report_may_lie_in_two_blocks(monkeypatch):
    mailbox = f"From a@example.org Mon Mar  2 08:00:00 2026\n{CHECKED}\n" * 4
    for size in range(250, 350):
        monkeypatch.setattr("parsegate_local.text.mail_source.BLOCK_BYTES", size)
        assert read(mailbox) == "\n\n".join([TEXT] * 4)


@pytest.mark.parametrize(
    "body",
    [
        "Name: Ann\nLocker: 14",
        "Name: Ann\nDate: 3 March",
        "Name: Ann\n\nTo: the office",
        "  The fee is 14 euros.\nPay it.\nTo: the office",
        "From: b@example.org\nX-Mailer: Post\n\nForwarded.",
    ],
)
def test_a_body_after_a_line_of_spaces_loses_nothing(body):
    assert read(f"{HEADERS} \n{body}\n") == f"{HEADERS}\n{body}"
    assert read(with_part(f"Content-Type: text/plain\n \n{body}")) == f"{HEADERS}\n{body}"


@pytest.mark.parametrize("body", ["Name: Ann\nTo: Rome\nAmount: 14", "https://example.org\nTo: Rome\n\nThanks."])
def test_a_form_keeps_a_line_that_could_be_the_missing_header(body):
    assert read(f"{HEADERS} \n{body}\n") == f"{HEADERS}\n{body}"


def test_an_attached_mail_after_a_line_of_spaces_keeps_its_headers():
    part = f"Content-Type: message/rfc822\n \nX-Mailer: Post\n{HEADERS}{ENCODED}"
    assert read(with_part(part)) == f"{HEADERS}\n{TEXT}"
