"""The only caller of liteparse, which runs OCR and finds tables that have no rules.

liteparse has two behaviours that must never be triggered. It downloads language data that is missing, even when it
was given a folder, so OCR runs only with files that were just seen. And it starts LibreOffice or another converter
for input that does not look like a PDF, so it only gets paths that end in ``.pdf``, which it never converts.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import cached_property, partial
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile
from typing import Any, BinaryIO, Final

from liteparse import LiteParse, ParseError
from liteparse import ParsedPage as Layout
from liteparse.types import TextItem

from parsegate_local.pdf.tessdata import OcrLanguages

OCR_DPI: Final = 300
_MIN_LEGIBLE_CHARACTERS: Final = 10
_MIN_LEGIBLE_CONFIDENCE: Final = 0.75
"""Tesseract reports about 0.9 for clean print, and about 0.5 for the same page upside down."""

__all__ = ["OCR_DPI", "Engine", "Layout", "is_legible", "open_engine"]


class Engine:
    """Analyzes the pages of one PDF. Use `open_engine`."""

    def __init__(self, make_path: Callable[[], Path], *, has_form: bool) -> None:
        self._make_path = make_path
        self._has_form = has_form

    @cached_property
    def _path(self) -> Path:
        """Made on first use, because most pages do not need liteparse."""
        return self._make_path()

    def analyze(self, number: int) -> Layout | None:
        """Return a page's blocks and `complexity` signals, without OCR. None if it is damaged."""
        return self._parse([number], ocr_enabled=False, include_complexity=True).get(number)

    def recognize(self, number: int, languages: OcrLanguages) -> Layout | None:
        """Read a page with OCR, turning it if it was scanned sideways or upside down. None if OCR failed."""
        files = [languages.folder / f"{name}.traineddata" for name in languages.available]
        first = None
        for angle in (0, 180, 90, 270):
            if not files or not all(file.is_file() for file in files):
                return None
            layout = self._parse(
                [number],
                ocr_enabled=True,
                tessdata_path=str(languages.folder),
                ocr_language="+".join(languages.available),
                dpi=OCR_DPI,
                num_workers=1,
                page_orientation_corrections=[(number, angle)],
            ).get(number)
            if layout is None:
                break
            if is_legible(layout) or (first is None and not _recognized(layout)):
                return layout
            first = first or layout
        return first

    def _parse(self, numbers: Sequence[int], *, ocr_enabled: bool, **options: Any) -> dict[int, Layout]:
        parser = LiteParse(
            ocr_enabled=ocr_enabled,
            target_pages=",".join(map(str, numbers)),
            max_pages=max(numbers),
            output_format="markdown",
            extract_blocks=True,
            extract_form_fields=self._has_form,  # it loads the whole file for each call
            keep_headers_footers=True,  # it would also remove a repeated table header or account number
            preserve_very_small_text=True,
            continue_on_page_error=True,
            image_mode="off",
            extract_links=False,
            quiet=True,
            **options,
        )
        try:
            return {page.page_num: page for page in parser.parse(self._path).pages}
        except ParseError:
            return {}


@contextmanager
def open_engine(content: BinaryIO, *, has_form: bool) -> Iterator[Engine]:
    """Open a PDF for liteparse."""
    with ExitStack() as stack:
        yield Engine(partial(_link_to, content, stack), has_form=has_form)


def _link_to(content: BinaryIO, stack: ExitStack) -> Path:
    """Give a PDF the name that liteparse needs. It is only a link, so a killed child leaves no document behind."""
    try:
        target = Path(f"/proc/self/fd/{content.fileno()}")
        target.open("rb").close()
    except OSError:  # it is in memory, or on a file system that cannot open it again
        copy = stack.enter_context(TemporaryFile())  # noqa: SIM115 - the stack closes it
        content.seek(0)
        shutil.copyfileobj(content, copy)
        copy.flush()
        target = Path(f"/proc/self/fd/{copy.fileno()}")
    path = Path(stack.enter_context(TemporaryDirectory(prefix="parsegate-")), "document.pdf")
    path.symlink_to(target)
    return path


def is_legible(layout: Layout) -> bool:
    """Whether OCR found upright words that it is sure of, and not just shapes that resemble letters."""
    words = _recognized(layout)
    upright = (word for word in words if len(word.text) < 3 or word.width > word.height)
    sure = sum(len(word.text) * (word.confidence or 0.0) for word in upright)
    return sure >= max(_MIN_LEGIBLE_CHARACTERS, _MIN_LEGIBLE_CONFIDENCE * sum(len(word.text) for word in words))


def _recognized(layout: Layout) -> list[TextItem]:
    return [item for item in layout.text_items if item.confidence is not None]
