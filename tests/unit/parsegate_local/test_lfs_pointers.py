"""Which files count as pointers of Git LFS."""

from io import BytesIO

import pytest

from domain.errors import RequestRejected
from parsegate_local.estimates.page_count import count_pages
from parsegate_local.estimates.upper_bounds import estimate_unreadable
from tests.support.samples.non_documents import GUIDE_TO_POINTERS, POINTER

EXTENSION = b"\next-0-crypt sha256:" + b"1f" * 32
POINTERS = {
    "plain": POINTER,
    "no final line break": POINTER.strip(),
    "CRLF": POINTER.replace(b"\n", b"\r\n"),
    "BOM": b"\xef\xbb\xbf" + POINTER,
    "UTF-16": POINTER.decode().encode("utf-16"),
    "extension": POINTER.replace(b"\noid", EXTENSION + b"\noid"),
    "hawser": POINTER.replace(b"git-lfs.github", b"hawser.github"),
    "git-media": POINTER.replace(b"https://git-lfs.github.com/spec/v1", b"http://git-media.io/v/2"),
}
TEXTS = {
    "prose before": GUIDE_TO_POINTERS,
    "prose after": POINTER + b"that is all there is to a pointer\n",
    "code block": b"```\n" + POINTER + b"```\n",
    "indented": b"".join(b"    " + line for line in POINTER.splitlines(keepends=True)),
    "placeholder": POINTER.replace(b"7a" * 32, b"HASH"),
    "only the version": POINTER.splitlines()[0],
    "two pointers": POINTER * 2,
}


@pytest.mark.parametrize("count", [count_pages, estimate_unreadable])
@pytest.mark.parametrize("name", ["a.docx", "a.pdf", "a.txt", "model"])
@pytest.mark.parametrize("form", POINTERS)
def test_a_pointer_is_rejected_under_any_name(count, name, form):
    with pytest.raises(RequestRejected) as raised:
        count(BytesIO(POINTERS[form]), name)
    assert raised.value.reason == "lfs_pointer"


@pytest.mark.parametrize("form", TEXTS)
def test_a_text_about_pointers_is_counted(form):
    assert count_pages(BytesIO(TEXTS[form]), "a.md").kind == "text"
