"""Generate JSON Schemas from types. Named schemas appear once, under `components`."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Literal

from pydantic import TypeAdapter
from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue

from gateway.openapi.plain_schemas import plain

Mode = Literal["validation", "serialization"]
REQUEST_MODE: Final[Mode] = "validation"
RESPONSE_MODE: Final[Mode] = "serialization"
REFERENCE: Final = "#/components/schemas/{model}"


class _CompactGenerator(GenerateJsonSchema):
    """Omits titles that repeat a field's name, and null defaults, which only mark optional fields."""

    def default_schema(self, schema: Any) -> JsonSchemaValue:
        if schema.get("default") is None:
            return self.generate_inner(schema["schema"])
        return super().default_schema(schema)

    def field_title_should_be_set(self, schema: Any) -> bool:
        return False


@dataclass
class Schemas:
    """Collects types and generates their schemas together, so that each type has one name."""

    _pending: list[tuple[int, Mode, TypeAdapter[Any]]] = field(default_factory=list)
    _placeholders: list[dict[str, Any]] = field(default_factory=list)

    def add(self, kind: Any, mode: Mode) -> Mapping[str, Any]:
        """Register a type and return a placeholder that `fill` populates with its schema."""
        placeholder: dict[str, Any] = {}
        self._pending.append((len(self._placeholders), mode, TypeAdapter(kind)))
        self._placeholders.append(placeholder)
        return placeholder

    def fill(self) -> Mapping[str, Any]:
        """Populate all placeholders and return the named schemas that they refer to."""
        generated, definitions = TypeAdapter.json_schemas(
            self._pending, ref_template=REFERENCE, schema_generator=_CompactGenerator
        )
        named = definitions.get("$defs", {})
        for (index, _), schema in generated.items():
            self._placeholders[index].update(plain(_without_title(schema), named))
        return {name: plain(_without_title(schema), named) for name, schema in sorted(named.items())}


def _without_title(schema: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in schema.items() if name != "title"}
