"""The only caller of liteparse, which finds tables that have no rules, and has a built-in OCR engine.

liteparse has two behaviours that must never be triggered. It downloads language data that is missing, even when it
was given a folder, so OCR runs only with files that were just seen. And it starts LibreOffice or another converter
for input that does not look like a PDF, so it only gets paths that end in ``.pdf``, which it never converts.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import cached_property, partial
from pathlib import Path
from typing import Any, BinaryIO, Final

from liteparse import LiteParse, ParseError
from liteparse import ParsedPage as Layout

from parsegate_local.pdf.named_file import name_pdf

OCR_DPI: Final = 300
POINTS_PER_INCH: Final = 72

__all__ = ["OCR_DPI", "POINTS_PER_INCH", "Engine", "Layout", "open_engine"]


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

    def recognize(self, number: int, folder: Path, languages: Sequence[str]) -> Layout | None:
        """Read a page with OCR, with the language data in `folder`. None if OCR failed."""
        if not languages or not all((folder / f"{name}.traineddata").is_file() for name in languages):
            return None
        return self._parse(
            [number],
            ocr_enabled=True,
            tessdata_path=str(folder),
            ocr_language="+".join(languages),
            dpi=OCR_DPI,
            num_workers=1,
        ).get(number)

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
        yield Engine(partial(name_pdf, content, stack), has_form=has_form)
