"""Read a Word document, including the content that anydoc skips: headers, footers and some form fields."""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from anydoc import Block, Document, to_document

from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.computed_fields import computed_text
from parsegate_local.office.graphics.in_word import rewrite_word_graphics
from parsegate_local.office.markdown import TAB, plain_text, render_page
from parsegate_local.office.numerals import mark_numerals
from parsegate_local.office.package import (
    Package,
    attribute,
    check_element_count,
    child,
    descendants,
    is_switched_on,
    local_name,
    relationships_part,
    relationships_xml,
    sibling,
)
from parsegate_local.office.pictures import with_picture_warning
from parsegate_local.office.unread import note_objects_in_xml
from parsegate_local.office.word.changes import join_paragraphs, remove_deletions
from parsegate_local.office.word.headers import shown_margins
from parsegate_local.office.word.headings import has_outline, mark_headings
from parsegate_local.office.word.lists import check_clauses, join_lists
from parsegate_local.office.word.notes import label_notes
from parsegate_local.office.word.numbers import read_numbering
from parsegate_local.office.word.omissions import may_have_omissions, note_omissions
from parsegate_local.office.word.pictures import has_large_picture
from parsegate_local.office.word.runs import RunFormatter, literal_text, symbol_text
from parsegate_local.office.word.styles import Stylesheet
from parsegate_local.office.word.underlines import inserted_runs

_WRAPPERS: Final = frozenset({"sdt", "sdtContent", "ins", "moveTo", "customXml"})
_NEEDS_SIMPLIFYING: Final = re.compile(
    rb"[<:](?:sdt|ins|del|cellDel|moveFrom|moveTo|customXml|ffData|noBreakHyphen|sym|ruby)[\s/>]"
)
"""Most parts have none of these, and need not be parsed twice."""
_COMPUTED_FIELD: Final = re.compile(rb"""instr(?:Text[^<>]*>|=["'])\s*(?i:SYM|EQ)""")
_TAB: Final = re.compile(rb"<(\w+:)(?:tab ?|ptab\s[^<>]*)/>")


class WordContent(NamedTuple):
    """A Word document's body with its notes, and the blocks of its distinct headers and footers."""

    headers: list[Block]
    body: Document
    footers: list[Block]
    note_labels: dict[str, str]


def read_word(package: Package, main: str) -> ParsedPage:
    """Return one page: each distinct header, the body, each distinct footer, and the notes."""
    styles = Stylesheet(package, main)
    clause_openings = simplify_word(package, main, styles)
    has_picture = has_large_picture(package, main)
    if not has_outline(package.parts[main], styles):
        _guess_headings(package, main, styles)
    content = convert_simplified(package, main)
    blocks = [*content.headers, *content.body.blocks, *content.footers]
    page = render_page(1, blocks, content.body.notes, content.note_labels)
    check_clauses(clause_openings, page.text)
    return with_picture_warning(page, has_large_picture=has_picture)


def convert_word(package: Package, main: str) -> WordContent:
    """Convert a Word document to anydoc's model, without guessing headings. This changes `package`."""
    simplify_word(package, main, Stylesheet(package, main))
    return convert_simplified(package, main)


def simplify_word(package: Package, main: str, styles: Stylesheet) -> list[str]:
    """Rewrite what anydoc would skip or misread as ordinary text. Return the result of `join_lists`."""
    names = (main, *package.related(main, "footnotes", "endnotes", "header", "footer"))
    for name in names:
        check_element_count(package.parts[name])
    formatter = RunFormatter(package, main, styles)
    for name in names:
        root = _parse_if_needed(package, name, formatter)
        if root is not None:
            remove_deletions(root)
            note_omissions(package, root)
            _fill_computed_fields(root)
            inserted = inserted_runs(root)
            _simplify(root)
            join_paragraphs(root)
            formatter.apply(root, inserted)
            package.write(name, root)
        note_objects_in_xml(package.parts[name])
        package.parts[name] = _TAB.sub(rb"<\1t>%s</\1t>" % TAB.encode(), package.parts[name])
    clause_openings = join_lists(package, main)
    mark_numerals(package, main)
    return clause_openings


def convert_simplified(package: Package, main: str) -> WordContent:
    """Convert a document that `simplify_word` has prepared."""
    note_labels = label_notes(package, main)
    rewrite_word_graphics(package, main)
    body = to_document(package.pack(), "docx")
    shown = shown_margins(package, main)
    headers = _margin_blocks(package, [name for name in package.related(main, "header") if name in shown])
    footers = _margin_blocks(package, [name for name in package.related(main, "footer") if name in shown])
    return WordContent(headers, body, footers, note_labels)


