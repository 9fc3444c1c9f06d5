"""Source code, logs, and text files that are large."""

import io
import tarfile

import pytest

from parsegate_local.file_types.file_kind import MAX_TEXT_BYTES
from parsegate_local.text import delimited
from parsegate_local.web import reader
from parsegate_local.writing import clean_text
from tests.support.samples.local_parsing import one_page, parse, refused
from tests.support.samples.markdown_syntax import RENDERER, shown


@pytest.mark.parametrize(
    ("name", "source"),
    [
        ("index.php", "<!DOCTYPE html>\n<html>" + "<p>Cart</p>" * 1000 + "<?php echo total($cart); ?>"),
        ("list.jsp", "<html><% for (Item item : items) { %>"),
        ("base.jinja", "<html><script>add()</script>{{ total }}"),
        ("Icon.svelte", "<svg><path d={shape} /></svg>"),
        ("notes.md", "<html>\n\n# Title"),
        ("fix.patch", "From: a@example.com\nMIME-Version: 1.0\n\n-old\n+new"),
    ],
    ids=lambda value: value[:12],
)
def test_source_file_is_returned_as_it_is(name, source):
    assert one_page(source, name).text == source


def test_page_saved_under_the_name_of_its_script_is_a_web_page():
    assert one_page("<html><h1>Cart</h1>", "index.php").markdown == "# Cart"


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("service.log", b"line one\0\0\0line two\n"),
        ("service.log.1", b"\0" * 20_000 + b"line one\nline two\n"),
        ("syslog", b"line one\n" + b"\0" * 4096 + b"line two\n"),
        ("build.log", b"line one\n" + "line two\r\n".encode("utf-16-le") + b"\n" * 30),
    ],
    ids=lambda value: str(value[:12]),
)
def test_log_with_null_bytes_is_text(name, content):
    assert one_page(content, name).text == "line one\nline two"


def test_binary_format_with_text_in_it_is_not_text():
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        member = tarfile.TarInfo("notes")
        member.size = 5000
        tar.addfile(member, io.BytesIO(b"line\n" * 1000))
    assert refused(archive.getvalue(), "backup") == "UNSUPPORTED_FILE_TYPE"


@pytest.mark.parametrize("name", ["a.txt", "a.csv", "a.md", "a.html"])
def test_text_past_the_limit_is_refused(name):
    assert refused(b"x" * (MAX_TEXT_BYTES + 1), name) == "DOCUMENT_TOO_LARGE"


def test_result_does_not_depend_on_the_size_of_blocks(monkeypatch):
    text = "# a\r\n\x1b[32mb\x1b[0m\n---\n\n> é\n" * 5
    whole = one_page(text)
    monkeypatch.setattr(clean_text, "BLOCK_CHARACTERS", 3)
    assert one_page(text) == whole


def test_header_is_as_wide_as_a_late_row():
    lines = one_page("a,b\n" + "1,2\n" * 2500 + "1,2,3\n", "a.csv").markdown.split("\n")
    assert (lines[0], lines[-1], len(lines)) == ("| a | b |  |", "| 1 | 2 | 3 |", 2503)


def test_table_with_too_many_lines_is_returned_as_text(monkeypatch):
    monkeypatch.setattr(delimited, "MAX_LINES", 2)
    assert one_page("a,b\n1,2\n3,4\n", "a.csv").text == "a,b\n1,2\n3,4"


@pytest.fixture
def small_trees(monkeypatch):
    monkeypatch.setattr(reader, "SMALL_PAGE_CHARACTERS", 100)
    monkeypatch.setattr(reader, "MAX_TREE_CHARACTERS", 200)


@pytest.mark.usefixtures("small_trees")
def test_inline_pictures_and_scripts_do_not_count_towards_a_pages_size():
    bulk = "A" * 1000
    page = f'<h1>Title</h1><img alt="Logo" src="data:image/png;base64,{bulk}"><script>{bulk}</script><p hidden>No</p>'
    parsed = parse(page, "a.html")
    assert (parsed.markdown, parsed.warnings) == ("# Title\n\n![Logo]()", ())


@pytest.mark.usefixtures("small_trees")
@pytest.mark.parametrize("block_characters", [5, 1000])
def test_page_too_large_for_a_tree_is_plain_text_with_a_warning(monkeypatch, block_characters):
    monkeypatch.setattr(clean_text, "BLOCK_CHARACTERS", block_characters)
    page = (
        '<style>p {}</style><!-- no --><p title="a > b">1 < 2 &amp;\n <b>bold</b> <ruby>東<rt>とう</ruby>京</p>'
        + "<table>"
        + "<tr><td>a</td><td></td><td>c</td></tr>" * 9
    )
    parsed = parse(page, "a.html")
    assert parsed.text == "1 < 2 & bold 東京" + "\na\t\tc" * 9
    assert len(parsed.warnings) == 1


@pytest.mark.parametrize(
    "text",
    [
        "120*80*60 cm",
        "a *long\nstretch* of __init__, `x` and ~~y~~",
        r"\\server\share\_old &amp; <name> [a](b)",
        "[1]: http://a.example",
        "a | b\n--|--\n1 | 2 | 3",
        "Total\n=====\n42.",
    ],
)
def test_plain_text_is_rendered_as_it_was_written(text):
    page = one_page(text, "notes.txt")
    assert (page.text, shown(page.markdown)) == (text, [text])
    assert shown(one_page(f"Subject: Sizes\n\n{text}", "notes.eml").markdown)[-1] == text


def test_plain_text_is_escaped_only_where_it_must_be():
    harmless = "Name: ____  2 * 3 < 7, snake_case, C:\\Users\n\n    a*b*c\n\n- one\n  two\n\n1. three"
    assert one_page(harmless, "notes.txt").markdown == harmless
    assert shown(one_page("- > 5 mm\n\n    a*b*c", "notes.txt").markdown) == ["> 5 mm", "a*b*c"]


@pytest.mark.parametrize("name", ["main.py", "main.py.txt", "data.xml"])
def test_source_code_with_markup_is_fenced_instead_of_escaped(name):
    source = '# Sizes\ndef __init__(*a, **b):\n    return "\\"<x>```"'
    [block] = RENDERER.parse(one_page(source, name).markdown)
    assert (block.type, block.content) == ("fence", f"{source}\n")
