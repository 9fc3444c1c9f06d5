"""The local parser reads PDFs, text, CSV and HTML: whole, in order, and without anything that is not in them."""

from collections.abc import Callable
from typing import Any, Final

import openpyxl
import pytest

from domain.errors import DocumentRefused, RequestRejected
from tests.support.samples.documents import TestDocument, make_documents
from tests.support.samples.local_parsing import one_page, parse, pdf_of, refused, saved

KINDS: Final = 12
TEXTS: Final = {
    "French": "Crème brûlée à la façon de l'hôtel : déjà goûté, très agréable, été passé à Besançon. Noël",
    "German": "Die Grüße der Gäste wären möglich gewesen; außerdem müssen die Schlüssel zurück. Größe über Köln.",
    "one German word": "Grüße",
    "Spanish": "El niño pidió más información sobre la póliza; ¿cuándo llegará el año próximo? La señora García",
    "Swedish": "Försäkringen gäller från måndag; skada på båten ersätts inte. Återkom före påsk, så går det.",
    "Polish": "Zażółć gęślą jaźń. Ubezpieczenie nie obejmuje szkód wyrządzonych przez powódź; płatność w styczniu.",
    "Czech": "Příliš žluťoučký kůň úpěl ďábelské ódy. Pojištění nekryje škody způsobené povodní.",
    "Russian": "Полис действует двенадцать месяцев. Страховая сумма составляет сто тысяч евро.",
    "Greek": "Το συμβόλαιο καλύπτει πυρκαγιά, πλημμύρα και κλοπή. Η ετήσια δόση είναι 240 ευρώ.",
    "Japanese": "これは文字コードの検出を確認するための日本語の文章です。",
    "Chinese": "这是一个用于检测字符编码的中文文本文件，内容很简单。",
}


def workbook_of(*cells: str) -> bytes:
    workbook = openpyxl.Workbook()
    workbook.remove(workbook.active)
    for cell in cells:
        workbook.create_sheet(f"sheet of {cell}")["A1"] = cell
    return saved(workbook)


@pytest.fixture(scope="module")
def documents(tmp_path_factory: pytest.TempPathFactory) -> list[TestDocument]:
    return make_documents(3 * KINDS, tmp_path_factory.mktemp("documents"), seed=7)


@pytest.mark.parametrize("kind", range(KINDS))
def test_every_word_comes_out_in_order_page_by_page(kind: int, documents: list[TestDocument]) -> None:
    for document in documents[kind::KINDS]:
        if document.failure is not None:
            assert refused(document.path.read_bytes(), document.filename) == document.failure
            continue
        pages = parse(document.path.read_bytes(), document.filename).pages
        assert [page.page_number for page in pages] == list(range(1, document.pages + 1))
        for page, tokens in zip(pages, document.tokens, strict=True):
            for text in (page.text, page.markdown):
                places = [text.find(token) for token in tokens]
                assert -1 not in places, document.filename
                assert places == sorted(places), document.filename


PAGED: Final[dict[str, Callable[[], bytes]]] = {
    "a.pdf": lambda: pdf_of(("one",), ("two",), ("three",)),
    "a.txt": lambda: b"one\ftwo\fthree\f",
    "a.xlsx": lambda: workbook_of("one", "two", "three"),
}


@pytest.mark.parametrize("name", PAGED)
@pytest.mark.parametrize(
    ("asked", "numbers"),
    [
        ({}, [1, 2, 3]),
        ({"max_pages": 2}, [1, 2]),
        ({"max_pages": 9}, [1, 2, 3]),
        ({"target_pages": "3,1"}, [1, 3]),
        ({"target_pages": "2-99"}, [2, 3]),
        ({"target_pages": "3", "max_pages": 1}, [3]),
    ],
)
def test_only_the_pages_asked_for_are_read(name: str, asked: dict[str, Any], numbers: list[int]) -> None:
    pages = parse(PAGED[name](), name, **asked).pages
    assert [page.page_number for page in pages] == numbers
    for page in pages:
        assert page.text.split()[-1] == ("one", "two", "three")[page.page_number - 1]


@pytest.mark.parametrize("name", PAGED)
def test_missing_or_invalid_target_pages_are_rejected(name: str) -> None:
    with pytest.raises(DocumentRefused, match="pages") as refusal:
        parse(PAGED[name](), name, target_pages="4")
    assert refusal.value.reason == "NO_DATA_FOUND_IN_FILE"
    with pytest.raises(RequestRejected):
        parse(PAGED[name](), name, target_pages="3-1")


