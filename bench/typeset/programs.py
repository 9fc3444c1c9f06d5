"""Set pages with Chromium, LibreOffice and pdfTeX. Each function writes one PDF, with a page for each page given."""

import re
import subprocess
from collections.abc import Callable, Mapping, Sequence
from html import escape
from pathlib import Path
from typing import Final

from bench.typeset.languages import TEX_PATTERNS
from bench.typeset.pages import MAY_WRAP, Block, Grid, Listing, Page

_TIMEOUT_S: Final = 900
_VOWELS: Final = "aeiouyäöüéèàóąęаеиоуыэюяαεηιουωάέήίόύώ"
_SYLLABLE_END: Final = re.compile(
    rf"(?<=\w\w)(?:(?<=[{_VOWELS}])|(?<=[{_VOWELS}][^{_VOWELS}]))(?=[^\W\d{_VOWELS}][{_VOWELS}]\w)"
)
_COLUMN_HEIGHT_MM: Final = 250
_CODE_FONT: Final = "DejaVu Sans Mono"


def _run(command: Sequence[str], folder: Path) -> None:
    subprocess.run(command, cwd=folder, check=True, capture_output=True, timeout=_TIMEOUT_S)


def set_with_chromium(pages: Sequence[Page], target: Path) -> None:
    """Print HTML. Chromium downloads its hyphenation patterns, so soft hyphens stand in for them."""
    source = target.with_suffix(".html")
    style = (
        "@page{size:A4;margin:22mm 0} body{margin:0} section{break-after:page} p{margin:0}"
        "h1,h2{margin:.8em 0 .4em;text-align:left;break-after:avoid} h1{margin-top:0}"
        "table{border-collapse:collapse;margin:1em 0} td{border:1px solid;padding:3pt 8pt;text-align:left}"
    )
    source.write_text(
        f"<!doctype html><meta charset=utf-8><style>{style}</style>{''.join(map(_html_page, pages))}", encoding="utf-8"
    )
    offline = ("--disable-background-networking", "--disable-component-update", "--host-resolver-rules=MAP * ~NOTFOUND")
    options = ("--headless", "--no-sandbox", "--disable-gpu", "--no-pdf-header-footer", *offline)
    profile = f"--user-data-dir={target.parent / 'chromium-profile'}"
    _run(["chromium", *options, profile, f"--print-to-pdf={target}", source.as_uri()], target.parent)


def _html_page(page: Page) -> str:
    design = page.design
    style = (
        f"font:{'italic' if design.is_slanted else ''} {design.weight} {design.size_pt}pt/{design.leading}"
        f" '{design.font}';margin:0 {design.margin_mm}mm;columns:{design.columns};column-gap:8mm;"
        f"text-align:{'justify' if design.is_justified else 'left'};"
    )
    if design.keeps_words and page.language.code == "ko":
        style += "word-break:keep-all"
    blocks = "".join(_html_block(block, page) for block in page.blocks)
    return f'<section lang="{page.language.locale}" style="{style}">{blocks}</section>'


def _html_block(block: Block, page: Page) -> str:
    design = page.design
    if isinstance(block, Grid):
        start = f'<td style="width:{block.column_width_mm}mm">' if block.column_width_mm else "<td>"
        rows = ("".join(start + _html_text(cell) for cell in row) for row in block.rows)
        return f"<table><tr>{'<tr>'.join(rows)}</table>"
    if isinstance(block, Listing):
        return f"<pre style=\"font-family:'{_CODE_FONT}'\">{escape(block.text)}</pre>"
    if block.level:
        size_pt = design.heading_size_pt(block.level)
        return f'<h{block.level} style="font-size:{size_pt}pt">{escape(block.text)}</h{block.level}>'
    text = ""
    for span in block.spans:
        words = _html_text(_with_soft_hyphens(span.text) if design.is_hyphenated else span.text)
        tag = {"bold": "b", "italic": "i", "": "span"}[span.emphasis]
        text += f"<{tag}>{words}</{tag}>"
    if block.marker:
        style = f"display:list-item;list-style-type:'{block.marker} ';margin:.3em 0 .3em 3em"
    else:
        style = "text-indent:2em" if design.is_indented else "margin-bottom:.8em"
    return f'<p style="{style}">{text}</p>'


def _html_text(text: str) -> str:
    return escape(text).replace("\n", "<br>").replace(MAY_WRAP, "<wbr>")


def _with_soft_hyphens(text: str) -> str:
    return " ".join(word if "/" in word else _SYLLABLE_END.sub("\u00ad", word) for word in text.split(" "))


