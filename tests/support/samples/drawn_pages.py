"""Small PDFs that are written operator by operator, to show one thing each."""

import io
import textwrap

from parsegate_local.classifier.pages import classify_pdf
from tests.support.samples import expensive_pdfs

LEASE = (
    "The tenant shall keep the rooms in good order and shall report any damage to the owner within ten days of "
    "finding it. The owner may enter the rooms on any working day to inspect or repair them."
)
RENT = (
    "Rent is due on the first day of each month and is paid into the account that the owner has named. A late "
    "payment bears interest from the following day until the whole amount has arrived."
)
_FONTS = {"R": "Helvetica", "B": "Helvetica-Bold", "M": "Courier", "T": "Times-Roman"}


def text(left, top, words, *, font="R", size=11):
    """One line, with its baseline `top` points below the upper edge."""
    return b"BT /%b %g Tf %g %g Td <%b> Tj ET\n" % (font.encode(), size, left, 800 - top, _hex(words))


def shown(words, *, font="R", size=11, rise=0):
    """A piece of a line, for `line`."""
    return b"/%b %g Tf %g Ts <%b> Tj " % (font.encode(), size, rise, _hex(words))


def line(left, top, *pieces):
    return b"q BT %g %g Td %b ET Q\n" % (left, 800 - top, b"".join(pieces))


def lines(left, top, texts, *, pitch=14, **style):
    return b"".join(text(left, top + pitch * index, words, **style) for index, words in enumerate(texts))


def paragraph(left, top, words, *, width=80, **style):
    return lines(left, top, textwrap.wrap(words, width), **style)


def box(left, top, width, height, *, grey=0.0):
    return b"q %g g %g %g %g %g re f Q\n" % (grey, left, 800 - top - height, width, height)


def _hex(words):
    return (words if isinstance(words, bytes) else words.encode("cp1252")).hex().encode()


def pdf(*pages, font=b"", resources=b"", catalog=b"", page=b"", objects=()):
    """Pages of 600 by 800 points. `font` is named X, and `objects` are numbered from 3."""
    fonts = b"".join(
        b"/%b<</Subtype/Type1/BaseFont/%b/Encoding/WinAnsiEncoding>>" % (key.encode(), name.encode())
        for key, name in _FONTS.items()
    )
    first = 3 + len(objects)
    kids = b" ".join(b"%d 0 R" % (first + 2 * index) for index in range(len(pages)))
    parts = [b"<</Type/Catalog/Pages 2 0 R%b>>" % catalog, b"<</Type/Pages/Count %d/Kids[%b]>>" % (len(pages), kids)]
    parts += objects
    for drawing in pages:
        entries = b"/MediaBox[0 0 600 800]/Resources<</Font<<%b/X<<%b>>>>%b>>" % (fonts, font, resources)
        parts.append(b"<</Type/Page/Parent 2 0 R/Contents %d 0 R%b>>" % (len(parts) + 2, entries + page))
        parts.append(expensive_pdfs.stream(b"", drawing))
    return expensive_pdfs.pdf_of(*parts)


def reasons(content):
    return [page.reason for page in classify_pdf(io.BytesIO(content)).classes]


def kept(content):
    """The first page, which routing must keep."""
    classified = classify_pdf(io.BytesIO(content))
    assert classified.classes[0].reason == "plain_text"
    return classified.pages[0]


def doubted_pdf(layout: str) -> bytes:
    """A page for each letter of `layout`: ``p`` is prose, and ``D`` also has faint text, which raises a doubt."""
    prose = paragraph(60, 200, LEASE)
    faint = b"q 0.93 g %b Q" % text(60, 300, "Offer 4100")
    return pdf(*(prose + faint if kind == "D" else prose for kind in layout))