@pytest.mark.parametrize(
    ("language", "encoding"),
    [
        *(("French", encoding) for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-32", "latin-1", "cp1252")),
        *((language, "latin-1") for language in ("German", "one German word", "Spanish", "Swedish")),
        *((language, "cp1250") for language in ("Polish", "Czech")),
        *(("Russian", "cp1251"), ("Russian", "koi8-r"), ("Greek", "cp1253")),
        *(("Japanese", "shift_jis"), ("Japanese", "euc-jp"), ("Chinese", "gb18030")),
    ],
)
@pytest.mark.parametrize("name", ["a.txt", "a.csv", "a.html", "a.md"])
def test_text_in_the_usual_encodings(language: str, encoding: str, name: str) -> None:
    written = TEXTS[language].replace(",", "").replace(";", "")  # or they would divide a CSV
    page = one_page((f"<p>{written}</p>" if name == "a.html" else f"{written}\n").encode(encoding), name)
    assert page.text == written


def test_a_cut_character_does_not_change_the_others() -> None:
    assert one_page("Grüße aus Köln, ü".encode()[:-1]).text == "Grüße aus Köln, \ufffd"


@pytest.mark.parametrize("declared", ["iso-8859-1", "latin1", "us-ascii", "windows-1252", "UTF-16", "nonsense", "idna"])
def test_cp1252_html_is_decoded_whatever_charset_it_declares(declared: str) -> None:
    page = f'<html><meta charset="{declared}"><p>don’t, Grüße</p>'.encode("cp1252")
    assert one_page(page, "a.html").text == "don’t, Grüße"


def test_plain_text_keeps_its_lines_and_invents_no_markdown() -> None:
    written = "A line\n# hash\n  > quoted\nTotal\n--\n===\n***\n+ plus\n- item\n1. one\n    #5"
    page = one_page(written + "\n")
    assert page.text == written
    assert page.markdown == (
        "A line\n\\# hash\n  \\> quoted\nTotal\n\\--\n\\===\n\\***\n\\+ plus\n- item\n1. one\n    #5"
    )


def test_markdown_stays_as_it_is() -> None:
    written = "# Title\n\n> quoted\n\n| a | b |\n| --- | --- |\n\n```\ncode\n```"
    page = one_page(written, "a.md")
    assert (page.text, page.markdown) == (written, written)


def test_ligatures_and_control_characters_are_normalized() -> None:
    assert one_page("\ufeffof\ufb01ce\u00a0hours co\u00adop\r\nnext\vline\u2028last\x01\u200b").text == (
        "office hours coop\nnext\nline\nlast"
    )


@pytest.mark.parametrize(
    ("written", "rows"),
    [
        ("a,b\n1,2\n", [["a", "b"], ["1", "2"]]),
        ("a;b\n1,5;2,5\n", [["a", "b"], ["1,5", "2,5"]]),
        ("12,5;13,1\n14,0;15,2\n", [["12,5", "13,1"], ["14,0", "15,2"]]),
        ("2026-01-01,INFO,a|b\n2026-01-02,WARN,c|d\n", [["2026-01-01", "INFO", "a|b"], ["2026-01-02", "WARN", "c|d"]]),
        ("a\tb\n1, 2\t3\n", [["a", "b"], ["1, 2", "3"]]),
        ("a|b\r\n1|2\r\n", [["a", "b"], ["1", "2"]]),
        ('a,b\n"x, ""y""",z\n', [["a", "b"], ['x, "y"', "z"]]),
        ("a,b\n\n,\n1,2,3\n4\n", [["a", "b"], ["1", "2", "3"], ["4"]]),
        ('a,b\n1,"it never ends\n2,3\n', [["a", "b"], ["1", '"it never ends'], ["2", "3"]]),
        ("only\none\ncolumn", [["only"], ["one"], ["column"]]),
    ],
)
def test_csv_cells(written: str, rows: list[list[str]]) -> None:
    assert one_page(written, "a.csv").text == "\n".join("\t".join(row) for row in rows)


def test_csv_as_a_table() -> None:
    written = '"name; short",value\n"two\nlines",a|b\nx\n'
    assert one_page(written, "a.csv").markdown == (
        "| name; short | value |\n| --- | --- |\n| two<br>lines | a\\|b |\n| x |"
    )
    assert one_page("x, y\tz\n1, 2\t3\n", "a.tsv").text == "x, y\tz\n1, 2\t3"


def test_a_csv_field_beyond_the_limit_is_given_as_text() -> None:
    page = one_page("x" * 140_000 + "\n# y", "a.csv")
    assert page.text == "x" * 140_000 + "\n# y"
    assert page.markdown.endswith("\n\\# y")


@pytest.mark.parametrize(
    ("written", "markdown"),
    [
        ("<h1>A &amp; B</h1><h3>C</h3><p>x <b>y</b> <i>z</i>&nbsp;&lt;&#8364;&gt; &bogus</p>", None),
        ("<ul><li>a<ul><li>b</ul><li>c</ul><ol><li>x<li>y</ol>", "- a\n  - b\n- c\n\n1. x\n2. y"),
        ("<table><tr><th>a|b<th>c<tr><td>1|2<td><p>3<p>4</table>", "| a\\|b | c |\n| --- | --- |\n| 1\\|2 | 3<br>4 |"),
        ("<dl><dt>T<dd>D<dt>U<dd>E</dl>", "T\n:   D\n\nU\n:   E"),
        ("<table><tr><td>1<td colspan=2>2</table>", "|  |  |  |\n| --- | --- | --- |\n| 1 | 2 |  |"),
        ("<p>one<p>two<div>three</span></div></b>", "one\n\ntwo\n\nthree"),
        ("<p>un<b>closed <i>mis</b>nested</i></p>after", "un**closed** ***mis***nested\n\nafter"),
        ("<title>T</title>a<header>b</header><main>c</main><nav>d</nav>", "T\n\na\n\nb\n\nc\n\nd"),
        ("<pre>\n  code\n    more\n\n</pre>", "```\n  code\n    more\n```"),
        ("<a href='x.html'>link</a> <img src='y.png' alt='seen'>", "[link](x.html) ![seen](y.png)"),
        (
            "<a href='javascript:x()'>a</a><a href='&#1;java&shy;script:x()'>b</a><img src='data:,z' alt='c'>",
            "ab![c]()",
        ),
        ("<video src='javascript:x()' poster='data:,z'>film</video>", "film"),
        ("no < tag, 1<2, <!-- <p>comment</p> --><![CDATA[cut]]>end <", "no < tag, 1<2, end <"),
        ("<?xml version='1.0'?><p>x</p><?php echo 1 ?>", "x"),
        ("<table><tr><th colspan='²'>a</table><ol start='½'><li>b</ol>", "| a |\n| --- |\n\n1. b"),
        (f"<h{'1' * 5000}># a</h>", "\\# a"),
    ],
)
def test_html_as_markdown(written: str, markdown: str | None) -> None:
    whole = "# A & B\n\n### C\n\nx **y** *z* <€> &bogus"
    assert one_page(written, "a.html").markdown == (whole if markdown is None else markdown)


def test_html_scripts_styles_and_comments_are_omitted() -> None:
    page = one_page(
        "<!DOCTYPE html><html><head><title>Seen</title><style>p {color: red}</style><script>a = '<p>no</p>'</script>"
        "</head><body><template><p>no</p></template><!-- no --><p>also seen</p><script>no()</script></body></html>"
    )
    assert page.text == page.markdown == "Seen\n\nalso seen"


def test_html_text_has_a_line_for_a_block_and_a_tab_for_a_cell() -> None:
    page = one_page("<h1>A</h1><p>b <b>c</b>\n d</p><table><tr><td>1</td><td>2</td></tr></table>", "a.htm")
    assert page.text == "A\n\nb c d\n\n1\t2"


@pytest.mark.parametrize("tag", ["p", "li", "tr", "td", "dd", "option"])
def test_html_without_end_tags_does_not_grow_deep(tag: str) -> None:
    """Deeper than the limit it would be given as text."""
    page = one_page("".join(f"<{tag}>{number}" for number in range(2 * 80)) + "<p><b>end</b>", "a.html")
    assert "**end**" in page.markdown


def test_html_too_deep_for_markdown_is_given_as_text() -> None:
    page = one_page("<div>" * 500 + "# deep", "a.html")
    assert (page.text, page.markdown) == ("# deep", "\\# deep")
