"""Answers the SDK's calls to the parts of LlamaCloud that Parsegate does not serve, and says what to do instead."""

import re
from collections.abc import Mapping
from typing import Any, Final

import falcon.asgi

from gateway.http.problems import Problem

API_PATH: Final = re.compile(r"/api/(?:v1/beta|v1|v2|alpha)/(?P<resource>[^/]+)")


def _call_directly(product: str) -> str:
    return (
        f"For {product}, use a second client with your LlamaCloud API key and the default base_url, and upload the "
        "files through that client. Parsegate's budgets do not cover what it spends."
    )


_INDEX_RESOURCES: Final = ("data-sinks", "data-sources", "files", "indexes", "pipelines", "retrieval", "retrievers")
ADVICE: Final[Mapping[str, str]] = {
    "extract": _call_directly("Extract"),
    "extraction-agents": _call_directly("Extract"),
    "classify": _call_directly("Classify"),
    "split": _call_directly("Split"),
    "verify": _call_directly("Verify"),
    "chat": _call_directly("Chat"),
    "agent-data": _call_directly("agent data"),
    "attachments": _call_directly("attachments"),
    "directories": _call_directly("directories"),
    **dict.fromkeys(_INDEX_RESOURCES, _call_directly("the hosted index")),
    "batches": "To parse many documents, call parsing.create for each, or use Parsegate's own POST /v1/batches.",
    "configurations": "It has no saved configurations. Send the options with each job.",
    "webhook-configs": "It has no saved webhooks. Send webhook_configurations with each job.",
    "projects": "It has tenants instead of projects. GET /api/v1/projects returns the token's tenant as a project.",
}
"""By the first path segment after the version, as the `llama-cloud` SDK sends it."""


async def refuse_other_product(req: falcon.asgi.Request, resp: falcon.asgi.Response | None, **params: Any) -> None:
    """A Falcon sink for the paths under `API_PATH` that no route serves. Like any 404, it needs no token."""
    advice = ADVICE.get(params["resource"])
    if advice is None:
        raise falcon.HTTPRouteNotFound
    raise Problem(404, "product_not_served", f"This is Parsegate, which serves LlamaCloud's parsing only. {advice}")
