"""Page counting: exact where possible, otherwise an upper bound that no parser exceeds."""

import io
import struct
import zipfile
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import docx
import openpyxl
import pptx
import pytest
from docx.shared import Inches
from hypothesis import given, settings
from hypothesis import strategies as st
from PIL import Image

from domain.errors import DocumentRefused, RequestRejected
from domain.job.documents import PageCount
from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.formats.documents import DocumentReader
from llamaparse.simulator.formats.pages import UnreadableDocument
from parsegate_local.estimates.page_count import count_pages
from parsegate_local.estimates.upper_bounds import UNKNOWN_MAX_PAGES, estimate_unreadable
from tests.support.samples.documents import TestDocument, make_documents, new_pdf
from tests.support.samples.local_parsing import parse, saved

KINDS: Final = {
    **dict.fromkeys(("pdf", "table_pdf", "column_pdf", "scan"), ("pdf", False)),
    **dict.fromkeys(("broken", "protected"), ("pdf", True)),
    **dict.fromkeys(("docx", "xlsx"), ("office", True)),
    **dict.fromkeys(("text", "markdown"), ("text", True)),
    "csv": ("csv", True),
    "html": ("html", True),
}
SUFFIXES: Final = (
    ".pdf",
    ".docx",
    ".xlsx",
    ".pptx",
    ".html",
    ".csv",
    ".tsv",
    ".txt",
    ".md",
    ".png",
    ".tif",
    ".doc",
    "",
)
READER: Final = DocumentReader(max_pages=100_000, max_page_text_bytes=64 * 1024)


def counted(content: bytes, name: str) -> PageCount:
    return count_pages(io.BytesIO(content), name)


def limit_of(count: PageCount) -> int:
    return count.pages + count.headroom


def simulated(path: Path, name: str) -> int:
    """The pages that the provider's simulator finds; 0 if it can't read the document."""
    with suppress(UnreadableDocument):
        return READER.read(path, name, ParseParams.model_validate({"tier": "fast", "version": "latest"})).total_pages
    return 0


def parsed_locally(content: bytes, name: str) -> int:
    """The pages that the local parser finds; 0 if it can't read the document."""
    with suppress(DocumentRefused):
        return len(parse(content, name).pages)
    return 0


def pdf_of(pages: int) -> bytes:
    pdf = new_pdf()
    for _ in range(pages):
        pdf.add_page()
    return bytes(pdf.output())


def picture(format_name: str, frames: int = 1, *, big_tiff: bool = False) -> bytes:
    output = io.BytesIO()
    more = {"big_tiff": True} if big_tiff else {}
    first, *others = (Image.new("L", (8, 8), number % 256) for number in range(frames))
    first.save(output, format_name, **({"save_all": True, "append_images": others} if frames > 1 else {}), **more)
    return output.getvalue()


def tiff(order: str, next_offsets: Sequence[int]) -> bytes:
    """Empty frames of a TIFF, six bytes each from byte 8; each says where the next one is."""
    content = {"<": b"II*\0", ">": b"MM\0*"}[order] + struct.pack(order + "L", 8)
    return content + b"".join(struct.pack(order + "HL", 0, offset) for offset in next_offsets)


@pytest.fixture(scope="module")
def documents(tmp_path_factory: pytest.TempPathFactory) -> list[TestDocument]:
    return make_documents(4 * len(KINDS), tmp_path_factory.mktemp("documents"), seed=11)


@pytest.mark.parametrize("pages", [1, 2, 40])
@pytest.mark.parametrize("name", ["a.pdf", "a.txt", "noname"])
def test_pdfs_are_counted(pages: int, name: str) -> None:
    assert counted(pdf_of(pages), name) == PageCount(pages, guessed=False, kind="pdf")


@pytest.mark.parametrize("format_name", ["PNG", "JPEG", "GIF", "BMP", "WEBP", "TIFF"])
@pytest.mark.parametrize("name", ["a.png", "a.pdf", "noname"])
def test_a_picture_is_one_page(format_name: str, name: str) -> None:
    assert counted(picture(format_name), name) == PageCount(1, guessed=False, kind="image")


