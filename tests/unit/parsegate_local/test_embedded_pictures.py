"""A picture that a text format embeds as base64 is not priced as text."""

import base64
import random
from io import BytesIO

import pytest

from parsegate_local.estimates.page_count import count_pages

PICTURE = base64.encodebytes(random.Random(0).randbytes(500_000)).decode()
MIME = (
    "MIME-Version: 1.0\nContent-Type: multipart/related; boundary=b\n\n--b\nContent-Type: text/html\n\n"
    f"<html><body>Hello</body></html>\n--b\nContent-Type: image/png\n"
    f"Content-Transfer-Encoding: base64\n\n{PICTURE}--b--"
)
WORD_XML = f'<?xml version="1.0"?><w:wordDocument><w:t>Hello</w:t><w:binData>{PICTURE}</w:binData></w:wordDocument>'


@pytest.mark.parametrize(
    ("name", "text"),
    [("a.doc", MIME), ("a.doc", MIME.replace("\n", "\r\n")), ("a.xml", WORD_XML)],
    ids=["MHTML", "MHTML with CRLF", "Word XML"],
)
def test_a_word_and_a_picture_are_one_page(name, text):
    assert count_pages(BytesIO(text.encode()), name).pages == 1


def test_long_lines_of_letters_are_still_text():
    assert count_pages(BytesIO((b"ACGT" * 15 + b"\n") * 600), "genes.txt").pages > 5
