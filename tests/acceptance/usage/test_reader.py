"""LlamaIndex's real reader against a running Parsegate. Importing it takes seconds, so one process runs every case."""

import json
import subprocess
from pathlib import Path

import pytest

from gateway.llamacloud.reader.options import OPTIONS
from tests.support.docs.compatibility_page import listed
from tests.support.provider.simulator_control import body_of, make_pdf, rich_pdf
from tests.support.system.processes import Program
from tests.support.system.raw_server import RawServer, answering, reply

SESSION = Path(__file__).with_name("reader_session.py")
PNG, ZIP = "\x89PNG", "PK\x03\x04"
NOT_CONSTRUCTOR_ARGUMENTS = {
    "from_python_package",
    "guess_xlsx_sheet_names",
    "input_s3_path",
    "input_url",
    "presentation_skip_embedded_data",
}


@pytest.fixture(scope="module")
def got(reader_python, tmp_path_factory):
    folder = tmp_path_factory.mktemp("reader")
    rich = rich_pdf(folder / "rich.pdf")
    make_pdf(folder / "scanned.pdf", ["apple", None, "cherry"])
    moved = answering(reply(302, "", headers={"Location": "/files/7"}))
    settings = {"PARSEGATE_PRIVATE_HOSTS": "127.0.0.1"}
    with (
        RawServer(moved, answering(reply(200, rich.read_bytes(), "application/pdf"))) as source,
        Program("up", "--simulator", "--port", "0", folder=folder, environment=settings) as up,
    ):
        url = up.ready_url()
        token = (folder / "parsegate-data" / "admin-token").read_text().strip()
        command = [reader_python, SESSION, url, token, folder, f"{source.url}/my%20report.pdf"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_load_data_gives_one_document_for_each_page(got):
    first, second, third = got["default"]
    assert len({first, second, third, ""}) == 4
    assert got["url"] == got["partitioned"] == got["default"]
    assert got["selected"] == [first, third]
    assert len(got["fast"]) == 3
    apple, failed, cherry = (text.strip() for text in got["failed_page"])
    assert (body_of(apple), failed, body_of(cherry)) == ("apple", "", "cherry")


def test_a_refused_option_raises_with_its_name(got):
    assert "structured_output" in got["refusal"]


def test_images_tables_and_the_spreadsheet_are_downloaded(got):
    sync = got["sync"]
    assert sync["images"] == sync["saved"] == [PNG] * 6
    assert sync["image_pages"] == [1, 1, 2, 2, 3, 3]
    assert (sync["xlsx"], sync["xlsx_data"], sync["again"]) == ([ZIP], "PK", 3)
    tables = [item for page in sync["pages"] for item in page["items"] if item["type"] == "table"]
    assert sync["tables"] == [table["csv"] for table in tables] != []
    assert got["async"] == {"documents": 6, "images": 6, "charts": [], "xlsx": 1, "image_documents": 6}


def test_a_job_result_has_the_pages_details(got):
    page = got["sync"]["pages"][0]
    details = ("width", "height", "printedPageNumber", "pageHeaderMarkdown", "pageFooterMarkdown")
    assert [name for name in details if not page[name]] == []
    heading = next(item for item in page["items"] if item["type"] == "heading")
    assert (heading["lvl"], heading["bBox"]["w"] > 0) == (1, True)
    assert heading["value"] in heading["lines"][0]["md"]
    assert all(heading["value"] in text for text in got["sync"]["whole"])


def test_the_compatibility_page_lists_the_readers_options_and_methods(got):
    assert set(listed("Reader options")) == set(got["options"]) | NOT_CONSTRUCTOR_ARGUMENTS
    assert set(OPTIONS) >= NOT_CONSTRUCTOR_ARGUMENTS
    methods = set(listed("Reader methods"))
    assert methods <= set(got["methods"])
    assert {name for name in got["methods"] if not {name, name.removeprefix("a")} & methods} == {
        "client_context",
        "model_post_init",
    }
