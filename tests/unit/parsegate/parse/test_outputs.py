"""A new result replaces the files of the earlier one, but never a file that the user edited."""

import json
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import httpx
import pytest

from domain.errors import StoreUnavailable
from parsegate.cli.parse.record.manifest import VERSION, Entry, open_manifest
from parsegate.cli.parse.results.writer import FileFailed, Writer

ENTRY = Entry("a", "/in/a.pdf", "a.pdf")


def serve(_, path, params):
    """The result of a job is its id and the format."""
    return nullcontext(httpx.Response(200, text=f"{path.split('/')[3]} {params['format']}"))


@pytest.fixture
def manifest(tmp_path):
    with open_manifest(tmp_path, print) as opened:
        yield opened


def writer(manifest, *formats):
    return Writer(manifest, SimpleNamespace(stream=serve), formats, with_files=False)


def write(manifest, job_id, *formats, name="a"):
    entry = replace(ENTRY, name=name, source=name, job_id=job_id, outputs={})
    writer(manifest, *formats).write(entry)
    return entry


def texts(manifest):
    return {path.name: path.read_text() for path in manifest.folder.glob("[!.]*")}


def test_an_earlier_format_is_renewed_although_this_run_does_not_ask_for_it(manifest):
    write(manifest, "first", "markdown", "text")
    write(manifest, "second", "markdown")
    assert texts(manifest) == {"a.md": "second markdown", "a.txt": "second text"}


def test_an_edited_file_of_another_format_is_not_deleted(manifest):
    write(manifest, "first", "markdown", "text")
    (manifest.folder / "a.txt").write_text("Edited")
    write(manifest, "second", "markdown")
    assert texts(manifest) == {"a.md": "second markdown", "a.txt": "Edited"}


def test_a_file_that_was_edited_while_its_job_ran_is_not_replaced(manifest):
    write(manifest, "first", "markdown", "text")
    (manifest.folder / "a.md").write_text("Edited")
    with pytest.raises(FileFailed):
        write(manifest, "second", "markdown")
    assert texts(manifest) == {"a.md": "Edited", "a.txt": "first text"}


@pytest.mark.parametrize(("edit", "expected"), [(None, "paid text"), ("Edited", "Edited")])
def test_a_copy_brings_its_other_formats_unless_they_were_edited(manifest, edit, expected):
    source = write(manifest, "paid", "markdown", "text", name="b")
    write(manifest, "first", "markdown", "text", "json")
    if edit:
        (manifest.folder / "a.txt").write_text(edit)
    writer(manifest, "markdown").copy(source, ENTRY.with_job_of(source))
    assert texts(manifest) == {
        "a.md": "paid markdown",
        "a.txt": expected,
        "b.md": "paid markdown",
        "b.txt": "paid text",
    }


def test_the_output_folder_of_a_newer_release_is_refused(tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("parsegate.cli.parse.record.manifest.VERSION", VERSION + 1)
        with open_manifest(tmp_path, print):
            pass
    with pytest.raises(StoreUnavailable, match="newer"), open_manifest(tmp_path, print):
        pass


NOT_UPLOADED = "The file is parsed locally and is not uploaded, because "


@pytest.mark.parametrize(
    ("stored", "local_kind", "missing_pages"),
    [
        ({"warnings": ["Page 2 failed verification."]}, None, []),
        (
            {"warnings": [f"{NOT_UPLOADED}LlamaParse does not read e-mail, MHTML"]},
            "encoded_text",
            [],
        ),
        ({"warnings": [f"{NOT_UPLOADED}it is a private key, JSON, or plain text under a name"]}, "non_document", []),
        ({"warnings": [f"{NOT_UPLOADED}LlamaParse would cut a sheet that has over 64 KB of text."]}, "long_sheet", []),
        (
            {"warnings": ["The result is truncated: pages 5-7"], "remaining_pages": "5-7"},
            None,
            [5, 6, 7],
        ),
        ({"remaining_pages": "21-9999999"}, None, [21]),
        ({"warnings": ["The result is truncated after 3 pages, and the document may have more."]}, None, None),
        ({"warnings": ["1 page failed to parse. Retry the job"]}, None, None),
        ({"warnings": ["2 pages failed in the local parser; the JSON result has each page's error."]}, None, None),
    ],
)
def test_an_entry_of_version_4_gets_the_facts_that_its_warnings_held(stored, local_kind, missing_pages):
    entry = Entry.from_json(json.dumps({"name": "a", "source": "/in/a.pdf", "label": "a.pdf", **stored}))
    assert (entry.local_kind, entry.missing_pages) == (local_kind, missing_pages)
