"""A picture that Word's XML embeds as base64 is not priced as text."""

import base64
import random
from io import BytesIO

import pytest

from parsegate_local.estimates.page_count import count_pages

PICTURE = base64.encodebytes(random.Random(0).randbytes(500_000)).decode()
WORD_XML = f'<?xml version="1.0"?><w:wordDocument><w:t>Hello</w:t><w:binData>{PICTURE}</w:binData></w:wordDocument>'


@pytest.mark.parametrize("line_end", ["\n", "\r\n"], ids=["LF", "CRLF"])
def test_a_word_and_a_picture_are_one_page(line_end):
    assert count_pages(BytesIO(WORD_XML.replace("\n", line_end).encode()), "a.xml").pages == 1


def test_long_lines_of_letters_are_still_text():
    assert count_pages(BytesIO((b"ACGT" * 15 + b"\n") * 600), "genes.txt").pages > 5
