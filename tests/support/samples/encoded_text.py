"""Mail, saved pages and other text that only encodes a document."""

import base64
import json
import random
from contextlib import contextmanager
from email.message import EmailMessage
from uuid import uuid4

import pytest

from domain.job.documents import PageCount

WORDS = "The boiler was serviced on Monday."
PICTURE = random.Random(1).randbytes(9000)
BASE64 = base64.encodebytes(PICTURE)
PNG = b"\x89PNG\r\n\x1a\n" + PICTURE
"""Unlike `PICTURE`, its first bytes are those of a picture."""
POSTSCRIPT = f"%!PS-Adobe-3.0\n72 720 moveto ({WORDS}) show\nshowpage\n".encode()
MEMO = f"To: All staff\nFrom: Facilities\nSubject: Boiler\n\n{WORDS}\n".encode()


def mail(words=WORDS, attachment=PICTURE):
    message = EmailMessage()
    message["From"] = "facilities@example.org"
    message["To"] = "staff@example.org"
    message.set_content(words)
    if attachment:
        message.add_attachment(attachment, maintype="image", subtype="png", filename="boiler.png")
        message.set_boundary("part")
    return bytes(message)


def mailbox(words=WORDS):
    return b"From facilities@example.org Mon Jan  5 10:00:00 2026\n" + mail(words)


def saved_page():
    message = EmailMessage()
    message.set_content(f"<p>{WORDS}</p>", subtype="html", headers=["Content-Location: https://example.org/"])
    message.add_related(PICTURE, maintype="image", subtype="png")
    message.set_boundary("part")
    return bytes(message)


def wiki_export(words=WORDS, picture=PICTURE):
    """What Confluence's "Export to Word" writes under the name ``.doc``."""
    return (
        "Date: Mon, 5 Jan 2026 10:00:00 +0000 (UTC)\n"
        "Message-ID: <1.2.3@wiki.example.org>\n"
        "Subject: Exported From Confluence\n"
        "MIME-Version: 1.0\n"
        'Content-Type: multipart/related;\n\tboundary="part"\n\n'
        "--part\nContent-Type: text/html; charset=UTF-8\nContent-Location: file:///C:/exported.html\n\n"
        f'<html><body><p>{words}</p><img src="boiler"></body></html>\n'
        "--part\nContent-Type: application/octet-stream\nContent-Transfer-Encoding: base64\n"
        f"Content-Location: file:///C:/boiler\n\n{base64.encodebytes(picture).decode()}--part--\n"
    ).encode()


def notebook(picture=None):
    picture = base64.b64encode(PICTURE).decode() if picture is None else picture
    return json.dumps({"cells": [{"source": WORDS, "outputs": [{"data": {"image/png": picture}}]}]}, indent=1).encode()


@contextmanager
def priced_as_ordinary_text(kind="text"):
    """Price jobs as the releases before 0.12.0 do: without their Base64, which leaves one page of each sample."""
    count = PageCount(1, guessed=True, kind=kind, headroom=4)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("actors.steps.budget_check.count_for_job", lambda *_, **__: count, raising=False)
        yield


def page_with_pictures(pages):
    """A web page that the provider counts as `pages` pages. Its estimate is lower, because that skips the pictures."""
    pictures = [f"<p>url(data:image/png;base64,{uuid4().hex * 80})" for _ in range(pages)]
    return "\n".join([*pictures, "<p>The end"]).encode()
