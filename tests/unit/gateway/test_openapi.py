"""The OpenAPI document is complete and valid. `tests/acceptance` checks it against real responses."""

import inspect
import json
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from importlib.metadata import version
from pathlib import Path
from typing import Any

import jsonschema_rs
import pytest
import schemathesis

from domain.settings import Mode, Settings
from gateway.dependencies import Dependencies, host_now
from gateway.openapi.document import document, is_page
from gateway.resource import Resource
from gateway.route_table import routes
from models.storage.store import Store
from tests.support.gateway_harness import RecordingPublisher

METHODS = {"get", "put", "post", "delete", "patch"}


@pytest.fixture
def table(tmp_path: Path) -> dict[str, Resource]:
    dependencies = Dependencies(
        Settings(), RecordingPublisher(), Store(str(tmp_path)), host_now, Mode.LOCAL, ThreadPoolExecutor(1)
    )  # fmt: skip
    return routes(dependencies)


@pytest.fixture
def spec(table: dict[str, Resource]) -> dict[str, Any]:
    return json.loads(json.dumps(document(table)))  # type: ignore[no-any-return]


def operations(spec: dict[str, Any]) -> Iterator[tuple[str, str, dict[str, Any]]]:
    for path, item in spec["paths"].items():
        for method, operation in item.items():
            yield path, method, operation


def test_every_route_and_method_is_described(table: dict[str, Resource], spec: dict[str, Any]) -> None:
    served = set()
    for template, resource in table.items():
        if is_page(template):
            continue
        methods = {name.removeprefix("on_") for name, _ in inspect.getmembers(resource) if name.startswith("on_")}
        assert methods <= METHODS, f"{template} serves a method that the document does not look for"
        assert set(resource.operations) == {method.upper() for method in methods}, template
        served |= {(re.sub(r"{(\w+)[^}]*}", r"{\1}", template), method) for method in methods}
    assert {(path, method) for path, method, _ in operations(spec)} == served


@pytest.mark.slow
def test_document_is_valid_openapi(spec: dict[str, Any]) -> None:
    """By the metaschemas of OpenAPI 3.1 and of its JSON Schemas, and every reference leads somewhere."""
    assert spec["openapi"] == "3.1.0"
    schemathesis.openapi.from_dict(spec).validate()
    for schema in spec["components"]["schemas"].values():
        jsonschema_rs.meta.validate(schema)
    for reference in re.findall(r'"\$ref": "#/([^"]+)"', json.dumps(spec)):
        found: Any = spec
        for part in reference.split("/"):
            found = found[part]


def test_schemas_have_plain_names(spec):
    """Generated clients take these names. Pydantic would make one up for each use of a generic alias or model."""
    schemas = spec["components"]["schemas"]

    assert [name for name in schemas if not re.fullmatch("[A-Z][A-Za-z0-9]+", name)] == []
    assert schemas["ParseJobResponse"]["properties"]["usage"] == {"$ref": "#/components/schemas/CreditsResponse"}


def test_every_operation_has_an_id_parameters_summary_and_security(
    table: dict[str, Resource], spec: dict[str, Any]
) -> None:
    names = [operation["operationId"] for _, _, operation in operations(spec)]
    assert len(set(names)) == len(names)
    for path, method, operation in operations(spec):
        named = {one["name"] for one in operation.get("parameters", ()) if one["in"] == "path"}
        assert named == set(re.findall(r"{(\w+)}", path)), path
        assert len(operation["summary"]) > 5, path
        scope = operation.get("x-required-scope")
        without_token = [{}] if path == "/metrics" else []
        assert operation["security"] == ([] if scope is None else [{"token": []}, *without_token]), path
        assert ("401" in operation["responses"]) or scope is None, (path, method)


def test_document_has_the_package_version(spec: dict[str, Any]) -> None:
    assert spec["info"]["version"] == version("parsegate")
    assert spec["servers"] == [{"url": "/"}]


def test_everyday_responses_describe_their_fields_and_allow_new_ones(spec: dict[str, Any]) -> None:
    for name in ("QuoteResponse", "FileQuote", "BudgetResponse", "UsageResponse", "BatchResponse", "ProblemDetails"):
        schema = spec["components"]["schemas"][name]
        assert [field for field, value in schema["properties"].items() if "description" not in value] == [], name
        assert "additionalProperties" not in schema, name


def schemas_in(value: Any) -> Iterator[dict[str, Any]]:
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    for inner in value if isinstance(value, list) else ():
        yield from schemas_in(inner)


def test_no_schema_has_a_shape_that_breaks_generated_clients(spec: dict[str, Any]) -> None:
    """With each of these, openapi-generator 7.26 writes Go or Java that does not compile, or overflows."""
    named = spec["components"]["schemas"]
    for schema in schemas_in(spec):
        options = [named[one["$ref"].split("/")[-1]] if "$ref" in one else one for one in schema.get("anyOf", ())]
        types = {one.get("format") or one["type"] for one in options} - {"null"}
        assert len(types) < 2 or not types & {"array", "object", "date-time"}, schema
        assert all(value is None or isinstance(value, str) for value in schema.get("enum", ())), schema
        assert not isinstance(schema.get("const"), bool), schema
        assert all(field.get("type") != "null" for field in schema.get("properties", {}).values()), schema
        if schema.get("type") == "integer" and schema.get("maximum", 2**31) >= 2**31:
            assert schema["format"] == "int64", schema


def test_form_fields_and_parameters_have_one_type(spec: dict[str, Any]) -> None:
    """A generated client sends a union as JSON, so an id would arrive in quotation marks."""
    for path, _, operation in operations(spec):
        fields = [parameter["schema"] for parameter in operation.get("parameters", ())]
        if form := operation.get("requestBody", {}).get("content", {}).get("multipart/form-data"):
            properties = spec["components"]["schemas"][form["schema"]["$ref"].split("/")[-1]]["properties"]
            assert properties["file"].keys() & {"minLength", "items"} == set(), path
            fields += properties.values()
        for field in fields:
            assert len([one for one in field.get("anyOf", ()) if one != {"type": "null"}]) < 2, (path, field)


def test_the_quote_body_has_a_name_of_its_own(spec: dict[str, Any]) -> None:
    assert "$ref" in spec["paths"]["/v1/quote"]["post"]["requestBody"]["content"]["application/json"]["schema"]
