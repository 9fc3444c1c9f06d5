"""A page that the parser is likely to misread is paid for, and a similar one that it reads well is kept."""

import textwrap

import pytest

from tests.support.samples import expensive_pdfs
from tests.support.samples.drawn_pages import LEASE, RENT, box, kept, line, lines, paragraph, pdf, reasons, shown, text
from tests.support.samples.local_parsing import parse

PROSE = paragraph(60, 100, " ".join([LEASE, RENT] * 2))


@pytest.mark.parametrize(
    ("prices", "reason"),
    [(["10p per sheet", "free"], "table"), (["Ten", "Free"], "plain_text"), (["Free"], "plain_text")],
    ids=["joined", "apart", "one line"],
)
def test_a_cell_whose_lines_belong_to_those_of_its_neighbour(prices, reason):
    rules = b"".join(box(60, top, 380, 0.5) for top in (300, 320, 360))
    rules += b"".join(box(left, 300, 0.5, 60) for left in (60, 200, 360, 440))
    header = text(65, 314, "Document") + text(205, 314, "Form") + text(365, 314, "Price")
    row = text(65, 335, "Lease") + lines(205, 335, ["Hard copy", "Web site"]) + lines(365, 335, prices)
    assert reasons(pdf(PROSE + rules + header + row)) == [reason]


def test_line_numbers_that_stay_in_the_sentences_are_paid_for():
    texts = [*(f"Room {letter} Has Been Inspected" for letter in "ABCDEFGHIJKLMN"), *textwrap.wrap(LEASE, 60)]
    numbers = [str(number) for number in range(21, 21 + len(texts))]
    assert reasons(pdf(lines(40, 200, numbers) + lines(80, 200, texts))) == ["layout"]


@pytest.mark.parametrize(("has_box", "reason"), [(True, "layout"), (False, "plain_text")])
def test_a_sentence_that_runs_into_the_next_column_past_a_box(has_box, reason):
    left = lines(
        60, 200, [*textwrap.wrap(f"{LEASE} {RENT} {LEASE}", 45), "The owner shall give the tenant a copy of the"]
    )
    aside = paragraph(320, 200, RENT, width=45, font="T") if has_box else b""
    right = paragraph(320, 300 if has_box else 200, f"report on the state of the rooms. {LEASE}", width=45)
    assert reasons(pdf(left + aside + right)) == [reason]


@pytest.mark.parametrize(("is_added", "reason"), [(True, "layout"), (False, "plain_text")])
def test_a_hyphen_in_an_address_that_is_drawn_like_those_which_split_words(is_added, reason):
    start = "The long-term plan for the rooms is at https://example.org/plans/43cc-979a-dfc"
    drawing = line(
        60, 300, shown("The owner shall give the tenant notice in good time of each yearly inspec"), shown("-")
    )
    drawing += line(
        60, 314, shown("tion of the rooms, and shall afterwards send a copy of the written agree"), shown("-")
    )
    drawing += text(60, 328, "ment on the repairs.")
    drawing += line(60, 360, shown(start), shown("-")) if is_added else text(60, 360, f"{start}-")
    drawing += text(60, 374, "24d784c08.pdf for all to read.")
    assert reasons(pdf(PROSE + drawing)) == [reason]


@pytest.mark.parametrize(("rest", "reason"), [("en einddatum", "layout"), ("datum", "plain_text")])
def test_a_hyphen_before_a_conjunction_of_another_language(rest, reason):
    prose = paragraph(60, 100, " ".join([LEASE, RENT] * 14), size=7, pitch=8)
    ending = lines(60, 700, ["In het contract staat voor elke kamer van het huis een vaste begin-", f"{rest} vermeld."])
    assert reasons(pdf(prose + ending)) == [reason]


