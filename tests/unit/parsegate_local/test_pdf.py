"""The local parser reads the layout of PDFs, and scans and images with OCR."""

import cProfile
from pathlib import Path

import pytest
from PIL import Image

from domain.errors import DocumentRefused
from domain.job.options import LANGUAGES
from parsegate.demo.documents import SAMPLES, sample_path
from parsegate_local.pdf.tessdata import choose_languages, installed_languages
from tests.support.samples import expensive_pdfs
from tests.support.samples.documents import new_pdf
from tests.support.samples.local_parsing import SENTENCE, composed, one_page, parse, pdf_of, refused, scan, typed
from tests.support.samples.scans import encoded


def bare_pdf(drawing: bytes) -> bytes:
    """A page of these drawing commands; without a table of objects, which PDFium makes by itself."""
    return (
        b"%%PDF-1.7\n1 0 obj<</Type/Catalog/Pages 2 0 R>>endobj\n2 0 obj<</Type/Pages/Count 1/Kids[3 0 R]>>endobj\n"
        b"3 0 obj<</Type/Page/Parent 2 0 R/MediaBox[0 0 600 800]/Contents 4 0 R/Resources<</Font<</F1 5 0 R>>>>>>endobj"
        b"\n4 0 obj<</Length %d>>stream\n%b\nendstream endobj\n"
        b"5 0 obj<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>endobj\ntrailer<</Size 6/Root 1 0 R>>\n"
    ) % (len(drawing), drawing)


def mixed_pdf() -> bytes:
    """Text, a scan, an empty page, a scan of an empty sheet, and a scan with a stamp."""
    pdf = new_pdf()
    for picture, text in ((None, "readable"), (scan(), ""), (None, ""), (scan(""), ""), (scan(), "Exhibit 7")):
        pdf.add_page(format=(100, 50))
        pdf.set_font("Helvetica", size=8)
        if picture:
            pdf.image(picture, x=0, y=0, w=100)
        if text:
            pdf.text(10, 45, text)
    return bytes(pdf.output())


