"""The Open WebUI user that a request is made for."""

from __future__ import annotations

from base64 import urlsafe_b64decode
from typing import Final

import falcon.asgi

from gateway.http.auth import bearer_of
from gateway.http.bodies import parse_json
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.openapi.description import Parameter

USER_ID: Final = Parameter(
    "X-OpenWebUI-User-Id", str, "The `user_id` to book the cost to, unless the token is bound to a user.", "header"
)
USER_JWT: Final = Parameter("X-OpenWebUI-User-Jwt", str, "The same, as the `sub` of a JSON Web Token.", "header")


def named_user(req: falcon.asgi.Request) -> object:
    """Return the `user_id` that the headers name, or None. A token's own user always wins."""
    if bearer_of(req).user_id is not None:
        return None
    if user_id := header_text(req, USER_ID.name):
        return user_id
    token = header_text(req, USER_JWT.name)
    if not token:
        return None
    # The API token authenticates the request and may name any user, so the signature would prove nothing more.
    try:
        return parse_json(urlsafe_b64decode(token.split(".")[1] + "=="))["sub"]
    except (ValueError, LookupError, TypeError):
        raise Problem(422, "order_refused", f"{USER_JWT.name} must be a JSON Web Token with a subject.") from None