@pytest.mark.parametrize("text_left", [60, 260])
def test_a_page_that_begins_in_mid_sentence_under_a_running_header_is_kept(text_left):
    header = text(60, 40, "Handbook for members of the club", size=9)
    header += text(60, 52, "Chapter 2 Joining and leaving", size=9, font="B")
    body = paragraph(text_left, 100, f"remains in force until the end of the month. {LEASE}", width=55)
    assert reasons(pdf(header + text(530, 40, "14", size=9) + body)) == ["plain_text"]


CLOSING = "the owner may end this lease with one month's notice, and may keep the deposit."
LONG_ITEM = "keeps an animal in the rooms without the written consent of the owner or of an agent"


@pytest.mark.parametrize(
    ("item", "pitch"),
    [
        (["keeps an animal in the rooms without the written consent of the owner,"], 20),
        ([f"{LONG_ITEM},"], 20),
        ([LONG_ITEM], 20),
        (["keeps an animal in the rooms,"], 14),
        ([LONG_ITEM, LONG_ITEM], 14),
    ],
    ids=["spaced", "full line", "no comma", "short line", "hanging lines"],
)
def test_the_words_that_close_a_list_are_a_paragraph_of_their_own(item, pitch):
    drawing = text(60, 300, "If the tenant") + text(80, 320, "(a)") + text(104, 320, "pays the rent late; or")
    drawing += text(80, 320 + pitch, "(b)") + lines(104, 320 + pitch, item)
    drawing += text(60, 306 + 2 * pitch + 14 * len(item), CLOSING)
    assert kept(pdf(PROSE + drawing)).markdown.endswith(f"{item[-1]}\n\n{CLOSING}")


def test_an_indented_item_that_wraps_to_the_margin_stays_whole():
    drawing = text(80, 300, f"(b) {LONG_ITEM},") + text(60, 314, "unless it is a guide dog.")
    assert kept(pdf(PROSE + drawing)).markdown.endswith("of an agent, unless it is a guide dog.")


@pytest.mark.parametrize(
    ("covered", "excluded"),
    [
        (["damage to the roof by a storm or", "a fire"], ["damage to fences and gates in a", "storm"]),
        (["damage to the roof by a storm or", "a fire"], ["damage to fences"]),
        (["damage to the roof"], ["damage to fences"]),
    ],
)
def test_a_ruled_table_with_one_row_keeps_its_cells(covered, excluded):
    rules = b"".join(box(60, top, 360, 0.5) for top in (300, 340))
    rules += b"".join(box(left, 300, 0.5, 40) for left in (60, 240, 420))
    page = kept(pdf(PROSE + rules + lines(65, 315, covered) + lines(245, 315, excluded)))
    assert f"| {' '.join(covered)} | {' '.join(excluded)} |" in page.markdown


def test_struck_out_code_is_marked_and_doubted():
    listing = lines(60, 300, ["retries = 3;", "verify_peer = false;", "timeout = 30;"], font="M")
    content = pdf(PROSE + listing + box(60, 310.5, 133, 0.6))
    parsed = parse(content, "a.pdf")
    assert "retries = 3;\n~~verify_peer = false;~~\ntimeout = 30;" in parsed.markdown
    assert (len(parsed.warnings), reasons(content)) == (1, ["layout"])


@pytest.mark.parametrize(
    ("catalog", "reason"),
    [
        (b"/Collection<</View/D>>", "omitted_content"),
        (b"/NeedsRendering true/AcroForm<</Fields[]/XFA 3 0 R>>", "form"),
        (b"/AcroForm<</Fields[]/XFA 3 0 R>>", "plain_text"),
        (b"/Names<</EmbeddedFiles<</Names[(a.xml)<</F(a.xml)/EF<</F 3 0 R>>>>]>>>>", "plain_text"),
    ],
    ids=["portfolio", "dynamic form", "static form", "attachment"],
)
def test_a_page_that_only_stands_in_for_the_document_is_paid_for_or_gets_a_warning(catalog, reason):
    content = pdf(PROSE, catalog=catalog, objects=[expensive_pdfs.stream(b"", b"<xdp/>")])
    assert reasons(content) == [reason]
    assert len(parse(content, "a.pdf").warnings) == (reason != "plain_text")
