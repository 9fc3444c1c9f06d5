"""PDFs with easy and hard pages, for routing."""

from functools import cache

from PIL import Image, ImageDraw, ImageFont

from tests.support.samples.documents import new_pdf

PROSE = (
    "The committee met in the spring to review the year. Claims were settled faster than before, and fewer members "
    "left. Storm damage on the coast was the largest single cost, and the reserves covered it without difficulty. "
    "The members agreed to keep the premiums as they are until the next review."
)
ROWS = (("Region", "Claims", "Paid"), ("North", "1,204", "96,320"), ("South", "987", "78,960"), ("West", "45", "3,100"))


def marker(number, name="report"):
    """The words that only this page has."""
    return f"This is page {number} of the {name}."


def _logo():
    picture = Image.new("L", (600, 150), 255)
    pen = ImageDraw.Draw(picture)
    pen.ellipse((40, 10, 170, 140), fill=0)
    pen.text((300, 75), "North", fill=50, font=ImageFont.load_default(60), anchor="mm")
    return picture


@cache
def mixed_pdf(layout, name="report", *, has_logo=False):
    """A page for each letter of `layout`: ``p`` is prose, ``T`` has an open table, and ``S`` is a bare picture.

    ``F`` is prose with a figure, ``_`` is blank, and ``W`` is a scan of an empty sheet.
    ``s`` is a bare picture on a tiny page, on which OCR gives up quickly.
    """
    pdf = new_pdf()
    pdf.set_font("Helvetica", size=11)
    for number, kind in enumerate(layout, start=1):
        if kind == "s":
            pdf.add_page(format=(30, 10))
            pdf.image(Image.new("L", (8, 8), 0), x=2, y=2, w=6)
            continue
        pdf.add_page()
        if has_logo:
            pdf.image(_logo(), x=10, y=5, w=40)
            pdf.set_y(50)
        if kind == "_":
            continue
        if kind == "W":
            pdf.image(Image.new("L", (8, 8), 255), w=190)
            continue
        if kind == "S":
            pdf.image(Image.linear_gradient("L"), w=190)
            continue
        pdf.multi_cell(0, 6, f"{marker(number, name)} {PROSE}\n\n{PROSE}", align="L", new_x="LMARGIN", new_y="NEXT")
        if kind == "F":
            pdf.image(_logo(), y=120, w=190)
        if kind == "T":
            pdf.ln(6)
            with pdf.table(ROWS, borders_layout="HORIZONTAL_LINES"):
                pass
    return bytes(pdf.output())