@pytest.mark.parametrize("frames", [2, 5, 70])
@pytest.mark.parametrize("big_tiff", [False, True])
def test_the_frames_of_a_tiff_are_counted(frames: int, big_tiff: bool) -> None:
    content = picture("TIFF", frames, big_tiff=big_tiff)
    assert counted(content, "a.tif") == PageCount(frames, guessed=False, kind="image")


@pytest.mark.parametrize("order", ["<", ">"])
def test_a_tiff_of_either_byte_order(order: str) -> None:
    assert counted(tiff(order, [14, 20, 0]), "a.tiff") == PageCount(3, guessed=False, kind="image")


@pytest.mark.parametrize("order", ["<", ">"])
@pytest.mark.parametrize("next_offsets", [[8], [14, 8], [14, 14], [14, 20, 14], [14, 999], [0xFFFFFFFF], [14]])
def test_tiff_with_cyclic_or_out_of_range_offsets_is_estimated(order: str, next_offsets: list[int]) -> None:
    assert counted(tiff(order, next_offsets), "a.tiff") == PageCount(1, guessed=True, kind="image", headroom=1)


def test_a_tiff_cut_anywhere_is_counted_or_guessed() -> None:
    whole = picture("TIFF", 3)
    counts = [counted(whole[:length], "a.tif") for length in range(8, len(whole))]
    assert {count.kind for count in counts} == {"image"}
    assert all(count.pages == 3 if not count.guessed else limit_of(count) == 2 for count in counts)


def test_each_document_is_counted_or_has_a_ceiling_that_is_high_enough(documents: list[TestDocument]) -> None:
    for document in documents:
        content = document.path.read_bytes()
        count = counted(content, document.filename)
        assert (count.kind, count.guessed) == KINDS[document.kind], document.filename
        real = max(
            document.pages, simulated(document.path, document.filename), parsed_locally(content, document.filename)
        )
        if count.guessed:
            assert limit_of(count) > real, document.filename
        else:
            assert count.pages == real == document.pages, document.filename


LINE: Final = st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=60)


@given(
    lines=st.lists(LINE, max_size=30),
    times=st.integers(1, 80),
    joint=st.sampled_from(["\n", "\f", ",", "</p><p>", "<tr><td>", "\r\n\r\n"]),
    suffix=st.sampled_from([".txt", ".md", ".html"]),
    encoding=st.sampled_from(["utf-8", "utf-16", "latin-1"]),
)
@settings(max_examples=150, deadline=None)
def test_the_ceiling_of_a_text_is_high_enough(
    lines: list[str], times: int, joint: str, suffix: str, encoding: str
) -> None:
    content = (joint.join(lines * times)).encode(encoding, errors="ignore")
    count = counted(content, f"a{suffix}")
    with TemporaryDirectory() as folder:
        path = Path(folder, f"a{suffix}")
        path.write_bytes(content)
        assert limit_of(count) > simulated(path, path.name)
    assert limit_of(count) > parsed_locally(content, f"a{suffix}")
    assert count.guessed


@pytest.mark.parametrize(("length", "other"), [(3000, 1), (1501, 1501), (2999, 2), (3001, 1)])
def test_the_ceiling_holds_for_lines_that_fill_pages_badly(length: int, other: int, tmp_path: Path) -> None:
    path = tmp_path / "a.txt"
    path.write_text("".join("x" * length + "\n" + "y" * other + "\n" for _ in range(40)))
    assert limit_of(counted(path.read_bytes(), path.name)) > simulated(path, path.name) >= 40


def test_each_form_feed_of_a_text_may_end_a_page() -> None:
    assert counted(b"a short page\f" * 500, "a.txt").pages == 500
    assert parsed_locally(b"a short page\f" * 500, "a.txt") == 500


def test_a_word_document_has_room_for_its_pictures() -> None:
    document = docx.Document()
    for number in range(3):
        output = io.BytesIO()
        Image.new("L", (8 + number, 8)).save(output, "PNG")
        document.add_picture(output, height=Inches(7))
    assert counted(saved(document), "a.docx").pages == 3


