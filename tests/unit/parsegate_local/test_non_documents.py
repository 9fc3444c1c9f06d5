"""Which files count as non-documents."""

from io import BytesIO

import pytest

from parsegate_local.file_types.non_documents import detect_non_document
from tests.support.money import pdf
from tests.support.samples.non_documents import NON_DOCUMENTS, SETTINGS, keynote
from tests.support.samples.office import docx
from tests.support.samples.private_keys import pem, placeholder

OTHER_FORMS = {
    ".env": SETTINGS,
    "DATA.JSON": b"[]",
    "scan.json": b"%PDF-1.7\n",
    "rows.jsonl": b"{}\n{}\n",
    "wide.conf": SETTINGS.decode().encode("utf-16"),
    "SERVER.KEY": SETTINGS,
    "raw.key": bytes(range(32)),
    "key.pdf": pem().encode(),
    "web.config": b'<?xml version="1.0"?><configuration/>',
    "index.php": b"<html><?php $password = 1; ?></html>",
    "icon.vue": b"<svg></svg>",
}
TEXT_DOCUMENTS = {
    "prod.env.txt": SETTINGS,
    "notes.md": SETTINGS,
    "rows.csv": b"a,b\n",
    "feed.xml": b'<?xml version="1.0"?><feed/>',
    "guide.txt": f"A key looks like this:\n\n{placeholder()}".encode(),
    "export.dotx": b"<table><tr><td>1</td></tr></table>",
}
BY_CONTENT = {
    "pdf": lambda: pdf(1),
    "docx": lambda: docx(""),
    "keynote": keynote,
    "html": lambda: b"<!DOCTYPE html><p>Dear tenants",
    "rtf": lambda: rb"{\rtf1 Dear tenants}",
    "png": lambda: b"\x89PNG\r\n\x1a\n",
    "svg": lambda: b"<svg></svg>",
    "flat OpenDocument": lambda: b'<?xml version="1.0"?>\n<office:document xmlns:office="o"/>',
    "Word XML": lambda: b'<?xml version="1.0"?>\n<w:wordDocument xmlns:w="w"/>',
    "Excel XML": lambda: b'<Workbook xmlns="urn:schemas-microsoft-com:office:spreadsheet"/>',
}


@pytest.mark.parametrize("name", NON_DOCUMENTS | OTHER_FORMS)
def test_keys_json_and_text_without_a_documents_name_are_not_documents(name):
    assert detect_non_document(BytesIO((NON_DOCUMENTS | OTHER_FORMS)[name]), name)


@pytest.mark.parametrize("name", TEXT_DOCUMENTS)
def test_text_under_a_documents_name_is_not_searched_for_other_secrets(name):
    assert not detect_non_document(BytesIO(TEXT_DOCUMENTS[name]), name)


@pytest.mark.parametrize("name", ["contract", "Report v1.2", "download.bin", "slides.key"])
@pytest.mark.parametrize("kind", BY_CONTENT)
def test_a_document_with_a_wrong_name_stays_one(kind, name):
    assert not detect_non_document(BytesIO(BY_CONTENT[kind]()), name)