def set_with_libreoffice(pages: Sequence[Page], target: Path) -> None:
    """Export a flat OpenDocument text."""
    source = target.with_suffix(".fodt")
    prefixes = {"fo": "xsl-fo-compatible"} | {name: name for name in ("office", "style", "text", "table")}
    namespaces = " ".join(f'xmlns:{a}="urn:oasis:names:tc:opendocument:xmlns:{b}:1.0"' for a, b in prefixes.items())
    shared = (
        '<style:page-layout style:name="A4"><style:page-layout-properties fo:page-width="210mm"'
        ' fo:page-height="297mm" fo:margin="18mm"/></style:page-layout>'
        '<style:style style:name="bold" style:family="text"><style:text-properties fo:font-weight="bold"'
        ' style:font-weight-asian="bold"/></style:style>'
        '<style:style style:name="italic" style:family="text"><style:text-properties fo:font-style="italic"'
        ' style:font-style-asian="italic"/></style:style>'
        '<style:style style:name="code" style:family="text"><style:text-properties'
        f' fo:font-family="{_CODE_FONT}"/></style:style>'
        '<style:style style:name="cell" style:family="table-cell"><style:table-cell-properties'
        ' fo:border="0.5pt solid #000000" fo:padding="4pt"/></style:style>'
        '<style:style style:name="new-page" style:family="paragraph"><style:paragraph-properties'
        ' fo:break-before="page"/></style:style>'
    )
    styles = "".join(_odf_styles(page, f"p{index}") for index, page in enumerate(pages))
    body = "".join(_odf_page(page, f"p{index}") for index, page in enumerate(pages))
    source.write_text(
        f'<?xml version="1.0" encoding="UTF-8"?><office:document {namespaces} office:version="1.3"'
        ' office:mimetype="application/vnd.oasis.opendocument.text">'
        f"<office:automatic-styles>{shared}{styles}</office:automatic-styles><office:master-styles>"
        '<style:master-page style:name="Standard" style:page-layout-name="A4"/></office:master-styles>'
        f"<office:body><office:text>{body}</office:text></office:body></office:document>",
        encoding="utf-8",
    )
    profile = f"-env:UserInstallation={(target.parent / 'libreoffice-profile').as_uri()}"
    _run(["soffice", profile, "--headless", "--convert-to", "pdf", source.name], target.parent)


def _odf_styles(page: Page, name: str) -> str:
    design = page.design
    align = f'fo:text-align="{"justify" if design.is_justified else "start"}"'
    spacing = f'fo:margin-bottom="{0.8 * design.size_pt}pt"'
    body = f'fo:text-indent="{2 * design.size_pt}pt"' if design.is_indented else spacing
    item = f'fo:margin-left="{3 * design.size_pt}pt" fo:text-indent="{-3 * design.size_pt}pt" {spacing}'
    heading = f'fo:margin-top="{design.size_pt}pt" fo:keep-with-next="always" {spacing}'
    inset = f"{design.margin_mm - 18}mm"
    return (
        _odf_style(page, f"{name}-body", f"{align} {body}", design.size_pt, design.weight)
        + _odf_style(page, f"{name}-item", f"{align} {item}", design.size_pt, design.weight)
        + _odf_style(page, f"{name}-cell", "", design.size_pt, design.weight)
        + _odf_style(page, f"{name}-h1", heading, design.heading_size_pt(1), 700)
        + _odf_style(page, f"{name}-h2", heading, design.heading_size_pt(2), 700)
        + f'<style:style style:name="{name}" style:family="section"><style:section-properties fo:margin-left="{inset}"'
        f' fo:margin-right="{inset}"><style:columns fo:column-count="{design.columns}" fo:column-gap="8mm"/>'
        "</style:section-properties></style:style>"
    )


def _odf_style(page: Page, name: str, paragraph: str, size_pt: float, weight: int) -> str:
    design = page.design
    code, country = page.language.locale.split("-")
    slant = "italic" if design.is_slanted else "normal"
    font = {"font-family": f"'{design.font}'", "font-size": f"{size_pt}pt", "font-weight": weight, "font-style": slant}
    text = " ".join(f'fo:{key}="{value}" style:{key}-asian="{value}"' for key, value in font.items())
    if page.language.is_east_asian:
        text += f' style:language-asian="{code}" style:country-asian="{country}"'
    else:
        text += f' fo:language="{code}" fo:country="{country}" fo:hyphenate="{str(design.is_hyphenated).lower()}"'
    return (
        f'<style:style style:name="{name}" style:family="paragraph"><style:paragraph-properties {paragraph}'
        ' style:punctuation-wrap="simple"'  # LibreOffice does not print punctuation that hangs out of a section
        f' fo:line-height="{design.leading * size_pt:.1f}pt"/><style:text-properties {text}/></style:style>'
    )


def _odf_page(page: Page, name: str) -> str:
    blocks = "".join(_odf_block(block, name) for block in page.blocks)
    section = f'<text:section text:name="{name}" text:style-name="{name}">{blocks}</text:section>'
    return f'<text:p text:style-name="new-page"/>{section}'


