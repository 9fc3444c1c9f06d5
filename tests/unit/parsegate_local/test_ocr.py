"""Photos and scans are read correctly, or the result says that they were not."""

import io
import json
import random
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import pytest
from PIL import Image, ImageDraw, ImageFilter, ImageFont, ImageOps

from bench.scan_pages import TEXTS, noise, shadow
from domain.errors import DocumentRefused
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ocr.layout import draft_scan
from parsegate_local.pdf.ocr.leaders import restore_leaders
from parsegate_local.pdf.ocr.picture import cuts
from parsegate_local.pdf.ocr.reading import Reading, ReadLine, ReadWord
from parsegate_local.pdf.ocr.scanner import Scan
from parsegate_local.pdf.ocr.view import View
from parsegate_local.pdf.tessdata import installed_languages
from parsegate_local.pool import ParserPool
from parsegate_local.previews.page_image import draw_page
from tests.support.samples.local_parsing import SENTENCE, one_page, parse, refused, scan
from tests.support.samples.scans import HEIC, encoded, photo, scanned_pdf
from tests.support.waiting import until

ENGLISH = ("The water will be shut off on 14 March from nine", "until noon, so please fill some bottles before that.")
GERMAN = ("Die Kosten für die Prüfung der Türen trägt", "der Eigentümer, und sie sind nicht hoch.")
RUSSIAN = ("Ремонт стоит 1280 рублей и оплачивается", "собственником здания до конца года.")
CHINESE = ("本楼将于三月十四日上午九点停水，维修费", "用共计1280元，由业主承担。")
SYSTEM_FOLDER = (installed_languages().folder / "eng.traineddata").resolve().parent


