"""Minimal documents of the formats whose pages are estimated."""

import io
import itertools
import random
import struct
import zipfile

PHOTO = random.Random(1).randbytes(900_000)
PARAGRAPH = "The insurer shall pay the claim within thirty days of notice. " * 10
"""100 words and a few more; five or six of them fill a page."""
WORD_BREAK = '<w:p><w:r><w:br w:type="page"/></w:r></w:p>'
TRANSITIONAL = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
STRICT = "http://purl.oclc.org/ooxml/officeDocument/relationships"


def archive(parts, compression=zipfile.ZIP_DEFLATED):
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w", compression) as made:
        for name, content in parts.items():
            made.writestr(name, content)
    return output.getvalue()


def word_text(text, properties=""):
    return f"<w:p><w:pPr>{properties}</w:pPr><w:r><w:t>{text}</w:t></w:r></w:p>"


def docx(body, *, main="word/document.xml", namespace=TRANSITIONAL, declared=1, prolog=""):
    link = f'<Relationship Id="r1" Type="{namespace}/officeDocument" Target="/{main}"/>'
    root = '<w:document xmlns:w="http://schemas.openxmlformats.org/wordprocessingml/2006/main">'
    return archive(
        {
            "_rels/.rels": f"<Relationships>{link}</Relationships>",
            main: f"{prolog}{root}<w:body>{body}</w:body></w:document>",
            "docProps/app.xml": f"<Properties><Pages>{declared}</Pages></Properties>",
        }
    )


def opendocument(body, *, styles="", declared=1, photo=b""):
    return archive(
        {
            "content.xml": f"<office:document-content>{styles}{body}</office:document-content>",
            "meta.xml": f'<office:meta><meta:document-statistic meta:page-count="{declared}"/></office:meta>',
            "Pictures/photo.jpg": photo,
        }
    )


def epub(chapters):
    parts = {f"OPS/{number}.xhtml": f"<html><body>{text}</body></html>" for number, text in enumerate(chapters)}
    return archive({"META-INF/container.xml": "<container/>", "OPS/cover.jpg": PHOTO, **parts})


def ole(streams):
    """A compound file (MS-CFB) with up to three streams and one sector of allocation table."""
    end, free = 0xFFFFFFFE, 0xFFFFFFFF

    def entry(name, kind, *, right=free, child=free, start=end, size=0):
        encoded = name.encode("utf-16-le")
        return struct.pack("<64sHBB3I36xIQ", encoded, len(encoded) + 2, kind, 1, free, right, child, start, size)

    table, directory, data = [0xFFFFFFFD, end], entry("Root Entry", 5, child=1), b""
    for number, (name, content) in enumerate(streams.items(), 1):
        sectors, start = max(8, -(-len(content) // 512)), len(table)  # shorter streams would need the mini table
        directory += entry(
            name, 2, right=number + 1 if number < len(streams) else free, start=start, size=sectors * 512
        )
        table += [*range(start + 1, start + sectors), end]
        data += content.ljust(sectors * 512, b"\0")
    header = struct.pack(
        "<8s16x5H6x10I", bytes.fromhex("d0cf11e0a1b11ae1"), 62, 3, 0xFFFE, 9, 6, 0, 1, 1, 0, 4096, end, 0, end, 0, 0
    )
    allocation = struct.pack(f"<{len(table)}I", *table)
    return header.ljust(512, b"\xff") + allocation.ljust(512, b"\xff") + directory.ljust(512, b"\0") + data


def doc(text, *, page_starts=0, picture=PHOTO[:20_000]):
    """Word 97 with one piece of text, and so many paragraphs that are formatted to start a page."""
    stream = bytearray(1024)
    struct.pack_into("<HH", stream, 0, 0xA5EC, 0xC1)
    struct.pack_into("<II", stream, 0x0102, 21, 12)
    for index in range(page_starts):
        stream[512 + 4 * (page_starts + 1) + 13 * index] = 250
    stream[1012:1018], stream[1023] = b"\x03\0\0\x07\x24\x01", page_starts
    table = struct.pack("<BI2IHIH3I", 2, 16, 0, len(text), 0, 1024, 0, 0, 0, 1)
    return ole(
        {"WordDocument": bytes(stream) + text.encode("utf-16-le"), "0Table": table}
        | ({"Data": picture} if picture else {})
    )


def doc_with_margins(body, *sections, even_pages=False, has_page_start=False):
    """Word 97. Each section has texts by names such as "first header", and perhaps the switch "title page"."""
    slots = ("even header", "header", "even footer", "footer", "first header", "first footer")
    texts = [""] * 6 + [f"{section[slot]}\r\r" if slot in section else "" for section in sections for slot in slots]
    body += "\r"
    margins = "".join(texts) + "\r"
    bounds = [*itertools.accumulate(map(len, texts), initial=0), len(margins)]
    stream = bytearray(1024) + (body + margins).encode("utf-16-le")
    struct.pack_into("<HH", stream, 0, 0xA5EC, 0xC1)
    struct.pack_into("<I4xI", stream, 0x4C, len(body), len(margins))
    struct.pack_into("<H3s", stream, 1000, 3, b"\x0a\x30\x01")
    properties = (struct.pack("<2xI6x", 1000 if section.get("title page") else 0xFFFF_FFFF) for section in sections)
    parts = {
        0x1A2: struct.pack("<BI2IHIH", 2, 16, 0, len(body + margins), 0, 1024, 0),
        0xCA: bytes(4 * (len(sections) + 1)) + b"".join(properties),
        0xF2: struct.pack(f"<{len(bounds)}I", *bounds),
        0x192: bytes([even_pages]),
    }
    if has_page_start:  # one paragraph that is formatted to start a page
        stream[520], stream[1012:1018], stream[1023] = 250, b"\x03\0\0\x07\x24\x01", 1
        parts[0x102] = struct.pack("<3I", 0, 0, 1)
    table = b""
    for position, part in parts.items():
        struct.pack_into("<II", stream, position, len(table), len(part))
        table += part
    return ole({"0Table": table, "WordDocument": bytes(stream)})


def ppt(slides):
    return ole(
        {"PowerPoint Document": struct.pack("<HHI4x", 15, 1016, 4) + struct.pack("<HHI4x", 15, 1006, 4) * slides}
    )


def xls(cells):
    """Excel 97 with one sheet of numbers."""

    def record(kind, data=b""):
        return struct.pack("<HH", kind, len(data)) + data

    def begin(kind):
        return record(0x0809, struct.pack("<HH12x", 0x0600, kind))

    book = begin(5) + record(0x85, struct.pack("<IBBBB1s", 37, 0, 0, 1, 0, b"S")) + record(0x0A)
    numbers = b"".join(record(0x0203, struct.pack("<HHHd", row, 0, 0, row)) for row in range(cells))
    return ole({"Workbook": book + begin(0x10) + numbers + record(0x0A)})
