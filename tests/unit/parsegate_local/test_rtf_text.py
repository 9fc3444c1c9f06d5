"""An RTF document keeps its words apart, and is read from its first brace to its last."""

import pytest

from tests.support.samples.local_parsing import parse

MEMO = rb"{\rtf1\ansi The lift is out of order.\par}"


@pytest.mark.parametrize("tab", ["pmartabql", "pmartabqc", "pmartabqr", "pindtabql", "pindtabqc", "pindtabqr"])
def test_an_alignment_tab_separates_words(tab):
    content = rf"{{\rtf1{{\header Study 12\{tab} 2026\par}}Page{{\ptabldot\{tab}}}3\par}}"
    assert parse(content, "a.rtf").text == "Study 12 2026\nPage 3"


@pytest.mark.parametrize("name", ["a.rtf", "a.doc", "download"])
@pytest.mark.parametrize("before", [b"\r\n", b"\xef\xbb\xbf", b"\0\0\0"])
def test_blanks_before_the_first_brace_are_no_text(before, name):
    assert parse(before + MEMO, name).text == "The lift is out of order."


def test_other_bytes_before_it_are_no_text_under_its_own_name():
    content = b"Content-Type: text/rtf\r\n\r\n" + MEMO
    assert parse(content, "a.rtf").text == "The lift is out of order."
    assert parse(content, "a.txt").text.endswith(MEMO.decode())


@pytest.mark.parametrize("after", [b"\r\n\0\xff\xfe8$DM", b"<html>{a} b</html>", b"} \r\n"])
def test_bytes_after_the_last_brace_are_no_text(after):
    assert parse(MEMO + after, "a.rtf").text == "The lift is out of order."


@pytest.mark.parametrize("name", ["a.rtf", "notes.txt"])
def test_plain_words_after_the_last_brace_are_kept(name):
    parsed = parse(MEMO + b"\r\nTake the stairs.\r\n\0", name)
    assert parsed.text == "The lift is out of order.\nTake the stairs."
    assert not parsed.warnings


@pytest.mark.parametrize("content", [b"The template is " + MEMO, MEMO + b"<p>Take the stairs.</p>"])
def test_text_around_the_document_is_not_left_out_without_a_warning(content):
    assert any("outside" in warning for warning in parse(content, "a.rtf").warnings)


@pytest.mark.parametrize("content", [b"\xef\xbb\xbf\r\n" + MEMO + b"}\r\n\x1a", MEMO + b"\0\xff\xfe8$DM"])
def test_padding_around_the_document_gets_no_warning(content):
    assert not parse(content, "a.rtf").warnings


@pytest.mark.parametrize(
    "content",
    [
        rb"{\rtf1{\b One}} two\par}junk",
        rb"{\rtf1{\b One}} two}",
        rb"{\rtf1{\b One} two",
        rb"{\rtf1{\b One}} \fs20 two",
        rb"{\rtf1{\b One}}\tab two",
    ],
)
def test_a_brace_too_many_or_too_few_loses_no_text(content):
    assert parse(content, "a.rtf").text.split() == ["One", "two"]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_document_that_was_saved_as_unicode_text_is_read(encoding):
    assert parse(r"{\rtf1\ansi Caf\'e9 in Łódź\par}".encode(encoding), "a.rtf").text == "Café in Łódź"


def test_a_document_that_ends_anywhere_before_its_last_brace_gets_a_warning():
    start = rb"{\rtf1\ansi The tenant may"
    rest = rb" {\b sublet} the caf\'e9 \{B\}\\{\*\blob\bin2 }}}\par}"
    for length in range(len(rest)):
        parsed = parse(start + rest[:length], "a.rtf")
        assert parsed.text.startswith("The tenant may")
        assert ["cut off" in warning for warning in parsed.warnings] == [True]


@pytest.mark.parametrize(
    "content",
    [MEMO[:-5] + bytes(5), rb"{\rtf1{\b The lift}} is {\i out}\i0  of order."],
    ids=["filled with zeros", "after a brace too many"],
)
def test_other_documents_without_their_end_get_the_warning_too(content):
    parsed = parse(content, "a.rtf")
    assert parsed.text == "The lift is out of order."
    assert ["cut off" in warning for warning in parsed.warnings] == [True]


@pytest.mark.parametrize("inner", [rb"\{", rb"\\\{", rb"{\\}", rb"{\*\blob\bin3 {{{}", rb"{\*\blob\bin1 \}"])
def test_a_brace_in_text_or_in_binary_data_opens_no_group(inner):
    parsed = parse(rb"{\rtf1 One %b two}" % inner, "a.rtf")
    assert (parsed.text[-3:], parsed.warnings) == ("two", ())
