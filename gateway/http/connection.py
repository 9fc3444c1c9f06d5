"""Tells when a client has disconnected. Falcon hides that: its stream just ends, as if the body were complete."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

import falcon.asgi

from gateway.http.problems import Problem

RECEIVE: Final = "parsegate.receive"
"""ASGI scope key of the server's own `receive`."""
_DISCONNECT: Final = "http.disconnect"


async def whole_body(req: falcon.asgi.Request) -> AsyncIterator[bytes]:
    """Stream the body, in place of `req.stream`. Raises a 400 `Problem` if the client leaves before its end."""
    while True:
        event = await req.scope[RECEIVE]()
        if event["type"] == _DISCONNECT:
            raise Problem(400, "body_incomplete", "The connection closed before the end of the request body.")
        yield event.get("body", b"")
        if not event.get("more_body"):
            return


async def disconnected(req: falcon.asgi.Request) -> None:
    """Return when the client has left. Call it only after the body was read."""
    while (await req.scope[RECEIVE]())["type"] != _DISCONNECT:
        pass
