"""The commands and the parser's limits work without Linux's own interfaces, as they must on macOS."""

import io
import shutil
import sys
from contextlib import closing
from pathlib import Path

import httpx
import pytest

from domain import system
from domain.errors import DocumentRefused
from parsegate.demo.documents import SAMPLES, sample_path
from parsegate_local.pool import ParserPool
from tests.support.samples.expensive_pdfs import nested_forms, packed_catalog
from tests.support.samples.scans import encoded, photo
from tests.support.system.processes import run_in
from tests.support.waiting import until

STAND_IN = Path(__file__).parents[2] / "support" / "without_linux"
MEMORY_BYTES = 300 * 1024 * 1024
NAMES = ("annual-report.pdf", "minutes.docx", "scanned-receipt.pdf")


@pytest.fixture(autouse=True)
def without_linux(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(STAND_IN))


@pytest.fixture
def documents(tmp_path):
    folder = tmp_path / "documents"
    folder.mkdir()
    for sample in SAMPLES:
        if sample.filename in NAMES:
            shutil.copy(sample_path(sample), folder)
    return folder


def succeed(program):
    assert program.wait(120) == 0, program.output
    assert "Traceback" not in program.output
    return program.output


def test_the_stand_in_takes_effect(tmp_path):
    assert "AttributeError" in run_in(tmp_path, sys.executable, "-c", "import os; os.sched_getaffinity").stderr
    assert "FileNotFoundError" in run_in(tmp_path, sys.executable, "-c", "open('/proc/self/statm')").stderr


@pytest.mark.slow
def test_demo(start_program):
    succeed(start_program("demo"))


def test_quote(start_program, documents):
    assert "3 files" in succeed(start_program("quote", str(documents)))


def test_parse_gives_the_same_results(start_program, documents, tmp_path):
    succeed(start_program("parse", str(documents), "-o", "out"))

    with closing(ParserPool()) as pool, pytest.MonkeyPatch.context() as patch:
        patch.delenv("PYTHONPATH")
        for path in documents.iterdir():
            (result,) = (tmp_path / "out").rglob(f"{path.stem}*.md")
            assert pool.parse(io.BytesIO(path.read_bytes()), path.name).pages[0].markdown in result.read_text()


def test_up(start_program, documents, tmp_path):
    up = start_program("up", "--port", "0")
    url = up.wait_for(r"ready on (http://\S+)")[1]
    token = (tmp_path / "parsegate-data" / "admin-token").read_text().strip()
    with httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token}"}, timeout=30) as http:
        job = http.post("/v1/documents", files={"file": (NAMES[0], (documents / NAMES[0]).read_bytes())})
        assert job.status_code == 202, job.text
        until(lambda: http.get(job.headers["Location"]).json()["state"] == "completed", 60)
    assert up.stop() == 0, up.output


def test_the_child_keeps_to_its_memory_limit(tmp_path):
    """The pool gets a new process, because a child cannot measure less than the peak that it inherits from pytest."""
    program = f"""
from contextlib import closing
from parsegate_local.pool import ParserPool
from parsegate_local.process import child_handle

child_handle.group_usage = lambda leader: []
with closing(ParserPool(memory_bytes={MEMORY_BYTES})) as pool:
    for name in ("small.pdf", "large.pdf"):
        with open(name, "rb") as content:
            print(name, pool.count(content, name).guessed)
"""
    (tmp_path / "small.pdf").write_bytes(packed_catalog(10))
    (tmp_path / "large.pdf").write_bytes(packed_catalog(600))
    assert run_in(tmp_path, sys.executable, "-c", program).stdout == "small.pdf False\nlarge.pdf True\n"


def test_the_child_keeps_to_its_time_limit():
    with closing(ParserPool(parse_s=1.5)) as pool:
        pages = pool.parse(io.BytesIO(nested_forms(between_good_pages=True)), "a.pdf").pages
    assert [page.success for page in pages] == [True, False, True]


@pytest.mark.slow
def test_the_ocr_program_keeps_to_the_memory_limit(tmp_path, monkeypatch):
    def no_proc(pid):
        raise FileNotFoundError

    program = tmp_path / "tesseract"
    program.write_text(f"#!{sys.executable} -S\nimport time\nheld = b'x' * {MEMORY_BYTES + 1}\ntime.sleep(600)\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(system, "_usage_from_proc", no_proc)
    with closing(ParserPool(memory_bytes=MEMORY_BYTES)) as pool, pytest.raises(DocumentRefused) as refusal:
        pool.parse(io.BytesIO(encoded(photo("A line of text"))), "a.png")
    assert refusal.value.reason == "DOCUMENT_TOO_LARGE"


def test_an_open_file_is_not_taken_for_another_at_its_path(tmp_path):
    (tmp_path / "opened").touch()
    (tmp_path / "other").touch()
    code = "from domain.system import *; print(real_path_of(os.open('opened', os.O_RDONLY), Path({!r})).name)"
    assert run_in(tmp_path, sys.executable, "-c", code.format("opened")).stdout == "opened\n"
    assert "other" not in run_in(tmp_path, sys.executable, "-c", code.format("other")).stdout
