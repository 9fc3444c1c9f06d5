"""The Open WebUI user that a request is made for."""

from base64 import urlsafe_b64decode
from dataclasses import dataclass
from typing import Final
from urllib.parse import unquote

import falcon.asgi

from domain.displayable import is_displayable
from gateway.http.auth import bearer_of
from gateway.http.bodies import parse_json
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.openapi.description import Parameter
from models.jobs.user_names import UserName

USER_ID: Final = Parameter(
    "X-OpenWebUI-User-Id", str, "The `user_id` to book the cost to, unless the token is bound to a user.", "header"
)
USER_NAME: Final = Parameter("X-OpenWebUI-User-Name", str, "That user's name to display, percent-encoded.", "header")
USER_EMAIL: Final = Parameter("X-OpenWebUI-User-Email", str, "That user's e-mail address to display.", "header")
USER_JWT: Final = Parameter(
    "X-OpenWebUI-User-Jwt", str, "The same three, as the `sub`, `name` and `email` of a JSON Web Token.", "header"
)
USER_HEADERS: Final = (USER_ID, USER_NAME, USER_EMAIL, USER_JWT)

MAX_NAME_CHARS: Final = 100
"""Enough for a person's name, and short enough for a table."""
MAX_EMAIL_CHARS: Final = 254
"""The longest address that SMTP delivers to (RFC 5321)."""


@dataclass(frozen=True)
class AppUser:
    """The user that a request names. Only `user_id`, which is not validated yet, identifies the user."""

    user_id: object = None
    name: UserName | None = None


def named_user(req: falcon.asgi.Request) -> AppUser:
    """Return the user that the headers name. A token's own user always wins, and does not get another's name."""
    if bearer_of(req).user_id is not None:
        return AppUser()
    if user_id := header_text(req, USER_ID.name):
        name = unquote(header_text(req, USER_NAME.name) or "")
        return AppUser(user_id, _user_name(name, header_text(req, USER_EMAIL.name)))
    token = header_text(req, USER_JWT.name)
    if not token:
        return AppUser()
    # The API token authenticates the request and may name any user, so the signature would prove nothing more.
    try:
        claims = parse_json(urlsafe_b64decode(token.split(".")[1] + "=="))
        subject = claims["sub"]
    except ValueError, LookupError, TypeError:
        raise Problem(422, "order_refused", f"{USER_JWT.name} must be a JSON Web Token with a subject.") from None
    return AppUser(subject, _user_name(claims.get("name"), claims.get("email")))


def _user_name(given_name: object, given_email: object) -> UserName | None:
    email = _one_line(given_email, MAX_EMAIL_CHARS)
    name = _one_line(given_name, MAX_NAME_CHARS) or email[:MAX_NAME_CHARS]
    return UserName(name, email or None) if name else None


def _one_line(given: object, max_chars: int) -> str:
    """Reduce untrusted text to one line without control or bidirectional characters. Anything else becomes empty."""
    if not isinstance(given, str):
        return ""
    words = ("".join(filter(is_displayable, word)) for word in given.split())
    return " ".join(filter(None, words))[:max_chars].rstrip()