def _guess_headings(package: Package, main: str, styles: Stylesheet) -> None:
    root = package.read_optional(main)
    if root is None:  # anydoc may still repair it
        return
    has_changed = mark_headings(root, styles, read_numbering(package, main))
    if has_changed:
        package.write(main, root)


def _margin_blocks(package: Package, parts: list[str]) -> list[Block]:
    """Convert each header or footer as a document of its own."""
    by_text: dict[str, list[Block]] = {}
    for name in parts:
        root, links = package.read(name), relationships_part(name)
        body = sibling(root, "body")
        body.extend(root)
        document = sibling(root, "document")
        document.attrib = root.attrib
        document.append(body)
        single = Package({"_rels/.rels": relationships_xml(officeDocument=name)})
        single.write(name, document)
        if links in package.parts:
            single.parts[links] = package.parts[links]
        blocks = to_document(single.pack(), "docx").blocks
        by_text.setdefault(plain_text(blocks), blocks)
    return [block for blocks in by_text.values() for block in blocks]


def _parse_if_needed(package: Package, name: str, formatter: RunFormatter) -> Element | None:
    """Parse a part, unless anydoc can read it as it is. Malformed XML is an error only if it must be rewritten."""
    part = package.parts[name]
    if _needs_simplifying(part) or formatter.may_change(part):
        return package.read(name)
    if not may_have_omissions(part):
        return None
    root = package.read_optional(name)
    if root is None:
        note_caveat(Caveat.UNREAD_PART, "The file is damaged, so some text may be missing or out of order.")
    return root


def _needs_simplifying(part: bytes) -> bool:
    is_utf16 = b"\0" in part
    may_have_ruby = b"\\o" in part
    if is_utf16 or may_have_ruby:
        return True
    return bool(_NEEDS_SIMPLIFYING.search(part) or _COMPUTED_FIELD.search(part))


def _fill_computed_fields(root: Element) -> None:
    """Put the text that a field without a result shows after that field."""
    code = font = ""
    for run in descendants(root, "r"):
        for part in list(run):
            name = local_name(part)
            if name == "instrText":
                code += part.text or ""
                font = attribute(child(run, "rPr", "rFonts"), "ascii")
            elif name == "sym" or (name == "t" and part.text):  # the field has a result after all
                code = ""
            elif name == "fldChar" and attribute(part, "fldCharType") != "separate":
                if text := computed_text(code, font):
                    run.append(literal_text(run, text))
                code = ""
    for field in descendants(root, "fldSimple"):
        if not descendants(field, "t", "sym"):
            run = sibling(field, "r")
            if text := computed_text(attribute(field, "instr"), ""):
                run.append(literal_text(run, text))
                field.append(run)


def _simplify(element: Element) -> None:
    """Unwrap insertions and content controls, and turn form values and special characters into text."""
    element[:] = [simple for original in element for simple in _simplified(original)]


def _simplified(element: Element) -> Iterator[Element]:
    name = local_name(element)
    if name in {"sdtPr", "sdtEndPr"}:
        return
    if text := _text_of(element, name):
        yield literal_text(element, text)
    if name == "ruby":  # its text is complete, with that of any ruby inside it
        return
    _simplify(element)
    yield from element if name in _WRAPPERS else [element]


def _text_of(element: Element, name: str) -> str:
    match name:
        case "noBreakHyphen":
            return "-"
        case "ruby":
            base = child(element, "rubyBase")
            return "".join(t.text or "" for t in descendants(base, "t")) if base is not None else ""
        case "sym":
            return symbol_text(element)
        case "fldChar":
            return _form_value(element)
    return ""


def _form_value(field: Element) -> str:
    """Return the state of a legacy check box or drop-down list, which Word stores only in the field's properties."""
    if (box := child(field, "ffData", "checkBox")) is not None:
        states = descendants(box, "checked") or descendants(box, "default")
        return "☒" if states and is_switched_on(states[0]) else "☐"
    if (choices := child(field, "ffData", "ddList")) is not None:
        chosen = descendants(choices, "result") or descendants(choices, "default")
        index = int(attribute(chosen[0], "val", "0")) if chosen else 0
        return "".join(attribute(entry, "val") for entry in descendants(choices, "listEntry")[index : index + 1])
    return ""
