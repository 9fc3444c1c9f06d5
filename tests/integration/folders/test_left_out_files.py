"""What the commands do with non-documents, pointers of Git LFS and lists in ``--exclude``."""

import json
from pathlib import Path

import pytest

from tests.integration.folders.history import start_spending
from tests.support.samples.non_documents import POINTER, SETTINGS


@pytest.fixture(autouse=True)
def files(site, history):
    start_spending(site)
    history.write("in/a.pdf")
    history.write("in/HR/b.pdf")


def uploads(site, *arguments, status=0):
    before = len(site.provider_jobs())
    outcome = site.run(*arguments)
    assert outcome.status == status, outcome.output
    return sorted(job.name for job in site.provider_jobs()[before:])


def test_a_pointer_fails_under_a_documents_name_and_is_left_out_under_another(site):
    Path("in/model.bin").write_bytes(POINTER)
    assert uploads(site, "parse", "in", "-o", "out") == ["a.pdf", "b.pdf"]
    Path("in/c.docx").write_bytes(POINTER)
    assert uploads(site, "parse", "in", "-o", "out", status=1) == []
    assert uploads(site, "parse", "in/model.bin", "--mode", "real", status=1) == []
    assert sorted(path.name for path in Path("out").rglob("*.md")) == ["a.md", "b.md"]

    quote = json.loads(site.run("quote", "in", "--json").output)
    assert [file["path"] for file in quote["left_out"]] == ["in/c.docx", "in/model.bin"]


def test_a_quote_without_a_server_prices_no_non_document_but_its_copy_under_a_documents_name(site):
    for name in ("in/prod.env", "in/rows.json", "in/z.txt"):
        Path(name).write_bytes(SETTINGS)
    quote = json.loads(site.run("quote", "in", "--json").output)
    assert [file["path"] for file in quote["left_out"]] == ["in/prod.env", "in/rows.json"]
    assert (quote["documents"], quote["copies"]) == (3, [])
    assert site.run("quote", "in/prod.env", "--offline").status == 0


@pytest.mark.parametrize("count", [1, 51], ids=["one request", "several requests"])
def test_the_servers_quote_agrees(site, count):
    paths = [f"in/{number}.env" for number in range(count)]
    for path in paths:
        Path(path).write_bytes(SETTINGS)
    quote = json.loads(site.run("quote", *paths, "--json").output)
    assert {(file["kind"], file["credits"]) for file in quote["files"]} == {("non_document", 0)}


def test_exclude_ignores_letter_case(site):
    assert uploads(site, "parse", "in", "-o", "out", "--exclude", "hr") == ["a.pdf"]


@pytest.mark.parametrize(
    "command",
    [
        "parse in -o out",
        "compare in -o report.html",
        "quote in",
        "quote in --json",
        "quote in/a.pdf in/HR/b.pdf",
        "quote in/a.pdf in/HR/b.pdf --json",
    ],
)
def test_a_list_in_exclude_stops_the_command(site, command):
    assert uploads(site, *command.split(), "--exclude", "hr,legal", status=2) == []