def test_a_workbook_has_more_pages_than_sheets_and_a_presentation_a_limit_above_its_slides() -> None:
    workbook, presentation = openpyxl.Workbook(), pptx.Presentation()
    for number in range(6):
        workbook.create_sheet()["A1"] = f"cell {number}"
        presentation.slides.add_slide(presentation.slide_layouts[6])
    presentation.slides[0].element.set("show", "0")
    assert counted(saved(workbook), "a.xlsx").pages > 7
    assert counted(saved(presentation), "a.pptx") == PageCount(6, guessed=True, kind="office", headroom=1)


def test_slides_are_counted_whatever_their_files_are_called() -> None:
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        archive.writestr("ppt/presentation.xml", "<p/>")
        for name in ("slide1", "Slide_2", "page3"):
            archive.writestr(f"ppt/slides/{name}.xml", "<p/>")
            archive.writestr(f"ppt/slides/_rels/{name}.xml.rels", "<p/>")
    assert counted(output.getvalue(), "a.pptx").pages == 3


@pytest.mark.parametrize(
    ("content", "name", "expected"),
    [
        (b"", "a.pdf", (1, 2, "unknown")),
        (b"%PDF-1.7 cut", "a.txt", (1, 2, "pdf")),
        (b"\0" * 2001, "a", (1, 3, "unknown")),
        (b"\0" * 3_000_000, "a", (30, UNKNOWN_MAX_PAGES, "unknown")),
        (b"\0" * 40_000, "a.wk1", (11, 16, "unknown")),
        (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" * 1000, "a.doc", (1, 5, "office")),
        (b"PK\x03\x04 cut off", "a.docx", (1, 2, "office")),
        (b"PK\x03\x04 cut off", "a.zip", (1, 2, "unknown")),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_an_unreadable_file_has_a_low_estimate_and_a_high_limit(
    content: bytes, name: str, expected: tuple[int, int, str]
) -> None:
    count = counted(content, name)
    assert count.guessed
    assert (count.pages, limit_of(count), count.kind) == expected


@cache
def valid_documents() -> tuple[tuple[str, bytes], ...]:
    with TemporaryDirectory() as folder:
        made = [(document.filename, document.path.read_bytes()) for document in make_documents(12, Path(folder), 5)]
    return (*made, ("a.tif", picture("TIFF", 4)), ("a.tif", picture("TIFF", 4, big_tiff=True)))


def is_sane(count: PageCount) -> None:
    assert 1 <= count.pages <= 20_000
    assert count.kind in {"pdf", "image", "html", "csv", "text", "office", "unknown"}
    assert count.guessed or count.kind in {"pdf", "image"}


@given(content=st.binary(max_size=400), suffix=st.sampled_from(SUFFIXES))
@settings(max_examples=300, deadline=None)
def test_any_bytes_have_a_count(content: bytes, suffix: str) -> None:
    is_sane(counted(content, f"a{suffix}"))


@given(number=st.integers(0, 13), data=st.data(), junk=st.binary(max_size=12), suffix=st.sampled_from(("", *SUFFIXES)))
@settings(max_examples=300, deadline=None)
def test_a_document_cut_or_overwritten_anywhere_has_a_count(
    number: int, data: st.DataObject, junk: bytes, suffix: str
) -> None:
    name, content = valid_documents()[number]
    start = data.draw(st.integers(0, len(content)))
    is_sane(counted(content[:start] + junk + (content[start + len(junk) :] if junk else b""), name + suffix))


@pytest.mark.parametrize(
    ("name", "content"),
    [
        *((f"a.{suffix}", b"sound") for suffix in ("mp3", "WAV", "mp4", "flac", "ogg", "mov", "mkv", "aac", "avi")),
        ("download", b"OggS\0\2"),
        ("film.pdf", b"\0\0\0\x14ftypqt  "),
    ],
)
def test_audio_and_video_are_rejected_as_unpriced(name: str, content: bytes) -> None:
    """They are billed by the minute, so a page range would reserve one page's price for hours of audio."""
    for count in (count_pages, estimate_unreadable):
        with pytest.raises(RequestRejected) as refused:
            count(io.BytesIO(content), name)
        assert refused.value.reason == "not_priced"


def test_files_that_only_begin_like_audio_or_video_have_pages() -> None:
    assert counted(b"ID3,name\n1,a\n", "a.csv").sheets == 1
    assert counted(b"\0\0\0\x18ftypheic", "a.heic").kind == "image"
