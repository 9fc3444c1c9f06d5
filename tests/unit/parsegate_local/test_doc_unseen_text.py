"""A DOC file is read as if its changes were accepted, and without its hidden text."""

import struct

import pytest

from tests.support.samples.local_parsing import parse
from tests.support.samples.office import ole
from tests.support.samples.old_word import DELETED, HIDDEN, IN_TABLE, ROW_END, formatted_doc, style


def text_of(*runs, **options):
    parsed = parse(formatted_doc(*runs, **options), "a.doc")
    assert parsed.warnings == ()
    return parsed.text


def row(first, second, properties=b""):
    return (
        (f"{first}\x07", properties, IN_TABLE),
        (f"{second}\x07", properties, IN_TABLE),
        ("\x07", properties, ROW_END),
    )


@pytest.mark.parametrize("encoding", ["utf-16-le", "cp1252"])
@pytest.mark.parametrize("properties", [DELETED, HIDDEN])
def test_deleted_and_hidden_text_is_left_out(properties, encoding):
    runs = "The rent is ", ("400", properties), "450. Pets are ", ("not ", properties), "allowed.\r"
    assert text_of(*runs, encoding=encoding) == "The rent is 450. Pets are allowed."


@pytest.mark.parametrize(
    "properties",
    [b"\x01\x08\x01", b"\x00\x08\x00", b"\x3c\x08\x80", b"\x70\x68\x00\x08\x01\x00"],
    ids=["inserted", "switched off", "as its style", "a colour with the same bytes"],
)
def test_other_text_stays(properties):
    assert text_of("Pets are ", ("not ", properties), "allowed.\r") == "Pets are not allowed."


def test_an_emoji_does_not_shift_a_deletion():
    assert text_of("🙂 a", ("🙂b", DELETED), "c\r") == "🙂 ac"


@pytest.mark.parametrize("modifier", [0x0182, 0x01B8], ids=["deleted", "hidden"])
def test_a_fast_save_can_mark_a_whole_piece(modifier):
    assert text_of("Pets are ", "not ", "allowed.\r", modifier=modifier) == "Pets are allowed."


def test_styles_hide_text_unless_a_run_shows_it():
    styles = style(), style(HIDDEN), style(base=1), style(HIDDEN, is_paragraph=False)
    first = "One", (" secret", b"\x30\x4a\x03\0"), "\r"
    second = "Advice", ("Two", b"\x3c\x08\x81"), ("\r", b"", b"\x02\0")
    assert text_of(*first, *second, styles=styles) == "One\nTwo"


def test_a_deleted_end_joins_two_paragraphs():
    assert text_of("Pay ", ("now.\rOr ", DELETED), "later.\r") == "Pay later."


def test_text_does_not_run_on_into_a_table():
    assert text_of("Fees", ("\r", DELETED), *row("a", "b"), *row("c", "d"), "End\r") == "Fees\na\tb\nc\td\nEnd"


def test_a_deleted_row_goes_and_an_emptied_cell_keeps_its_column():
    emptied = ("e", DELETED), *row("", "f")
    assert text_of(*row("a", "b"), *row("c", "d", DELETED), *emptied, "End\r") == "a\tb\n\tf\nEnd"


def test_a_deleted_footnote_goes():
    assert text_of("Rent", ("\x02", DELETED), " is due\x02\r", notes=["Old", "New"]) == "Rent is due[1]\n[1] New"


def test_a_field_with_a_hidden_start_does_not_show_its_code():
    assert text_of("Page ", ("\x13", HIDDEN), " PAGE \x141\x15 of 2\r") == "Page 1 of 2"


def test_damaged_formatting_gets_a_warning_and_the_text_stays():
    content = bytearray(formatted_doc("Text\r"))
    struct.pack_into("<I", content, content.index(b"\xec\xa5\xc1\0") + 0xFA, 10**6)
    parsed = parse(bytes(content), "a.doc")
    assert (parsed.text, len(parsed.warnings)) == ("Text", 1)


def test_a_file_without_tables_has_no_formatting_to_warn_of():
    stream = bytearray(1024) + b"Text\r"
    struct.pack_into("<H22xII44xI", stream, 0, 0xA5EC, 1024, 1029, 5)  # where its text is, and how long
    parsed = parse(ole({"WordDocument": bytes(stream)}), "a.doc")
    assert (parsed.text, len(parsed.warnings)) == ("Text", 1)  # only that of its headers
