"""Small, valid PNG, XLSX and PDF files. They hold no timestamps, so equal input gives equal bytes."""

import hashlib
import io
import re
import struct
import zipfile
import zlib
from collections.abc import Iterator, Sequence
from typing import Final
from xml.sax.saxutils import escape

from llamaparse.simulator.formats.pages import Page
from llamaparse.simulator.results.blob import CHUNK_BYTES, Blob
from llamaparse.simulator.results.layout import Rows

PNG_SIDE: Final = 16
PNG_CHUNK_OVERHEAD: Final = 12
PNG_FILLER: Final = b"fiLl"
"""An ancillary, private chunk type, which decoders skip."""
XLSX_TYPE: Final = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"
SCHEMAS: Final = "http://schemas.openxmlformats.org"
NOT_XML: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")


def png(seed: bytes, min_bytes: int = 0) -> Blob:
    """Build a square of grey noise, padded with incompressible bytes to `min_bytes` (or up to 11 more)."""
    noise = hashlib.shake_128(seed)
    pixels = noise.digest(PNG_SIDE * PNG_SIDE)
    rows = b"".join(b"\0" + pixels[start : start + PNG_SIDE] for start in range(0, len(pixels), PNG_SIDE))
    header = struct.pack(">IIBBBBB", PNG_SIDE, PNG_SIDE, 8, 0, 0, 0, 0)
    start = b"\x89PNG\r\n\x1a\n" + _png_chunk(b"IHDR", header) + _png_chunk(b"IDAT", zlib.compress(rows, 0))
    end = _png_chunk(b"IEND", b"")
    whole_chunks, rest = divmod(max(0, min_bytes - len(start) - len(end)), CHUNK_BYTES)
    rest = rest and max(rest, PNG_CHUNK_OVERHEAD)

    def chunks() -> Iterator[bytes]:
        yield start
        for size, count in ((CHUNK_BYTES, whole_chunks), (rest, 1)):
            if size and count:
                yield from [_png_chunk(PNG_FILLER, noise.digest(size - PNG_CHUNK_OVERHEAD))] * count
        yield end

    return Blob("image/png", len(start) + whole_chunks * CHUNK_BYTES + rest + len(end), chunks)


def _png_chunk(kind: bytes, data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))


def xlsx(tables: Sequence[Rows]) -> Blob:
    """A workbook with one sheet for each table, or one empty sheet."""
    sheets = dict(enumerate(tables or [()], 1))
    kind = "application/vnd.openxmlformats-officedocument.spreadsheetml"
    overrides = "".join(f'<Override PartName="/xl/sheet{n}.xml" ContentType="{kind}.worksheet+xml"/>' for n in sheets)
    entries = "".join(f'<sheet name="Table_{n}" sheetId="{n}" r:id="rId{n}"/>' for n in sheets)
    parts = {
        "[Content_Types].xml": (
            f'<Types xmlns="{SCHEMAS}/package/2006/content-types">'
            '<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>'
            f'<Override PartName="/xl/workbook.xml" ContentType="{kind}.sheet.main+xml"/>{overrides}</Types>'
        ),
        "_rels/.rels": _relationships("officeDocument", ["xl/workbook.xml"]),
        "xl/_rels/workbook.xml.rels": _relationships("worksheet", [f"sheet{n}.xml" for n in sheets]),
        "xl/workbook.xml": (
            f'<workbook xmlns="{SCHEMAS}/spreadsheetml/2006/main" '
            f'xmlns:r="{SCHEMAS}/officeDocument/2006/relationships"><sheets>{entries}</sheets></workbook>'
        ),
    } | {f"xl/sheet{n}.xml": _worksheet(rows) for n, rows in sheets.items()}
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w") as archive:
        for name, content in parts.items():
            archive.writestr(zipfile.ZipInfo(name), content)
    return Blob.from_bytes(XLSX_TYPE, out.getvalue())


def _relationships(kind: str, targets: Sequence[str]) -> str:
    entries = "".join(
        f'<Relationship Id="rId{n}" Type="{SCHEMAS}/officeDocument/2006/relationships/{kind}" Target="{target}"/>'
        for n, target in enumerate(targets, 1)
    )
    return f'<Relationships xmlns="{SCHEMAS}/package/2006/relationships">{entries}</Relationships>'


def _worksheet(rows: Rows) -> str:
    def cell(text: str) -> str:
        return f'<c t="inlineStr"><is><t>{escape(NOT_XML.sub("", text))}</t></is></c>'

    data = "".join(f"<row>{''.join(map(cell, row))}</row>" for row in rows)
    return f'<worksheet xmlns="{SCHEMAS}/spreadsheetml/2006/main"><sheetData>{data}</sheetData></worksheet>'


def pdf(pages: Sequence[Page]) -> Blob:
    """The text of the pages in Helvetica. Characters outside Windows-1252 become question marks."""
    kids = " ".join(f"{4 + 2 * index} 0 R" for index in range(len(pages)))
    objects = [
        "<</Type/Catalog/Pages 2 0 R>>",
        f"<</Type/Pages/Count {len(pages)}/Kids[{kids}]>>",
        "<</Type/Font/Subtype/Type1/BaseFont/Helvetica/Encoding/WinAnsiEncoding>>",
    ]
    for page in pages:
        lines = "".join(f"<{line.encode('cp1252', 'replace').hex()}>'" for line in page.text.split("\n"))
        stream = f"BT /F1 10 Tf 12 TL 36 {page.height - 36:.0f} Td {lines} ET"
        objects += [
            f"<</Type/Page/Parent 2 0 R/MediaBox[0 0 {page.width:.2f} {page.height:.2f}]"
            f"/Resources<</Font<</F1 3 0 R>>>>/Contents {len(objects) + 2} 0 R>>",
            f"<</Length {len(stream)}>>\nstream\n{stream}\nendstream",
        ]
    out = io.StringIO()
    out.write("%PDF-1.4\n")
    index = [f"xref\n0 {len(objects) + 1}\n0000000000 65535 f \n"]
    for number, content in enumerate(objects, 1):
        index.append(f"{out.tell():010} 00000 n \n")
        out.write(f"{number} 0 obj\n{content}\nendobj\n")
    out.write(f"{''.join(index)}trailer\n<</Size {len(objects) + 1}/Root 1 0 R>>\nstartxref\n{out.tell()}\n%%EOF\n")
    return Blob.from_bytes("application/pdf", out.getvalue().encode("ascii"))
