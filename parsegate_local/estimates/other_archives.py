"""Page estimates for Apple iWork files and unknown archives, from the names and sizes of their non-image parts."""

import re
from typing import Final

from domain.job.documents import PageCount
from parsegate_local.estimates.layout import slide_count
from parsegate_local.estimates.package import StreamedPackage
from parsegate_local.estimates.upper_bounds import estimate_by_size, spreadsheet_count

TILE_CELL_BYTES: Final = 6
"""An assumed minimum for a cell in the compressed tiles of a Numbers table."""

_KEYNOTE_SLIDE: Final = re.compile(r"(?:.*/)?index/slide[^/]*\.iwa")
_NUMBERS_TILE: Final = re.compile(r"(?:.*/)?index/tables/tile[^/]*\.iwa")
_NOT_CONTENT: Final = re.compile(
    r"(?:.*/)?(?:data|quicklook|metadata|thumbs)/.*|.*stylesheet.*|.*\.(?:jpe?g|png|gif|tiff?|bmp|heic|webp|[ot]tf)"
)


def estimate_other_archive(package: StreamedPackage, filename: str) -> PageCount:
    """Estimate an archive whose text cannot be read."""
    if slides := sum(1 for name in package if _KEYNOTE_SLIDE.fullmatch(name)):
        return slide_count(slides)
    tiles = [package.size(name) for name in package if _NUMBERS_TILE.fullmatch(name)]
    if tiles and filename.lower().endswith(".numbers"):
        return spreadsheet_count([sum(tiles) // TILE_CELL_BYTES], "office")
    size = sum(package.size(name) for name in package if not _NOT_CONTENT.fullmatch(name))
    return estimate_by_size(size, filename, "unknown")
