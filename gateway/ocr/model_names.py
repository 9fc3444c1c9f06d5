"""What `model` may name, and ``GET /v1/models``."""

from enum import StrEnum
from typing import Final, Literal

import falcon.asgi

from domain.job.price_fields import field_name
from domain.money.pricing import DEFAULT_TIER, TIERS
from domain.spelling import canonical_name
from gateway.http.loose_fields import query_fields
from gateway.http.problems import Problem
from gateway.http.responses import ResponseModel
from gateway.openapi.description import Parameter, json_response
from gateway.resource import Resource, operation, requires
from models.admin.tokens import TokenScope

_MISTRAL_PREFIX: Final = "mistral-ocr"
_HEADER: Final = Parameter("Parsegate-Model", str, "A tier or `local`. `GET /v1/models` lists them.", "header")
_QUERY: Final = Parameter("model", str, "The same, for a client that cannot set a header.", "query")
MODEL_PARAMETERS: Final = (_HEADER, _QUERY)
_FIELD_NAMES: Final = frozenset({"model", "parsegate_model", "x_parsegate_model"})
"""Each counts in the query and as a header. If one were ignored, a file that was meant to stay local would be sent."""


class Model(StrEnum):
    """The models that are not tiers."""

    DEFAULT = "mistral-ocr-latest"
    LOCAL = "local"


_DESCRIPTIONS: Final[dict[str, str]] = {
    Model.DEFAULT: f"The default: LlamaParse's tier {DEFAULT_TIER}, or the local parser in mode mock.",
    **{tier: f"LlamaParse's tier {tier}." for tier in TIERS},
    Model.LOCAL: "Parsegate's local parser, which is free.",
}


def choose_model(req: falcon.asgi.Request, in_body: str | None = None) -> str:
    """Return the tier or `Model` that a request names in its body, header or query.

    A name of Mistral's yields to any other, because its clients always send one.

    Raises:
        Problem: 422, a name is unknown, or two of them disagree.
    """
    # A header may be repeated, and `header_text` returns only one of its values.
    headers = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in req.scope["headers"]]
    names = [in_body, *(value for name, value in headers + query_fields(req) if field_name(name) in _FIELD_NAMES)]
    models = {_parse_model(name) for name in names} - {Model.DEFAULT}
    if len(models) > 1:
        detail = f"The request names the models {' and '.join(sorted(models))}. Name only one."
        raise Problem(422, "invalid_model", detail, members={"param": "model"})
    return models.pop() if models else Model.DEFAULT


def _parse_model(name: str | None) -> str:
    if not name or name.lower().startswith(_MISTRAL_PREFIX):
        return Model.DEFAULT
    model = str(canonical_name(name, _DESCRIPTIONS))
    if model not in _DESCRIPTIONS:
        detail = f"Unknown model {name[:80]!r}. Use one of: {', '.join(_DESCRIPTIONS)}."
        raise Problem(422, "invalid_model", detail, members={"param": "model"})
    return model


class ModelCapabilities(ResponseModel):
    """What a model can do."""

    ocr: bool


class ModelCard(ResponseModel):
    """A value for `model`."""

    id: str
    object: Literal["model"]
    type: Literal["base"]
    owned_by: str
    description: str
    capabilities: ModelCapabilities


class ModelList(ResponseModel):
    """The values for `model`."""

    object: Literal["list"]
    data: list[ModelCard]


class Models(Resource):
    """``GET /v1/models``."""

    @requires(TokenScope.READ)
    @operation("listModels", {200: json_response(ModelList)})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the OCR models.

        They are LlamaParse's tiers and the local parser. Any name that starts with `mistral-ocr` means the default.
        """
        cards = [
            ModelCard(
                id=name,
                object="model",
                type="base",
                owned_by="parsegate",
                description=description,
                capabilities=ModelCapabilities(ocr=True),
            )
            for name, description in _DESCRIPTIONS.items()
        ]
        resp.media = ModelList(object="list", data=cards)
