"""An attached mail is read or named, and a picture does not make a saved page of a mail."""

import base64
import quopri
from email.message import EmailMessage

import pytest

from tests.support.samples.local_parsing import parse

ENCODERS = {"8bit": bytes, "base64": base64.encodebytes, "quoted-printable": quopri.encodestring}
INNER = (
    f"Subject: {'New fee ' * 12}\nContent-Type: multipart/mixed; boundary=ab12\n\n"
    "--ab12\nContent-Type: text/plain; charset=utf-8\n\nGebühr=14 euros\n--ab12--\n"
).encode()
UNREADABLE = {
    "S/MIME": b"Subject: Key\nContent-Type: application/pkcs7-mime\n\nAAAA\n",
    "PGP": b"Subject: Key\nContent-Type: multipart/encrypted; boundary=p\n\n--p\n\nAAAA\n--p--\n",
    "only headers": b"Subject: Key\nContent-Type: multipart/mixed; boundary=p\n",
}


def forwarded(attached, encoding):
    start = (
        "To: a@example.org\nContent-Type: multipart/mixed; boundary=b\n\n"
        f"--b\nContent-Type: message/rfc822; name=fee.eml\nContent-Transfer-Encoding: {encoding}\n\n"
    )
    return parse(start.encode() + attached + b"\n--b\n\nRegards\n--b--\n", "a.eml")


@pytest.mark.parametrize("encoding", ["base64", "quoted-printable"])
@pytest.mark.parametrize("inner", [INNER, b"\xef\xbb\xbf" + INNER.replace(b"\n", b"\r\n")], ids=["Unix", "Windows"])
def test_an_encoded_attached_mail_is_read_like_a_plain_one(inner, encoding):
    parsed = forwarded(ENCODERS[encoding](inner), encoding.title())
    assert parsed == forwarded(INNER, "8bit")
    assert "Gebühr=14 euros" in parsed.text


@pytest.mark.parametrize("encoding", ["base64", "quoted-printable"])
def test_an_attached_mail_that_only_claims_an_encoding_is_not_decoded(encoding):
    assert forwarded(INNER, encoding) == forwarded(INNER, "8bit")


@pytest.mark.parametrize("encoding", ENCODERS)
@pytest.mark.parametrize("kind", UNREADABLE)
def test_an_attached_mail_that_cannot_be_read_is_named(kind, encoding):
    parsed = forwarded(ENCODERS[encoding](UNREADABLE[kind]), encoding)
    assert parsed.text.endswith("Subject: Key\n\nRegards\n\nAttachment (not read): fee.eml")
    assert len(parsed.warnings) == 1


@pytest.mark.parametrize("attached", [b"", b"\xd0\xcf\x11\xe0 Outlook"])
def test_an_attachment_that_only_claims_to_be_mail_is_named(attached):
    text = forwarded(base64.encodebytes(attached), "base64").text
    assert text == "To: a@example.org\n\nRegards\n\nAttachment (not read): fee.eml"


def with_located_picture(header, page_headers=()):
    message = EmailMessage()
    message.set_content("<p>Hello</p>", subtype="html", headers=page_headers)
    message.add_related(b"\x89PNG", "image", "png", filename="logo.png", headers=["Content-Location: logo.png"])
    return parse(f"{header}\nSubject: Fees\n".encode() + bytes(message), "a.eml").text


@pytest.mark.parametrize("header", ["Received: by relay", "Cc: a@example.org", "From: a@example.org"])
def test_a_mail_without_a_recipient_is_no_saved_page(header):
    assert with_located_picture(header).endswith("Subject: Fees\n\nHello\n\nAttachment (not read): logo.png")


def test_a_saved_page_may_have_a_sender_or_a_message_id():
    assert with_located_picture("From: <Saved by a browser>\nMessage-ID: <1@example.org>") == "Hello"
    assert with_located_picture("From: a@example.org", ["Content-Location: https://example.org/"]) == "Hello"
