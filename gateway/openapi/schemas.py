"""JSON Schemas out of types; those that have a name stand once, under `components`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Literal

from pydantic import TypeAdapter
from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue

Mode = Literal["validation", "serialization"]
REQUEST_MODE: Final[Mode] = "validation"
RESPONSE_MODE: Final[Mode] = "serialization"
REFERENCE: Final = "#/components/schemas/{model}"


class _CompactGenerator(GenerateJsonSchema):
    """Without what says nothing: titles that repeat a field's name, and defaults of null."""

    def default_schema(self, schema: Any) -> JsonSchemaValue:
        """Without a default of null, which only stands for what was left out."""
        if schema.get("default") is None:
            return self.generate_inner(schema["schema"])
        return super().default_schema(schema)

    def field_title_should_be_set(self, schema: Any) -> bool:
        """Never."""
        return False


@dataclass
class Schemas:
    """Types that are described together, so that each of them has one name."""

    _pending: list[tuple[int, Mode, TypeAdapter[Any]]] = field(default_factory=list)
    _placeholders: list[dict[str, Any]] = field(default_factory=list)

    def add(self, kind: Any, mode: Mode) -> Mapping[str, Any]:
        """The schema of a type, as it comes or as it goes; `fill` writes into it."""
        placeholder: dict[str, Any] = {}
        self._pending.append((len(self._placeholders), mode, TypeAdapter(kind)))
        self._placeholders.append(placeholder)
        return placeholder

    def fill(self) -> Mapping[str, Any]:
        """Write every schema that was asked for, and answer the named ones that they refer to."""
        generated, definitions = TypeAdapter.json_schemas(
            self._pending, ref_template=REFERENCE, schema_generator=_CompactGenerator
        )
        for (index, _), schema in generated.items():
            self._placeholders[index].update(_without_title(schema))
        return {name: _without_title(schema) for name, schema in sorted(definitions.get("$defs", {}).items())}


def _without_title(schema: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in schema.items() if name != "title"}
