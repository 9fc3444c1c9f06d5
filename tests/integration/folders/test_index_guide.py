"""The program in the guide "Keep an index current"."""

import os
import re
import runpy
import sqlite3
from contextlib import closing
from hashlib import sha256
from pathlib import Path

import pytest

from tests.integration.folders.drives import edit, write
from tests.support.samples.documents import new_pdf
from tests.support.system.file_host import FileHost, stored

GUIDE = Path(__file__).parents[3] / "docs/guides/index-a-folder.md"
FLAGS = ("--format", "markdown", "--format", "json", "--prune", "--json")


@pytest.fixture
def night(site, history):
    """Run the guide's command and its program, and return the index."""
    [program] = re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    Path("apply.py").write_text(program)

    def run(*flags, output="parsed"):
        Path("changes.jsonl").write_text(site.run("parse", "drive", "-o", output, *FLAGS, *flags).stdout)
        runpy.run_path("apply.py")
        with closing(sqlite3.connect("index.db")) as index:
            return index.execute("SELECT source, page, markdown FROM pages ORDER BY source, page").fetchall()

    return run


def write_pdf(path, *pages):
    pdf = new_pdf()
    pdf.set_font("Helvetica")
    for text in pages:
        pdf.add_page()
        pdf.cell(text=text)
    Path(path).parent.mkdir(exist_ok=True)
    Path(path).write_bytes(pdf.output())


def test_the_index_follows_the_folder_however_its_path_is_spelt(night):
    write("drive/hr/leave.txt", "drive/old.txt")
    night("--mode", "local")
    Path("drive/old.txt").unlink()
    Path("link").symlink_to("parsed")
    for output in (str(Path("parsed").absolute()), "link", "drive/../parsed/"):
        edit("drive/hr/leave.txt")
        rows = night("--mode", "local", output=output)

    assert rows == [("drive/hr/leave.txt", 1, Path("parsed/hr/leave.md").read_text().strip())]


def test_each_page_can_be_cited_and_a_shorter_version_leaves_none_behind(night):
    write_pdf("drive/rules.v2.pdf", "Leave is granted.", "Travel is repaid.")
    assert night("--mode", "local") == [
        ("drive/rules.v2.pdf", 1, "Leave is granted."),
        ("drive/rules.v2.pdf", 2, "Travel is repaid."),
    ]

    write_pdf("drive/rules.v2.pdf", "Nothing is granted.")
    assert night("--mode", "local") == [("drive/rules.v2.pdf", 1, "Nothing is granted.")]


@pytest.mark.parametrize("flags", [(), FLAGS], ids=["only Markdown", "the guide's flags"])
def test_the_first_night_indexes_a_run_by_hand_for_free(night, site, flags):
    write("drive/a.txt", "drive/b.txt")
    site.run("parse", "drive", "-o", "parsed", *flags)
    billed = site.billed()

    assert [source for source, _, _ in night()] == ["drive/a.txt", "drive/b.txt"]
    assert site.billed() == billed


def test_a_change_that_a_run_by_hand_has_printed_reaches_the_index(night, site):
    write("drive/a.txt")
    night("--mode", "local")
    Path("drive/a.txt").write_text("A newer text.")
    site.run("parse", "drive", "-o", "parsed", *FLAGS, "--mode", "local")

    assert night("--mode", "local") == [("drive/a.txt", 1, "A newer text.")]


def test_odd_names_and_a_failed_file_do_not_stop_the_program(night):
    write(os.fsdecode(b"drive/caf\xe9.txt"), "drive/it's.items.txt")
    Path("drive/empty.pdf").touch()

    assert [source for source, _, _ in night("--mode", "local")] == ["drive/caf?.txt", "drive/it's.items.txt"]


@pytest.fixture
def host(monkeypatch):
    monkeypatch.setenv("PARSEGATE_PRIVATE_HOSTS", "127.0.0.1")
    write("drive/a.txt")
    with FileHost() as running:
        running.files["/get.txt"] = stored("A price list.")
        yield running


def test_urls_that_differ_in_their_query_have_their_own_sources_also_in_an_earlier_index(night, host):
    urls = [f"{host.url}/get.txt?id={number}" for number in (3, 4)]
    night(*urls, "--mode", "local")
    with closing(sqlite3.connect("index.db")) as index, index:
        index.execute("UPDATE pages SET source = ? WHERE source LIKE 'http%'", [f"{host.url}/get.txt?********"])

    sources = [source for source, _, _ in night(*urls, "--mode", "local")]

    endings = sorted(sha256(query).hexdigest()[:12] for query in (b"id=3", b"id=4"))
    assert sources == ["drive/a.txt", *(f"{host.url}/get.txt?********#{ending}" for ending in endings)]


def test_a_url_leaves_the_index_once_all_its_files_are_deleted(night, host):
    night(f"{host.url}/get.txt", "--mode", "local")
    for path in ("parsed/get.md", "parsed/get.json"):
        assert len(night("--mode", "local")) == 2
        Path(path).unlink()

    assert [source for source, _, _ in night("--mode", "local")] == ["drive/a.txt"]
