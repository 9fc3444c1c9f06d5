"""Japanese signs, quoted-printable lines and Base64 in e-mails."""

from base64 import b64encode, encodebytes

import pytest

from tests.support.samples.local_parsing import parse
from tests.support.samples.markdown_syntax import shown


def mail(body, charset="utf-8", transfer="8bit", subject="Fees", kind="plain"):
    headers = (
        f"From: a@example.org\nSubject: {subject}\nMIME-Version: 1.0\n"
        f"Content-Type: text/{kind}; charset={charset}\nContent-Transfer-Encoding: {transfer}\n\n"
    )
    return parse(headers.encode() + body, "a.eml")


def japanese_mail(raw, charset):
    return mail(raw, charset, subject=f"=?{charset}?B?{b64encode(raw).decode()}?=")


def jis(signs):
    return b"\x1b$B" + signs + "料金".encode("iso2022_jp").removeprefix(b"\x1b$B")


@pytest.mark.parametrize(
    ("charset", "raw"),
    [
        *((charset, jis(b"-!-j|b")) for charset in ("iso-2022-jp", "iso-2022-jp-2", "cp50220")),
        ("euc-jp", b"\xad\xa1\xad\xea\xfc\xe2" + "料金".encode("euc_jp")),
        ("shift_jis", "①㈱髙料金".encode("cp932")),
    ],
)
def test_the_japanese_signs_of_windows_are_read(charset, raw):
    parsed = japanese_mail(raw, charset)
    assert parsed.text.endswith("Subject: ①㈱髙料金\n\n①㈱髙料金")
    assert not parsed.warnings


@pytest.mark.parametrize("sign", [b")!", b"u!", b"\xb1", b"\x1b$(D-!\x1b$B"])
def test_an_unknown_sign_leaves_the_words_and_gives_a_warning(sign):
    parsed = japanese_mail(jis(sign), "iso-2022-jp")
    assert parsed.text.endswith("Subject: \ufffd料金\n\n\ufffd料金")
    assert parsed.warnings


@pytest.mark.parametrize("encoding", ["iso2022_jp", "utf-8", "cp932"])
def test_ordinary_and_mislabelled_japanese_is_read(encoding):
    words = "来月の倉庫の利用について、ご確認ください。-!"
    assert mail(words.encode(encoding), "iso-2022-jp").text.endswith(words)


@pytest.mark.parametrize("kind", ["plain", "html"])
@pytest.mark.parametrize("line_end", [b" \n", b" \t \r\n"])
def test_spaces_after_a_soft_line_break_split_no_number(line_end, kind):
    body = "Gebühr 1=".encode() + line_end + b"250 =E2=82=" + line_end + b"=AC= "
    assert mail(body, transfer="Quoted-Printable", kind=kind).text.endswith("Gebühr 1250 €")


@pytest.mark.parametrize(("transfer", "body"), [("quoted-printable", b"x =3D \n2=\n50"), ("7bit", b"x = \n250")])
def test_an_equals_sign_at_the_end_of_a_line_stays(transfer, body):
    assert mail(body, transfer=transfer).text.split()[-3:] == ["x", "=", "250"]


@pytest.mark.parametrize("between", [b"", b"\n", b" \r\n\r\n"])
@pytest.mark.parametrize("size", [1, 2, 13, 100])
def test_base64_that_was_encoded_in_pieces_is_read_whole(size, between):
    raw = " ".join(["Die Gebühr steigt auf 14 €."] * 9).encode()
    pieces = [encodebytes(raw[start : start + size]).strip() for start in range(0, len(raw), size)]
    parsed = mail(between.join(pieces), transfer="base64")
    assert parsed.text.endswith(raw.decode())
    assert not parsed.warnings


@pytest.mark.parametrize(
    "rest", [b"VGhlI", b"VGhl!IGZlZQ==", b"--\nVGhlIGxvY2tlciBmZWUgcmlzZXMg", b"\nJohn\n", b"\nTicket12\n"]
)
def test_a_later_piece_of_base64_that_is_uncertain_gets_a_warning(rest):
    parsed = mail(b"SGVsbG8=\n" + rest, transfer="base64")
    assert parsed.text.endswith("Hello")
    assert parsed.warnings


