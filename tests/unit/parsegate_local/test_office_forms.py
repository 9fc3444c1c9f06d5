"""The ticks, choices and entries of forms in DOC, RTF and ODT appear as they do in DOCX."""

import pytest

from tests.support.samples.local_parsing import parse
from tests.support.samples.office_xml import opendocument
from tests.support.samples.old_word import DELETED, form_data, form_field, formatted_doc

UNCHANGED = 25
COURSES = ("Pottery", "Glass blowing for beginners in Łódź")
STATES = [(0, 1, 0), (1, 0, 1), (UNCHANGED, 0, 0), (UNCHANGED, 1, 1)]
"""What a field stores, its default, and what it shows."""


def result(content, name):
    parsed = parse(content, name)
    return parsed.text, len(parsed.warnings)


def rtf(name, form, shown=""):
    return rf"{{\rtf1\ansi a {{\field{{\*\fldinst{{ {name} }}{{{form}}}}}{{\fldrslt {shown}}}}} b\par}}"


def odt(controls, anchor="as-char"):
    forms = f'<office:forms><form:form xmlns:form="form">{controls}</form:form></office:forms>'
    shape = f'<draw:control text:anchor-type="{anchor}" draw:control="c"/>'
    body = f"{shape}<text:p>Answer:</text:p>" if anchor == "page" else f"<text:p>Answer:{shape}</text:p>"
    return opendocument("text", forms + body)


def fieldmark(kind, *parameters):
    inner = "".join(f'<field:param field:name="{name}" field:value="{value}"/>' for name, value in parameters)
    mark = (
        f'<field:fieldmark xmlns:field="f" field:type="vnd.oasis.opendocument.field.{kind}">{inner}</field:fieldmark>'
    )
    return opendocument("text", f"<text:p>a {mark} b</text:p>")


@pytest.mark.parametrize(("state", "default", "shown"), STATES)
def test_a_doc_shows_its_ticks_and_choices(state, default, shown):
    box = formatted_doc("a ", *form_field("FORMCHECKBOX"), " b\r", data=form_data(state, default))
    choice = formatted_doc("a ", *form_field("FORMDROPDOWN"), " b\r", data=form_data(state, default, COURSES))
    assert result(box, "a.doc") == (f"a {'☐☒'[shown]} b", 0)
    assert result(choice, "a.doc") == (f"a {COURSES[shown]} b", 0)


def test_the_footnotes_of_a_doc_keep_their_places_around_a_long_choice():
    runs = "a\x02 ", *form_field("FORMDROPDOWN"), "\x02 b\r"
    content = formatted_doc(*runs, notes=["One", "Two"], data=form_data(1, 0, COURSES), encoding="cp1252")
    assert result(content, "a.doc") == (f"a[1] {COURSES[1]}[2] b\n[1] One\n[2] Two", 0)


def test_a_deleted_check_box_is_left_out():
    content = formatted_doc("a", ("\x13 FORMCHECKBOX \x01\x15", DELETED), "\r", data=form_data(1))
    assert result(content, "a.doc") == ("a", 0)


@pytest.mark.parametrize(("state", "default", "shown"), STATES)
def test_rtf_shows_its_ticks_and_choices(state, default, shown):
    form = rf"{{\*\datafield 6500}}{{\*\formfield{{\fftype%d\ffres{state}\ffdefres{default}{{\*\ffname n}}%s}}}}"
    entries = r"{\*\ffl Caf\'e9}{\*\ffl \u321?\'f3d\u378?}"
    assert result(rtf("FORMCHECKBOX", form % (1, "")), "a.rtf") == (f"a {'☐☒'[shown]} b", 0)
    assert result(rtf("FORMDROPDOWN", form % (2, entries)), "a.rtf") == (f"a {('Café', 'Łódź')[shown]} b", 0)


def test_a_stored_result_is_not_doubled():
    form = r"{\*\formfield{\fftype2\ffres0{\*\ffl Red}}}"
    assert result(rtf("FORMDROPDOWN", form, "Red"), "a.rtf") == ("a Red b", 0)


def test_a_check_box_without_a_state_gets_a_warning():
    assert result(rtf("FORMCHECKBOX", ""), "a.rtf") == ("a  b", 1)
    assert result(formatted_doc("a ", *form_field("FORMCHECKBOX"), " b\r"), "a.doc") == ("a  b", 1)


def test_an_odt_shows_the_ticks_and_choices_that_came_from_word():
    entries = [("Dropdown_ListEntry", course) for course in COURSES]
    assert result(fieldmark("FORMCHECKBOX"), "a.odt") == ("a ☐ b", 0)
    assert result(fieldmark("FORMCHECKBOX", ("Checkbox_Checked", "true")), "a.odt") == ("a ☒ b", 0)
    assert result(fieldmark("FORMDROPDOWN", *entries, ("Dropdown_Selected", 1)), "a.odt") == (f"a {COURSES[1]} b", 0)


@pytest.mark.parametrize(
    ("control", "text"),
    [
        ('<form:text form:id="c" form:current-value="Pottery"/>', "Answer: Pottery"),
        ('<form:textarea form:id="c"><text:p>One</text:p><text:p>Two</text:p></form:textarea>', "Answer: One Two"),
        ('<form:date form:id="c" form:current-value="2026-03-04"/>', "Answer: 2026-03-04"),
        ('<form:checkbox form:id="c" form:label="Lunch" form:current-state="checked"/>', "Answer: ☒ Lunch"),
        ('<form:checkbox form:id="c" form:label="Lunch"/>', "Answer: ☐ Lunch"),
        ('<form:radio form:id="c" form:label="Yes" form:current-selected="true"/>', "Answer: ☒ Yes"),
        (
            '<form:listbox form:id="c"><form:option form:label="Red"/>'
            '<form:option form:label="Blue" form:current-selected="true"/></form:listbox>',
            "Answer: Blue",
        ),
        ('<form:password form:id="c" form:current-value="secret"/>', "Answer:"),
        (
            '<form:text form:id="c" form:current-value="unseen"><form:properties><form:property '
            'form:property-name="EnableVisible" office:boolean-value="false"/></form:properties></form:text>',
            "Answer:",
        ),
    ],
)
def test_an_odt_shows_its_controls(control, text):
    assert result(odt(control), "a.odt") == (text, 0)


def test_a_control_has_one_space_on_each_side():
    controls = '<office:forms><form:form xmlns:form="form"><form:checkbox form:id="c"/></form:form></office:forms>'
    box = '<draw:control text:anchor-type="as-char" draw:control="c"/>'
    assert result(opendocument("text", f"{controls}<text:p>a {box} b{box}c</text:p>"), "a.odt") == ("a ☐ b ☐ c", 0)


def test_a_control_that_lies_over_the_page_gets_a_warning_unless_it_has_its_label():
    assert result(odt('<form:checkbox form:id="c"/>', "page"), "a.odt") == ("☐\nAnswer:", 1)
    assert result(odt('<form:checkbox form:id="c" form:label="Lunch"/>', "page"), "a.odt") == ("☐ Lunch\nAnswer:", 0)
