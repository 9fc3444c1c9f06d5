"""Finds the fields of a Word document, such as a page number or a cross-reference."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from xml.etree.ElementTree import Element

from parsegate_local.office.package import attribute, descendants, local_name


@dataclass
class Field:
    """A field.

    Args:
        code: its instruction, such as ``PAGE \\* Arabic``.
        result: the text elements that Word showed for it last.
    """

    code: str = ""
    result: list[Element] = field(default_factory=list)

    @property
    def name(self) -> str:
        """The first word of the code, in upper case."""
        return next(iter(self.code.replace("\\", " ").upper().split()), "")


def fields_in(root: Element) -> Iterator[Field]:
    """Yield the fields of a part. A field may contain others, and may run over many paragraphs."""
    open_fields: list[Field] = []
    for element in root.iter():
        match local_name(element), attribute(element, "fldCharType"):
            case "fldSimple", _:
                yield Field(attribute(element, "instr"), descendants(element, "t"))
            case "fldChar", "begin":
                open_fields.append(Field())
            case "fldChar", "end" if open_fields:
                yield open_fields.pop()
            case "instrText", _ if open_fields:
                open_fields[-1].code += element.text or ""
            case "t", _:
                for outer in open_fields:
                    outer.result.append(element)
    yield from open_fields