@pytest.mark.parametrize(
    "footer", [b"Sent through the list\n", b"=====\nhttps://example.org/?list=4\n", b"https://example.org/?id=YQ==\n"]
)
def test_a_footer_after_base64_is_not_decoded(footer):
    parsed = mail(b"SGVsbG8=\n\n" + footer, transfer="base64")
    assert parsed.text.endswith("Hello")
    assert not parsed.warnings


FOOTERS = [
    b"_______________\nRowers mailing list\nhttps://example.org/?list=4\n",
    b"-- \nSent through the list\n",
    b"Sent through the list\n",
    b"=====\nRowers mailing list\n",
    "Grüße vom Verein\n".encode(),
]


@pytest.mark.parametrize("between", [b"\n", b"\r\n\r\n"])
@pytest.mark.parametrize("footer", FOOTERS)
@pytest.mark.parametrize("amount", ["1", "14", "140"])
def test_base64_without_padding_is_decoded_without_its_footer(amount, footer, between):
    text = "The locker fee rises in March. " * 3 + f"It is then {amount} euros."
    parsed = mail(encodebytes(text.encode()).rstrip(b"=\n") + between + footer, transfer="base64")
    assert parsed.text.endswith(f"\n\n{text}")
    assert not parsed.warnings


@pytest.mark.parametrize(
    "body", [b"SGVsbG8h\n\nJohn\n", b"SGVsbG8hI\n", b"SGVsbG8h\n--\nVGhlIGxvY2tlciBmZWUgcmlzZXMg\n"]
)
def test_base64_without_padding_whose_end_is_uncertain_gets_a_warning(body):
    assert mail(body, transfer="base64").warnings


@pytest.mark.parametrize(
    "body",
    [b"VGhlIGZl\n\nZSByaXNl\n\ncyBub3cu\n", b"VGhlIGZl\nZSByaXNl!\n cyBub3cu\n", b"VGhlIGZl\nZSBy aXNl cyBub3cu\n"],
)
def test_stray_characters_in_base64_start_no_footer(body):
    parsed = mail(body, transfer="base64")
    assert parsed.text.endswith("The fee rises now.")
    assert not parsed.warnings


@pytest.mark.parametrize(
    "body",
    [
        b"VGhlIGZl\n!ZSByaXNlcyBub3cu\n",
        b"VGhlIGZl\nZSBy.aXNlcyBub3cu\n",
        b" VGhlIGZl\n Z.S.\n ByaXNlcyBub3cuICAgICAg\n",
    ],
)
def test_base64_with_a_line_that_looks_like_a_footer_is_not_cut(body):
    assert "The fee rises now." in mail(body, transfer="base64").text


def flowed(body):
    return mail(body.encode(), "utf-8; format=flowed").text.partition("\n\n")[2]


@pytest.mark.parametrize(
    "body", ["> Is it 14 euros? \nNo, 12.", ">> Is it 14? \n> No. \nYes.", "Ann wrote \n> Is it 14?", "-- \nAnn"]
)
def test_flowed_lines_of_different_quote_depth_and_signatures_do_not_join(body):
    assert flowed(body) == body


def test_the_flowed_lines_of_a_reply_join_each_other():
    assert flowed("> Is it 14? \nNo, it \nis still \n12.") == "> Is it 14? \nNo, it is still 12."


@pytest.mark.parametrize(
    "subject", ["Fix __init__", "_Urgent_", "~~90~~ 70", "R&amp;D", "2*3*4", "[a](b)", "<b>", "<a@b*c*>", "`a` C:\\*"]
)
def test_a_header_is_shown_as_it_was_written(subject):
    assert shown(mail(b"Hello", subject=subject).markdown)[1] == f"Subject: {subject}"


def test_an_address_in_a_header_stays_a_link():
    assert "Ask <_al_@my-shop.example>" in mail(b"Hello", subject="Ask <_al_@my-shop.example>").markdown
