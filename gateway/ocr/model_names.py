"""What `model` may name, and ``GET /v1/models``."""

from __future__ import annotations

from enum import StrEnum
from typing import Final, Literal

import falcon.asgi

from domain.money.pricing import DEFAULT_TIER, TIERS
from domain.spelling import canonical_name
from gateway.http.problems import Problem
from gateway.http.responses import ResponseModel
from gateway.openapi.description import json_response
from gateway.resource import Resource, operation, requires
from models.admin.tokens import TokenScope

_MISTRAL_PREFIX: Final = "mistral-ocr"


class Model(StrEnum):
    """The models that are not tiers."""

    DEFAULT = "mistral-ocr-latest"
    LOCAL = "local"


_DESCRIPTIONS: Final[dict[str, str]] = {
    Model.DEFAULT: f"The default: LlamaParse's tier {DEFAULT_TIER}, or the local parser in mode mock.",
    **{tier: f"LlamaParse's tier {tier}." for tier in TIERS},
    Model.LOCAL: "Parsegate's local parser, which is free.",
}


def parse_model(name: str | None) -> str:
    """Return a tier or a `Model`. Raises a 422 `Problem` for any other name."""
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