@pytest.fixture(autouse=True)
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Only English is installed, until a test adds languages."""

    def link(*names: str) -> None:
        for name in names:
            (tmp_path / f"{name}.traineddata").symlink_to(SYSTEM_FOLDER / f"{name}.traineddata")

    monkeypatch.setenv("TESSDATA_PREFIX", str(tmp_path))
    link("eng")
    return link


def read(picture: Image.Image, *languages: str) -> tuple[str, tuple[str, ...]]:
    document = parse(encoded(picture), "a.png", languages=languages)
    return document.text, document.warnings


def tilted(picture: Image.Image, degrees: float) -> Image.Image:
    return picture.rotate(degrees, Image.Resampling.BICUBIC, expand=True, fillcolor=245)


def shaded(picture: Image.Image) -> Image.Image:
    return shadow(picture, 0.8, random.Random(1))


@pytest.mark.parametrize(
    "degrade",
    [
        pytest.param(lambda picture: tilted(picture, -25), id="tilted"),
        pytest.param(lambda picture: tilted(picture, 94), id="tilted on its side"),
        pytest.param(shaded, id="shaded"),
        pytest.param(lambda picture: ImageOps.invert(shaded(picture)), id="light on dark"),
    ],
)
def test_a_poor_photo_is_read_in_order(degrade) -> None:
    assert read(degrade(photo(*ENGLISH))) == ("\n".join(ENGLISH), ())


def test_a_scanned_pdf_is_straightened_and_evened_too() -> None:
    page = one_page(scanned_pdf(shaded(tilted(photo(*ENGLISH), 2))), "a.pdf")
    assert page.markdown == " ".join(ENGLISH)
    items = json.loads(page.items_json)
    (box,) = items["items"][0]["bbox"]
    assert 0 < box["x"] < box["x"] + box["w"] < items["page_width"]


def test_without_the_program_the_built_in_engine_reads(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert read(shaded(tilted(photo(*ENGLISH), 2))) == ("\n".join(ENGLISH), ())


@pytest.fixture(params=["program", "built-in"])
def engine(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "built-in":
        monkeypatch.setenv("PATH", str(tmp_path))


@pytest.mark.usefixtures("engine")
@pytest.mark.parametrize("degrees", [90, 180, 270])
def test_one_turned_line_is_read(degrees: int) -> None:
    assert read(tilted(scan(), degrees)) == (SENTENCE, ())


@pytest.mark.usefixtures("engine")
@pytest.mark.parametrize("degrees", [90, 180, 270])
def test_a_turned_page_is_read_in_order(degrees: int) -> None:
    lines = [line.strip() for line in TEXTS["eng"].splitlines()[5:]]
    assert read(tilted(photo(*lines), degrees)) == ("\n".join(lines), ())


def table() -> Image.Image:
    rows = [("Cover", "Limit", "Excess"), ("Fire", "250", "10"), ("Theft", "400", "25"), ("Glass", "175", "50")]
    picture = Image.new("L", (900, 320), 255)
    for y, row in enumerate(rows):
        for x, cell in enumerate(row):
            ImageDraw.Draw(picture).text((50 + 300 * x, 40 + 60 * y), cell, font=ImageFont.load_default(32))
    return picture


def test_a_scanned_table_keeps_its_rows() -> None:
    assert "| Theft | 400 | 25 |" in one_page(encoded(tilted(table(), 3)), "a.png").markdown


PRICES = [
    ("Item", "Count", "Price", "Note"),
    ("Oak plank", "4", "12.50", "Sold by the\nfull metre"),
    ("Hinge", "7", "8.00", ""),
    ("Door stop", "2", "3.20", "Rubber"),
    ("Wood glue", "9", "11.75", ""),
]


def ruled_table(size: int, rule_px: int, *, has_dark_header: bool = False) -> Image.Image:
    """`PRICES` in a grid, with letters of `size` pixels."""
    font = ImageFont.truetype("LiberationSans-Regular.ttf", size)
    xs = [size * ems for ems in (3, 14, 20, 27, 36)]
    ys = [size * ems for ems in (3, 5, 8, 10, 12, 14)]
    picture = Image.new("L", (40 * size, 17 * size), 255)
    pen = ImageDraw.Draw(picture)
    if has_dark_header:
        pen.rectangle((xs[0], ys[0], xs[-1], ys[1]), fill=70)
    for y, row in zip(ys, PRICES, strict=False):
        ink = 255 if has_dark_header and row is PRICES[0] else 0
        for x, cell in zip(xs, row, strict=False):
            pen.text((x + size / 2, y + size / 2), cell, font=font, fill=ink)
    for y in ys:
        pen.line((xs[0], y, xs[-1], y), fill=0, width=rule_px)
    for x in xs:
        pen.line((x, ys[0], x, ys[-1]), fill=0, width=rule_px)
    return picture


@pytest.mark.parametrize(
    "make",
    [
        pytest.param(lambda: ruled_table(18, 1), id="small"),
        pytest.param(lambda: ruled_table(42, 8), id="thick rules"),
        pytest.param(lambda: tilted(ruled_table(30, 2), 92), id="tilted on its side"),
        pytest.param(lambda: ruled_table(30, 2, has_dark_header=True), id="dark header"),
    ],
)
def test_a_table_with_a_grid_keeps_every_cell(make) -> None:
    lines = one_page(encoded(make()), "a.png").markdown.replace("<br>", " ").splitlines()
    del lines[1]
    assert lines == [f"| {' | '.join(row)} |".replace("\n", " ") for row in PRICES]


def test_a_cell_that_cannot_be_read_gets_a_warning() -> None:
    picture = ruled_table(30, 2)
    ImageDraw.Draw(picture).text((825, 255), "停水", font=ImageFont.truetype("wqy-microhei.ttc", 30))
    text, (warning,) = read(picture)
    assert ("Wood glue" in text, "table" in warning) == (True, True)


def test_a_later_frame_with_too_many_pixels_is_not_called_damaged(monkeypatch: pytest.MonkeyPatch) -> None:
    content = encoded(scan(), "TIFF", save_all=True, append_images=[Image.new("L", (900, 900))], compression="packbits")
    monkeypatch.setattr(Image, "MAX_IMAGE_PIXELS", 200_000)
    first, second = parse(content, "a.tif").pages
    assert (first.text, second.success, "pixels" in second.error) == (SENTENCE, False, True)


def test_a_line_that_the_engine_splits_at_a_bend_stays_in_order() -> None:
    def line(text: str, left: int, right: int, top: int, bottom: int) -> ReadLine:
        return ReadLine(left, top, right, bottom, [ReadWord(left, top, right, bottom, text, 0.9)], bottom - 4, 42)

    lines = [line("budget.", 1460, 1620, 465, 505), line("The committee agreed on the", 126, 1445, 476, 540)]
    view = View(Image.new("L", (1700, 600)), None, [], 32, is_on_its_side=False)
    draft = draft_scan(Scan(view, Reading(lines, ("eng",))), Box(0, 0, 850, 300))
    assert [line.text for line in draft.lines] == ["The committee agreed on the budget."]


def test_light_text_on_a_bar_is_read_with_faint_text_below_it() -> None:
    picture = Image.new("L", (600, 200), 255)
    pen = ImageDraw.Draw(picture)
    pen.rectangle((0, 0, 600, 60), fill=60)
    pen.text((20, 20), "Account settings and billing", font=ImageFont.load_default(16), fill=255)
    pen.text((20, 100), ENGLISH[0], font=ImageFont.load_default(16), fill=180)
    assert read(picture) == (f"Account settings and billing\n{ENGLISH[0]}", ())


def test_a_drawing_is_not_passed_off_as_a_letter() -> None:
    picture = Image.new("L", (300, 200), 255)
    ImageDraw.Draw(picture).ellipse((120, 60, 180, 140), outline=0, width=7)
    assert refused(encoded(picture), "a.png") == "NO_DATA_FOUND_IN_FILE"


@pytest.mark.parametrize(("lines", "degrees"), [(GERMAN, 0), (RUSSIAN, 180)], ids=["German", "Russian upside down"])
def test_an_installed_language_is_found(install, lines: tuple[str, ...], degrees: int) -> None:
    install("deu", "rus")
    assert read(tilted(photo(*lines), degrees)) == ("\n".join(lines), ())


@pytest.mark.tier("full")
def test_each_page_has_its_own_language(install, tmp_path: Path) -> None:
    install("deu", "rus", "chi_sim")
    (tmp_path / "jpn.traineddata").write_text("damaged")
    texts = (RUSSIAN, ENGLISH, CHINESE, GERMAN)
    document = parse(scanned_pdf(*(photo(*lines) for lines in texts)), "a.pdf")
    assert ([page.text for page in document.pages], document.warnings) == (list(map("\n".join, texts)), ())


def test_chinese_has_no_spaces_or_superscripts(install) -> None:
    install("chi_sim")
    assert parse(encoded(photo(*CHINESE)), "a.png", languages=["ch_sim"]).markdown == "".join(CHINESE)


def test_a_language_that_is_not_installed_gets_a_warning_with_its_package() -> None:
    _, (warning,) = read(photo(*GERMAN))
    assert "tesseract-ocr-deu" in warning


def test_a_named_language_is_not_overruled(install) -> None:
    install("deu")
    text, (warning,) = read(photo(*GERMAN), "en")
    assert ("für" in text, "PARSEGATE_OCR_LANGUAGES" in warning) == (False, True)


def test_a_page_of_nonsense_fails_and_the_others_are_kept() -> None:
    first, second = parse(scanned_pdf(photo(*CHINESE), photo(*ENGLISH)), "a.pdf").pages
    assert (first.success, first.text, second.text) == (False, "", "\n".join(ENGLISH))
    assert "PARSEGATE_OCR_LANGUAGES" in first.error


@pytest.mark.tier("full")
def test_dust_is_an_empty_page_and_one_unreadable_line_is_not() -> None:
    dusty = Image.new("L", (1700, 2200), 245)
    lone_line = dusty.copy()
    lone_line.paste(photo(CHINESE[0], size=22), (200, 200))
    chance = random.Random(1)
    for _ in range(60):
        ImageDraw.Draw(dusty).circle((chance.randrange(1700), chance.randrange(2200)), chance.randint(1, 3), fill=0)
    pages = parse(scanned_pdf(dusty, lone_line, photo(*ENGLISH)), "a.pdf").pages
    assert [(page.success, page.text) for page in pages[:2]] == [(True, ""), (False, "")]


@pytest.mark.tier("full")
@pytest.mark.parametrize(
    ("cause", "make"),
    [
        ("blurred", lambda: photo(*ENGLISH).filter(ImageFilter.GaussianBlur(4))),
        ("small", lambda: photo(*ENGLISH).reduce(5)),
        (
            "grainy",
            lambda: noise(ImageOps.colorize(photo(*ENGLISH), "#999", "#ddd").convert("L"), 0.6, random.Random(1)),
        ),
    ],
)
def test_a_poor_reading_names_its_cause(cause: str, make) -> None:
    try:
        _, (message,) = read(make())
    except DocumentRefused as refusal:
        message = str(refusal)
    assert cause in message


@pytest.mark.tier("full")
def test_a_stamp_does_not_hide_that_its_scan_was_not_read() -> None:
    document = parse(scanned_pdf(photo(*RUSSIAN, *RUSSIAN), stamp="ABC-000101"), "a.pdf")
    assert (document.text, len(document.warnings)) == ("ABC-000101", 1)


def test_heic_is_read_and_previewed() -> None:
    assert one_page(HEIC, "a.heic").text == "Due on Friday"
    assert Image.open(io.BytesIO(draw_page(io.BytesIO(HEIC), 1))).size == (224, 64)
    assert refused(HEIC[:-200], "a.heic") == "NO_DATA_FOUND_IN_FILE"


def test_a_long_picture_is_cut_between_its_lines() -> None:
    picture = photo(*ENGLISH * 20)
    rows = cuts(picture, 400)
    assert (rows[0], rows[-1], len(rows) > 5) == (0, picture.height, True)
    assert {picture.crop((0, row - 1, picture.width, row + 1)).getextrema() for row in rows[1:-1]} == {(245, 245)}


@pytest.mark.tier("full")
def test_a_screenshot_longer_than_tesseract_allows_is_read() -> None:
    picture = Image.new("L", (500, 34_000), 245)
    sentences = [f"Message {number} has arrived on time." for number in range(10, 20)]
    for index, sentence in enumerate(sentences):
        picture.paste(photo(sentence, size=15), (0, 3700 * index))
    assert read(picture) == ("\n".join(sentences), ())


@pytest.mark.tier("full")
def test_one_child_reads_large_photos_one_after_the_other() -> None:
    with closing(ParserPool(max_children=1)) as pool:
        assert "|" in pool.parse(io.BytesIO(encoded(table())), "a").markdown  # loads liteparse, which reserves memory
        for number, (kind, mode) in enumerate((("JPEG", "RGB"), ("JPEG", "RGB"), ("PNG", "RGBA"))):
            picture = Image.new(mode, (6048, 8064), "whitesmoke")
            picture.paste(photo(f"This is photo number {number}.", size=150), (500, 500))
            assert pool.parse(io.BytesIO(encoded(picture, kind)), "a").text == f"This is photo number {number}."


@pytest.fixture
def endless_program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Replace `tesseract` with a busy loop. Return the file in which each run notes its process id."""
    program = tmp_path / "tesseract"
    program.write_text(f"#!/bin/sh\necho $$ >> {tmp_path}/runs\nwhile :; do :; done\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("PARSEGATE_SANDBOX", "off")  # A confined program could not write that file.
    return tmp_path / "runs"


@pytest.mark.tier("full")
def test_a_busy_program_is_no_stall_and_ends_with_its_child(endless_program: Path) -> None:
    with ThreadPoolExecutor() as threads, closing(ParserPool(stall_s=2.0)) as pool:
        threads.submit(pool.parse, io.BytesIO(encoded(photo(*ENGLISH))), "a.png")
        until(endless_program.exists, 60)
        time.sleep(5)
        (pid,) = endless_program.read_text().split()
        assert is_running(pid)
    until(lambda: not is_running(pid), 10)


def is_running(pid: str) -> bool:
    with suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().split()[2] != "Z"
    return False


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("Genetics.....cscsseee een", "Human Genetics.... 97"),
        ("0.2.0... cece eee", "Human .... 97"),
        ("sees no scenes", "Human sees no scenes 97"),
        ("20.06.2026 ...", "Human 20.06.2026 ... 97"),
    ],
)
def test_only_a_misread_row_of_dots_is_restored(words: str, expected: str) -> None:
    unsure = [ReadWord(0, 0, 9, 30, text, 0.1) for text in words.split()]
    line = ReadLine(
        0, 0, 9, 30, [ReadWord(0, 0, 9, 30, "Human", 0.9), *unsure, ReadWord(0, 0, 9, 30, "97", 0.9)], 30, 40
    )
    restore_leaders(line)
    assert line.text == expected
