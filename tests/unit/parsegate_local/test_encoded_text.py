"""Which files count as encoded text."""

import base64
import hashlib
import random
from io import BytesIO

import pytest

from parsegate_local.estimates.page_count import count_pages
from parsegate_local.estimates.upper_bounds import estimate_unreadable
from parsegate_local.file_types.encoded_text import detect_encoded_text
from parsegate_local.file_types.file_kind import HEAD_BYTES
from parsegate_local.parser import parse_locally
from tests.support.money import pdf
from tests.support.samples.encoded_text import (
    BASE64,
    MEMO,
    POSTSCRIPT,
    WORDS,
    mail,
    mailbox,
    notebook,
    saved_page,
    wiki_export,
)
from tests.support.samples.office import docx

PROSE = f"{WORDS}\n".encode() * (len(BASE64) // len(WORDS))
"""About as long as `BASE64`."""
DIGESTS = [hashlib.sha512(bytes([number])).digest() for number in range(50)]


def lines_of(alphabet):
    lots = random.Random(1)
    return b"".join(bytes(lots.choices(alphabet, k=70)) + b"\n" for _ in range(50))


DECODED = {
    "letter.EML": mail(attachment=None),
    "letter.msg": mail(attachment=None),
    "1767607200.M1P2.host:2,S": mail(attachment=None),
    "utf16.eml": mail(attachment=None).decode().encode("utf-16"),
    "page.mhtml": saved_page(),
    "wiki.doc": wiki_export(),
    "WIKI.DOCX": wiki_export().replace(b"\n", b"\r\n"),
    "after-blank-lines.dot": b"\xef\xbb\xbf\r\n\r\n" + wiki_export(),
    "utf16.doc": wiki_export().decode().encode("utf-16"),
    "no-version.doc": saved_page().replace(b"MIME-Version: 1.0\n", b""),
    "report.xls": saved_page(),
    "report.xlsx": saved_page(),
}
WITH_UNREAD_CONTENT = {
    "Inbox": mailbox(),
    "apple.emlx": b"180\n" + mail(attachment=None),
    "print": POSTSCRIPT,
    "spooled.ps": b"\x04" + POSTSCRIPT,
    "figure.eps": b"%! a figure\n" + POSTSCRIPT,
    "plots.ipynb": notebook(),
    "escaped-lines.ipynb": notebook(BASE64.decode()),
    "listed-lines.ipynb": notebook(BASE64.decode().splitlines(keepends=True)),
    "escaped-slashes.har": notebook().replace(b"/", b"\\/"),
    "contact.vcf": f"NOTE:{WORDS}\r\nPHOTO:".encode() + BASE64.replace(b"\n", b"\r\n "),
    "utf16.b64": f"{WORDS}\n{BASE64.decode()}".encode("utf-16"),
    "long.dat": PROSE * 100 + BASE64 * 120,
}
ORDINARY = {
    "letter.txt": mail(),
    "wiki.txt": wiki_export(),
    "real.docx": docx(""),
    "memo.doc": MEMO,
    "rich.doc": b"{\\rtf1 " + wiki_export() + b"}",
    "page.doc": b"<html><pre>\n" + wiki_export() + b"</pre></html>",
    "fragment.doc": b"<p>Headers</p>\n<pre>\n" + wiki_export() + b"</pre>",
    "word.doc": b'<?xml version="1.0"?>\n<w:wordDocument><w:binData>' + BASE64,
    "bare.doc": BASE64,
    "headers.xls": b"Header\tCount\nMIME-Version: 1.0\t3\n",
    "print.prn": POSTSCRIPT,
    "plots.json": notebook(),
    "bare.msg": BASE64,
    "Pose.msg": b"float64 x\nfloat64 y\n",
    "memo": MEMO,
    "0001-fix.patch": mailbox().partition(b"--part")[0],
    "unnamed patch": b"From " + b"a1" * 20 + b" Mon Sep 17 00:00:00 2001\n" + mail(attachment=None),
    "smtp.log.1": mail(attachment=None),
    "paper": b"%!TEX program = xelatex\n\\documentclass{article}\n",
    "paper.tex": b"%!\n\\documentclass{article}\n",
    "shader.ps": b"float4 main() { return 1; }\n",
    "SHA512SUMS": b"".join(digest.hex().encode() + b"  a.iso\n" for digest in DIGESTS),
    "base64.sums": b"".join(base64.b64encode(digest) + b"\n" for digest in DIGESTS),
    "addresses": lines_of(b"0123456789abcdefABCDEF"),
    "genome.fasta": b">chr1\n" + lines_of(b"ACGTacgt"),
    "folders.lst": b"src/main/java/org/example/billing/v2/InvoiceService\n" * 50,
    "code.ipynb": notebook(""),
    "long.dat": BASE64 * 100 + PROSE * 120,
    "page": b"<html><img src='data:image/png;base64," + BASE64 + b"'></html>",
    "flat": b'<?xml version="1.0"?>\n<office:document a="b">' + BASE64,
    "report.eml": pdf(1),
    "report.ps": pdf(1),
    "empty.eml": b"",
}


@pytest.mark.parametrize("count", [count_pages, estimate_unreadable])
@pytest.mark.parametrize("name", DECODED | WITH_UNREAD_CONTENT)
def test_encoded_text_is_found_even_if_counting_fails(count, name):
    assert count(BytesIO((DECODED | WITH_UNREAD_CONTENT)[name]), name).kind == "encoded_text"


@pytest.mark.parametrize("name", ORDINARY)
def test_other_files_are_not_encoded_text(name):
    assert count_pages(BytesIO(ORDINARY[name]), name).kind != "encoded_text"


@pytest.mark.parametrize("name", DECODED | WITH_UNREAD_CONTENT)
def test_the_local_parser_warns_of_attachments_and_undecoded_source(name):
    parsed = parse_locally(BytesIO((DECODED | WITH_UNREAD_CONTENT)[name]), name)
    assert WORDS in parsed.text
    assert len(parsed.warnings) == (name in WITH_UNREAD_CONTENT)


@pytest.mark.parametrize(("name", "magic"), [("a.docx", b"PK\x03\x04"), ("a.xls", b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1")])
def test_only_the_start_of_a_real_office_file_is_read(name, magic):
    content = BytesIO(magic + wiki_export() * 10)
    assert not detect_encoded_text(content, name)
    assert content.tell() <= HEAD_BYTES
