"""Writes the ticks, choices and entries of an OpenDocument text's forms into its text."""

from collections.abc import Sequence
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.forms import chosen_entry, note_unread_form, tick
from parsegate_local.office.package import attribute, child, descendants, local_name

_ENTRY_FIELDS: Final = frozenset({"text", "textarea", "formatted-text", "number", "date", "time", "combobox", "file"})
_IN_LINE: Final = frozenset({"as-char", "char"})
"""The anchors that give a control a place between two characters."""
_FLOATING_WARNING: Final = (
    "A form's fields lie over the text, so their ticks and entries may not be beside their labels. "
    "Convert the file to PDF."
)


def fill_forms(text: Element, roots: Sequence[Element]) -> None:
    """Give each field and control in `text` the text that it shows, in place. The controls are defined in `roots`."""
    for field in descendants(text, "fieldmark"):
        field.text = _field_text(field)
        field[:] = []
    shapes = descendants(text, "control")
    if not shapes:
        return
    forms = (form for root in roots for form in descendants(root, "form"))
    controls = {attribute(control, "id"): control for form in forms for control in form}
    for shape in shapes:
        control = controls.get(attribute(shape, "control"))
        shown = "" if control is None or _is_invisible(control) else _control_text(control)
        shape[:] = []  # its title and description
        shape.text = shown
        if shown and not attribute(control, "label") and attribute(shape, "anchor-type") not in _IN_LINE:
            note_caveat(Caveat.UNCERTAIN_ORDER, _FLOATING_WARNING)
    _separate_words(text, {shape for shape in shapes if shape.text})


def _separate_words(text: Element, shapes: set[Element]) -> None:
    """Put a space on each side of a control's text that has none."""
    for parent in text.iter():
        before = parent.text or ""
        for element in parent:
            after = element.tail or ""
            if element in shapes:
                opening = "" if before[-1:].isspace() else " "
                closing = "" if after[:1].isspace() else " "
                element.text = f"{opening}{element.text}{closing}"
            before = after


def _field_text(field: Element) -> str:
    """Return the state of one of Word's check boxes or drop-down lists, as LibreOffice keeps them."""
    parameters = [(attribute(parameter, "name"), attribute(parameter, "value")) for parameter in field]
    values = dict(parameters)
    match attribute(field, "type").rpartition(".")[2]:
        case "FORMCHECKBOX":
            return tick(values.get("Checkbox_Checked") == "true")
        case "FORMDROPDOWN":
            entries = [value for name, value in parameters if name == "Dropdown_ListEntry"]
            index = values.get("Dropdown_Selected", "")
            return (chosen_entry(entries, int(index)) or "") if index.isdecimal() else ""
    return ""


def _control_text(control: Element) -> str:
    """Return what a control shows. Buttons and passwords have no text."""
    label = attribute(control, "label")
    match name := local_name(control):
        case "checkbox":
            return f"{tick(attribute(control, 'current-state') == 'checked')} {label}".strip()
        case "radio":
            return f"{tick(_is_selected(control))} {label}".strip()
        case "listbox":
            chosen = filter(_is_selected, descendants(control, "option"))
            return ", ".join(attribute(option, "label") or option.text or "" for option in chosen)
        case "fixed-text" | "frame":
            return label
        case "grid":  # its rows are in a database
            note_unread_form()
    if name not in _ENTRY_FIELDS or attribute(control, "echo-char"):
        return ""
    paragraphs = ("".join(paragraph.itertext()) for paragraph in descendants(control, "p"))
    return attribute(control, "current-value") or " ".join(paragraphs)


def _is_selected(control: Element) -> bool:
    return attribute(control, "current-selected") == "true"


def _is_invisible(control: Element) -> bool:
    properties = child(control, "properties")
    if properties is None:
        return False
    switches = {attribute(entry, "property-name"): attribute(entry, "boolean-value") for entry in properties}
    return switches.get("EnableVisible") == "false"
