"""What Falcon hides about a request's connection: the server's limit, and whether the client has disconnected.

After a disconnect, Falcon's stream just ends, as if the body were complete.
"""

from collections.abc import AsyncIterator
from typing import Final

import falcon.asgi

from gateway.http.problems import Problem

RECEIVE: Final = "parsegate.receive"
"""ASGI scope key of the server's own `receive`."""
CONNECTION_LIMIT: Final = "parsegate.connection_limit"
"""ASGI scope key of the number of connections that the server keeps open."""
MAX_CONNECTIONS: Final = 1024
_DISCONNECT: Final = "http.disconnect"


def connection_limit(req: falcon.asgi.Request) -> int:
    """Return the server's connection limit. Another ASGI server is assumed to have the usual one."""
    limit: int = req.scope.get(CONNECTION_LIMIT, MAX_CONNECTIONS)
    return limit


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
