"""A file's content decides the extension under which it is uploaded."""

from io import BytesIO

import pytest

from domain.job.document_extensions import has_document_extension
from llamaparse.file_names import with_extension
from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.formats.documents import DocumentReader
from llamaparse.simulator.formats.pages import UnreadableDocument
from parsegate_local.file_types.file_extension import detect_extension
from tests.support.samples import office

OPENDOCUMENT = "application/vnd.oasis.opendocument"
CONTENTS = {
    "pdf": b"%PDF-1.7\n",
    "png": b"\x89PNG\r\n\x1a\n",
    "jpg": b"\xff\xd8\xff\xe0",
    "svg": b'<?xml version="1.0"?>\n<svg/>',
    "html": b"<!DOCTYPE html><p>Hello",
    "xml": b'<?xml version="1.0"?><invoice/>',
    "rtf": b"{\\rtf1 Hello}",
    "txt": b"a,b\n1,2\n",
    "docx": office.archive({"word/document.xml": ""}),
    "xlsx": office.archive({"xl/workbook.xml": ""}),
    "pptx": office.archive({"ppt/presentation.xml": ""}),
    "epub": office.archive({"mimetype": "application/epub+zip", "META-INF/container.xml": ""}),
    "odt": office.archive({"mimetype": f"{OPENDOCUMENT}.text"}),
    "ods": office.archive({"mimetype": f"{OPENDOCUMENT}.spreadsheet"}),
    "fods": f'<?xml version="1.0"?><office:document office:mimetype="{OPENDOCUMENT}.spreadsheet"/>'.encode(),
    "doc": office.doc("Hello"),
    "ppt": office.ppt(2),
    "xls": office.ole({"Workbook": bytes(5000)}),
}


@pytest.mark.parametrize("extension", CONTENTS)
def test_the_extension_is_detected_from_the_content(extension):
    assert detect_extension(BytesIO(CONTENTS[extension])) == extension
    assert has_document_extension(with_extension("Report v1.2", extension))


@pytest.mark.parametrize("content", [b"\0\1\2\3", CONTENTS["docx"][:40], CONTENTS["doc"][:600]], ids=len)
def test_unknown_and_damaged_files_have_no_extension(content):
    assert detect_extension(BytesIO(content)) is None


@pytest.mark.parametrize("name", ["pdf", "Report v1.2", "Invoice 7.123", "Mr. Smith", "report.", "download.php"])
def test_names_without_a_document_extension(name):
    assert not has_document_extension(name)


def test_a_long_name_keeps_room_for_the_extension():
    assert with_extension("a" * 255, "docx") == "a" * 250 + ".docx"


@pytest.mark.parametrize("name", ["minutes", "Report v1.2"])
@pytest.mark.parametrize("content", [b"Some notes.", office.docx(office.word_text("Hello"))], ids=["text", "docx"])
def test_the_simulator_fails_text_and_office_files_without_an_extension(tmp_path, name, content):
    path = tmp_path / "upload"
    path.write_bytes(content)
    with pytest.raises(UnreadableDocument) as caught:
        DocumentReader(10, 1000).read(path, name, ParseParams(tier="fast", version="latest"))
    assert caught.value.reason == "UNSUPPORTED_FILE_TYPE"