def _odf_block(block: Block, name: str) -> str:
    if isinstance(block, Grid):
        start = f'<table:table-cell table:style-name="cell"><text:p text:style-name="{name}-cell">'
        rows = ("".join(f"{start}{_odf_text(text)}</text:p></table:table-cell>" for text in row) for row in block.rows)
        columns = f'<table:table-column table:number-columns-repeated="{len(block.rows[0])}"/>'
        content = "".join(f"<table:table-row>{row}</table:table-row>" for row in rows)
        return f"<table:table>{columns}{content}</table:table><text:p/>"
    if isinstance(block, Listing):
        code = _odf_text(block.text).replace(" ", "<text:s/>")
        return f'<text:p text:style-name="{name}-cell"><text:span text:style-name="code">{code}</text:span></text:p>'
    text = "".join(
        f'<text:span text:style-name="{span.emphasis}">{_odf_text(span.text)}</text:span>' for span in block.spans
    )
    if block.marker:
        return f'<text:p text:style-name="{name}-item">{block.marker}<text:tab/>{text}</text:p>'
    if "\n" in block.text:
        # LibreOffice would stretch each line of a justified address across the page.
        return f'<text:p text:style-name="{name}-cell">{text}</text:p>'
    kind = f"h{block.level}" if block.level else "body"
    return f'<text:p text:style-name="{name}-{kind}">{text}</text:p>'


def _odf_text(text: str) -> str:
    """LibreOffice ends a line after a slash by itself."""
    return escape(text).replace("\n", "<text:line-break/>").replace(MAY_WRAP, "")


def set_with_pdftex(pages: Sequence[Page], target: Path) -> None:
    """Run LaTeX, which writes no space characters."""
    source = target.with_suffix(".tex")
    source.write_text(
        r"\documentclass[a4paper]{article}\usepackage[T1]{fontenc}\usepackage{lmodern,multicol}\pagestyle{empty}"
        rf"\pdfpagewidth=210mm\pdfpageheight=297mm\textheight={_COLUMN_HEIGHT_MM}mm\topmargin=-15mm"
        r"\textwidth=174mm\oddsidemargin=-7.4mm\columnsep=8mm\begin{document}\sloppy"
        + "\n".join(map(_tex_page, pages))
        + r"\end{document}",
        encoding="utf-8",
    )
    _run(["pdflatex", "-interaction=batchmode", "-halt-on-error", source.name], target.parent)


def _tex_page(page: Page) -> str:
    design = page.design
    series = "b" if design.weight == 700 else "m"
    setup = (
        rf"\usefont{{T1}}{{{design.font}}}{{{series}}}{{{'sl' if design.is_slanted else 'n'}}}"
        rf"\fontsize{{{design.size_pt}}}{{{design.size_pt * design.leading:.1f}}}\selectfont"
        rf"\language=\csname l@{TEX_PATTERNS[page.language.code]}\endcsname"
        rf"\hyphenpenalty={50 if design.is_hyphenated else 10000}"
    )
    setup += r"\parindent=2em\parskip=0pt" if design.is_indented else r"\parindent=0pt\parskip=.8em"
    if not design.is_justified:
        setup += r"\rightskip=0pt plus 4em"
    body = setup + "\\relax\n" + "\n\n".join(_tex_block(block, page) for block in page.blocks) + "\n\n"
    if design.columns > 1:
        body = rf"\begin{{multicols}}{{{design.columns}}}{body}\end{{multicols}}"
    width_mm = 210 - 2 * design.margin_mm
    return rf"\noindent\hfil\begin{{minipage}}{{{width_mm}mm}}{body}\end{{minipage}}\newpage"


def _tex_block(block: Block, page: Page) -> str:
    if isinstance(block, Grid):
        rows = "".join(" & ".join(map(_tex_text, row)) + r"\\\hline " for row in block.rows)
        columns = f"p{{{block.column_width_mm}mm}}|" * len(block.rows[0]) if block.column_width_mm else "l|r|r|r|"
        return rf"\medskip\noindent\begin{{tabular}}{{|{columns}}}\hline {rows}\end{{tabular}}\medskip"
    if isinstance(block, Listing):
        return f"\\begin{{verbatim}}\n{block.text}\n\\end{{verbatim}}"
    if block.level:
        size_pt = page.design.heading_size_pt(block.level)
        font = rf"\fontsize{{{size_pt}}}{{{1.2 * size_pt:.1f}}}\bfseries"
        return rf"\medskip{{\raggedright{font} {_tex_text(block.text)}\par}}\nobreak\smallskip"
    commands = {"bold": r"\textbf", "italic": r"\textit", "": ""}
    text = "".join(f"{commands[span.emphasis]}{{{_tex_text(span.text)}}}" for span in block.spans)
    if block.marker:
        return rf"{{\leftskip=3em\noindent\llap{{{block.marker}\hskip.5em}}{text}\par}}"
    return text


def _tex_text(text: str) -> str:
    escaped = re.sub(r"[$%&#_]", r"\\\g<0>", text)
    return escaped.replace("\n", r"\newline ").replace(MAY_WRAP, r"\allowbreak{}")


SETTERS: Final[Mapping[str, Callable[[Sequence[Page], Path], None]]] = {
    "chromium": set_with_chromium,
    "libreoffice": set_with_libreoffice,
    "pdftex": set_with_pdftex,
}