@pytest.fixture
def without_ocr(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TESSDATA_PREFIX", str(tmp_path))


def test_headings_paragraphs_lists_and_tables() -> None:
    pdf = new_pdf()
    pdf.add_page()
    typed(pdf, "The whole", size=22, gap=3)
    typed(pdf, "The first paragraph has a line that is long enough for it to wrap,", "and another one.", gap=8)
    typed(pdf, "- apples", "- pears", gap=8)
    with pdf.table([("Cover", "Limit"), ("Fire", "250"), ("Theft", "40")], width=90, align="LEFT"):
        pass
    page = one_page(bytes(pdf.output()), "a.pdf")
    assert page.markdown.split("\n\n")[:4] == [
        "# The whole",
        "The first paragraph has a line that is long enough for it to wrap, and another one.",
        "- apples\n- pears",
        "| Cover | Limit |\n| --- | --- |\n| Fire | 250 |\n| Theft | 40 |",
    ]
    assert page.text.endswith("Cover Limit\nFire 250\nTheft 40")


@pytest.mark.parametrize("indent", [20, 40])
def test_numbered_clauses_are_paragraphs_and_not_a_table(indent: int) -> None:
    pdf = new_pdf()
    pdf.add_page()
    pdf.set_font("Helvetica", size=10)
    lines = (
        "The tenant shall keep the rooms in good order and shall report",
        "any damage to the owner within ten days of it.",
    )
    for clause in range(4):
        pdf.text(20, 30 + 10 * clause, f"5.{clause + 1}.")
        for number, line in enumerate(lines):
            pdf.text(indent if number else 40, 30 + 10 * clause + 5 * number, line)
    markdown = one_page(bytes(pdf.output()), "a.pdf").markdown
    assert markdown.split("\n\n") == [f"5.{clause}. {' '.join(lines)}" for clause in range(1, 5)]


def test_a_table_with_numbered_rows_stays_a_table() -> None:
    pdf = new_pdf()
    pdf.add_page()
    pdf.set_font("Helvetica", size=10)
    with pdf.table([("No.", "Task"), ("1.", "Check the roof."), ("2.", "Clean the gutter."), ("3.", "Paint it.")]):
        pass
    assert "| 2. | Clean the gutter. |" in one_page(bytes(pdf.output()), "a.pdf").markdown


def test_running_headers_and_footers_are_kept() -> None:
    pdf = new_pdf()
    for month in ("January", "February", "March", "April", "May"):
        pdf.add_page()
        pdf.set_font("Helvetica", size=10)
        pdf.text(20, 12, "Statement for account 77-A")
        pdf.text(20, 120, f"Nothing was paid in {month}.")
        pdf.text(20, 288, "Balance carried forward 120.00")
    pages = parse(bytes(pdf.output()), "a.pdf").pages
    assert {(page.markdown[:9], page.markdown[-6:]) for page in pages} == {("Statement", "120.00")}


def test_field_values_without_an_appearance_are_included() -> None:
    widget = b"<</Type/Annot/Subtype/Widget/F 4/Rect[200 %d 300 %d]%b>>"
    fields = (
        b"/FT/Tx/T(claim)/V(CL-90417)",
        b"/FT/Tx/T(pin)/Ff 8192/V(hidden)",
        b"/FT/Btn/T(urgent)/V/Yes/AS/Yes/AP<</N<</Yes 4 0 R>>>>",
    )
    content = composed(
        b"BT /F1 12 Tf 50 700 Td (Claim form) Tj ET",
        *(widget % (600 - 50 * index, 620 - 50 * index, field) for index, field in enumerate(fields)),
        catalog=b"/AcroForm<</NeedAppearances true/Fields[5 0 R 6 0 R 7 0 R]>>",
        page=b"/Annots[5 0 R 6 0 R 7 0 R]",
    )
    page = one_page(content, "a.pdf")
    for text in (page.text, page.markdown):
        assert (text.count("CL-90417"), "[x] urgent" in text, "hidden" in text) == (1, True, False)


def test_chinese_lines_are_joined_without_spaces() -> None:
    lines = ("本保险合同承保因火灾爆炸雷击造成的房屋", "损失以及室内财产的直接损失。")
    drawing = b" ".join(b"<%b> Tj 0 -15 Td" % line.encode("utf-16-be").hex().encode() for line in lines)
    font = (
        b"/Subtype/Type0/BaseFont/STSong-Light/Encoding/UniGB-UCS2-H/DescendantFonts[<</Subtype/CIDFontType0"
        b"/BaseFont/STSong-Light/CIDSystemInfo<</Registry(Adobe)/Ordering(GB1)/Supplement 2>>>>]"
    )
    page = one_page(composed(b"BT /F1 12 Tf 50 700 Td %b ET" % drawing, font=font), "a.pdf")
    assert (page.markdown, page.text) == ("".join(lines), "\n".join(lines))


def test_right_to_left_lines_keep_their_order() -> None:
    """The letters a to z are mapped to Hebrew ones, and drawn from the left as in any PDF."""
    font = b"/Subtype/Type1/BaseFont/Helvetica/ToUnicode 5 0 R"
    mapping = expensive_pdfs.stream(b"", b"begincmap 1 beginbfrange <61> <7a> <05d0> endbfrange endcmap")
    drawing = b"BT /F1 12 Tf 300 700 Td (.cba) Tj 0 -14 Td (.fed) Tj ET"
    page = one_page(composed(drawing, mapping, font=font), "a.pdf")
    assert page.markdown == page.text == "\u05d0\u05d1\u05d2.\n\u05d3\u05d4\u05d5."


@pytest.mark.parametrize("lines", [("A hyphen-", "ated word, as hyphenated as"), ("In ILSVRC-", "2010 it won")])
def test_a_word_broken_at_a_line_end_is_joined(lines: tuple[str, ...]) -> None:
    text = one_page(pdf_of(lines), "a.pdf").text
    assert text in {"A hyphenated word, as hyphenated as", "In ILSVRC-2010 it won"}


def test_a_damaged_page_keeps_its_place() -> None:
    content = composed(b"BT /F1 12 Tf 50 700 Td (readable) Tj ET").replace(b"1/Kids[", b"2/Kids[9 0 R ")
    assert [(page.success, page.text) for page in parse(content, "a.pdf").pages] == [(False, ""), (True, "readable")]


def test_a_pdf_with_a_misleading_start_is_not_handed_to_a_converter() -> None:
    assert one_page(b"\0" * 40 + pdf_of(("readable",)), "a.docx").text == "readable"


def test_pdf_word_split_across_pages_is_not_joined_to_the_page_number() -> None:
    pdf = new_pdf()
    pdf.add_page()
    pdf.set_font("Helvetica", size=11)
    pdf.text(20, 200, "Every position is a simple, position-")
    pdf.text(100, 280, "2")
    assert one_page(bytes(pdf.output()), "a.pdf").text == "Every position is a simple, position-\n2"


def test_a_pdf_that_only_its_owner_may_change_is_read() -> None:
    pdf = new_pdf()
    pdf.set_encryption(owner_password="the owner")
    pdf.add_page()
    typed(pdf, "for all to read")
    assert one_page(bytes(pdf.output()), "a.pdf").text == "for all to read"


def test_pdf_with_non_finite_glyph_positions_is_read() -> None:
    """A huge letter spacing makes the glyph coordinates non-finite."""
    large, small = b"3" + b"0" * 38, b"0." + b"0" * 31 + b"1"
    nowhere = b"BT /F1 12 Tf %b Tc 1 100 2%b %b 1000000 700 Tm (some words) Tj ET" % (large, b"0" * 19, small)
    assert one_page(bare_pdf(b"BT /F1 12 Tf 50 700 Td (some words) Tj ET"), "a.pdf").text == "some words"
    assert one_page(bare_pdf(b"BT /F1 12 Tf 50 700 Td (on the page) Tj ET " + nowhere), "a.pdf").text == "on the page"


def test_pdf_line_parsing_is_not_quadratic() -> None:
    def count_calls(lines):
        drawing = b"BT /F1 4 Tf 5 790 Td " + (b"(" + b"an " * 100 + b") Tj 0 -4 Td ") * lines + b"ET"
        with cProfile.Profile() as profile:
            page = one_page(bare_pdf(drawing), "a.pdf")
        assert page.text.count("an") == 100 * lines
        return sum(entry.callcount for entry in profile.getstats())

    count_calls(10)  # fills the caches
    assert count_calls(80) < 6 * count_calls(20)


def test_scans_are_read_with_ocr() -> None:
    document = parse(mixed_pdf(), "a.pdf")
    assert [page.text for page in document.pages] == ["readable", SENTENCE, "", "", f"{SENTENCE}\nExhibit 7"]
    assert (document.failed_pages, document.warnings) == ((), ())


@pytest.mark.usefixtures("without_ocr")
def test_without_language_data_a_scan_fails_and_a_blank_page_does_not(tmp_path: Path) -> None:
    document = parse(mixed_pdf(), "a.pdf")
    assert [page.success for page in document.pages] == [True, False, True, True, True]
    assert "tesseract-ocr-eng" in document.pages[1].error
    assert document.pages[4].text == "Exhibit 7"
    assert ["pages 2, 5" in warning for warning in document.warnings] == [True]
    assert refused(encoded(scan(), "PNG"), "a.png") == "NO_DATA_FOUND_IN_FILE"
    assert list(tmp_path.iterdir()) == []


def test_the_requested_language_is_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "fra.traineddata").symlink_to(installed_languages().folder / "eng.traineddata")
    monkeypatch.setenv("TESSDATA_PREFIX", str(tmp_path))
    picture = encoded(scan(), "PNG")
    with pytest.raises(DocumentRefused, match="tesseract-ocr-chi-sim"):
        parse(picture, "a.png", languages=["ch_sim"])
    document = parse(picture, "a.png", languages=["fr", "de"])
    assert document.text == SENTENCE
    assert ["tesseract-ocr-deu" in warning for warning in document.warnings] == [True]


