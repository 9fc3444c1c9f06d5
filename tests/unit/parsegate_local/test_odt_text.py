"""An ODT file has the numbers that its lists show, and neither comments nor deleted text."""

import pytest

from tests.support.samples.local_parsing import parse
from tests.support.samples.office_xml import ODF, opendocument

COMMENT = '<office:annotation><dc:creator xmlns:dc="dc">Buyer</dc:creator><text:p>Or 1200</text:p></office:annotation>'
CLAUSES = (
    '<office:automatic-styles><text:list-style style:name="L">'
    '<text:list-level-style-number text:level="1" style:num-format="1" style:num-suffix="."/>'
    '<text:list-level-style-number text:level="2" style:num-format="1" text:display-levels="2"/>'
    '<text:list-level-style-number text:level="3" style:num-format="1" text:display-levels="3"/>'
    "</text:list-style></office:automatic-styles>"
)
CONTINUED = 'text:continue-numbering="true"'
START = '<text:change-start text:change-id="c"/>'
END = '<text:change-end text:change-id="c"/>'


def p(text):
    return f"<text:p>{text}</text:p>"


def item(*blocks, attributes=""):
    return f"<text:list-item {attributes}>{''.join(blocks)}</text:list-item>"


def inner(*items):
    return f"<text:list>{''.join(items)}</text:list>"


def clauses(*items, attributes=""):
    return f'<text:list text:style-name="L" {attributes}>{"".join(items)}</text:list>'


def table(*rows):
    cells = ("".join(f"<table:table-cell>{cell}</table:table-cell>" for cell in row) for row in rows)
    return f"<table:table>{''.join(f'<table:table-row>{row}</table:table-row>' for row in cells)}</table:table>"


def tracked(kind, stored=""):
    region = f'<text:changed-region text:id="c"><text:{kind}>{stored}</text:{kind}></text:changed-region>'
    return f"<text:tracked-changes>{region}</text:tracked-changes>"


def page(*blocks, **parts):
    parsed = parse(opendocument("text", "".join(blocks), CLAUSES, **parts), "a.odt")
    assert parsed.warnings == ()
    return parsed.pages[0]


def lines(*blocks, **parts):
    return page(*blocks, **parts).text.split("\n")


MEMBERS = clauses(item(p("Members"), inner(item(p("Joining")))), attributes='xml:id="first"')


def test_comments_are_left_out_wherever_they_are():
    header = (
        f"<office:document-styles {ODF}><style:header>{p(f'Draft{COMMENT}')}</style:header></office:document-styles>"
    )
    note = f"<text:note><text:note-body>{p(f'Net{COMMENT}')}</text:note-body></text:note>"
    blocks = f"<text:h>Offer{COMMENT}</text:h>", p(f"We offer <text:span>900{COMMENT}</text:span> euros.{note}")
    assert lines(*blocks, **{"styles.xml": header}) == ["Draft", "Offer", "We offer 900 euros.[1]", "[1] Net"]


@pytest.mark.parametrize("continued", [CONTINUED, 'text:continue-list="first"'])
def test_a_list_goes_on_at_an_inner_level(continued):
    rest = clauses(item(inner(item(p("Leaving")))), item(p("Fees"), inner(item(p("Due")))), attributes=continued)
    result = page(MEMBERS, p("Ask."), rest)
    assert result.text.split("\n") == ["1. Members", "1.1 Joining", "Ask.", "1.2 Leaving", "2. Fees", "2.1 Due"]
    assert result.markdown.endswith("Ask.\n\n- 1.2 Leaving\n\n2. Fees\n   - 2.1 Due")


def test_a_list_goes_on_at_its_third_level_and_in_a_cell():
    third = clauses(item(inner(item(inner(item(p("Form")))))), attributes=CONTINUED)
    second = clauses(item(inner(item(p("Leaving")))), attributes=CONTINUED)
    assert lines(MEMBERS, third, table([second, p("a")], [p("b"), p("c")]))[2:4] == ["1.1.1 Form", "1.2 Leaving\ta"]


def test_a_header_passes_on_the_number_of_its_level():
    header = f"<text:list-header>{p('Note')}{inner(item(p('Leaving')))}</text:list-header>"
    rest = clauses(header, item(p("Fees")), attributes=CONTINUED)
    assert lines(MEMBERS, rest)[2:] == ["Note", "1.2 Leaving", "2. Fees"]


def test_a_new_list_starts_again_and_a_stated_number_holds():
    other = clauses(item(p("A")), item(p("B"), attributes='text:start-value="7"'))
    assert lines(MEMBERS, other, clauses(item(p("C")), attributes=CONTINUED))[2:] == ["1. A", "7. B", "8. C"]


def test_deleted_items_are_not_counted():
    assert lines(tracked("deletion", MEMBERS), clauses(item(p("Fees")), attributes=CONTINUED)) == ["1. Fees"]


@pytest.mark.parametrize(("kind", "text"), [("deletion", "Pets are allowed."), ("insertion", "Pets are not allowed.")])
def test_a_change_that_is_stored_in_its_place_is_accepted(kind, text):
    assert lines(tracked(kind), p(f"Pets are {START}n<text:span>ot</text:span> {END}allowed.")) == [text]


def test_a_deletion_joins_paragraphs_and_removes_items():
    items = item(p(f"{START}Old")), item(p("Older")), item(p(f"{END}Pay {START}now")), item(p(f"or {END}later"))
    assert lines(tracked("deletion"), clauses(*items, item(p("Fees")))) == ["1. Pay later", "2. Fees"]


def test_a_deletion_across_cells_keeps_the_columns():
    rows = [p(f"a{START}b"), p("c"), p(f"d{END}e")], [p("1"), p("2"), p("3")]
    assert lines(tracked("deletion"), table(*rows)) == ["a\t\te", "1\t2\t3"]


@pytest.mark.parametrize(
    "shown",
    [
        '<text:span text:style-name="Shown">12 <text:span>adults</text:span></text:span>',
        '<text:span>or <text:span text:style-name="Shown">12 adults</text:span> more</text:span>',
        '<text:meta>or <text:span text:style-name="Shown">12 adults</text:span></text:meta>',
        '<text:span text:style-name="Shown">12 <text:span text:style-name="Hidden">13 </text:span>adults</text:span>',
    ],
)
def test_a_span_that_is_shown_within_hidden_text_is_kept(shown):
    styles = "".join(
        f'<style:style style:name="{name}" style:family="{family}"><style:text-properties text:display="{display}"/>'
        "</style:style>"
        for name, family, display in [
            ("Help", "paragraph", "none"),
            ("Hidden", "text", "none"),
            ("Shown", "text", "true"),
        ]
    )
    note = "<text:note><text:note-body><text:p>Ask</text:p></text:note-body></text:note>"
    body = f'<text:p text:style-name="Help">Fill in <text:date>May</text:date>{note}: {shown} at most</text:p>'
    content = opendocument("text", p("Guests") + body, f"<office:automatic-styles>{styles}</office:automatic-styles>")
    assert parse(content, "a.odt").text == "Guests\n12 adults"