@pytest.mark.usefixtures("without_ocr")
def test_every_language_of_the_provider_has_a_tesseract_name() -> None:
    assert set(choose_languages(LANGUAGES).missing).isdisjoint(LANGUAGES)


def test_a_scanned_receipt_keeps_each_amount_beside_its_label() -> None:
    (receipt,) = (sample for sample in SAMPLES if sample.filename == "scanned-receipt.pdf")
    assert "Total 13.50" in one_page(sample_path(receipt).read_bytes(), "a.pdf").markdown.split("\n")


def test_each_frame_of_a_tiff_is_a_page() -> None:
    content = encoded(scan("First page"), "TIFF", save_all=True, append_images=[scan(""), scan("Third page")])
    assert [page.text for page in parse(content, "a.tif").pages] == ["First page", "", "Third page"]
    assert [page.page_number for page in parse(content, "a.tif", target_pages="3").pages] == [3]


def test_a_photo_is_turned_as_its_exif_tag_says() -> None:
    exif = Image.Exif()
    exif[0x0112] = 2  # mirrored, which trying each rotation would not undo
    assert one_page(encoded(scan().transpose(Image.Transpose.FLIP_LEFT_RIGHT), "JPEG", exif=exif), "a").text == SENTENCE


@pytest.mark.parametrize("angle", [90, 180])
def test_a_turned_scan_is_read(angle: int) -> None:
    assert one_page(encoded(scan().rotate(angle, expand=True), "PNG"), "a.png").text == SENTENCE


def test_widely_spaced_capitals_stay_in_their_words() -> None:
    drawing = b"BT /F1 12 Tf 50 700 Td 2 Tc (THE DIFFERENT LEVELS OF RIGOR) Tj ET"
    assert one_page(composed(drawing), "a.pdf").markdown.lstrip("# ") == "THE DIFFERENT LEVELS OF RIGOR"
