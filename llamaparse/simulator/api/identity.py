"""ASGI middleware that marks every response as the simulator's, so that no result passes for the provider's."""

from typing import Final

from llamaparse.simulator.api.asgi import AsgiApp, Message, Receive, Scope, Send

SIMULATOR_HEADER: Final = (b"parsegate-simulator", b"true")
PROBE_HEADER: Final = b"parsegate-probe"


class Identity:
    """Adds the header. A request that only asks for it gets an empty answer, without being counted or failed."""

    def __init__(self, app: AsgiApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_marked(message: Message) -> None:
            if message["type"] == "http.response.start":
                message = {**message, "headers": [*message.get("headers", ()), SIMULATOR_HEADER]}
            await send(message)

        if scope["type"] == "http" and any(name == PROBE_HEADER for name, _ in scope["headers"]):
            await send_marked({"type": "http.response.start", "status": 204})
            await send({"type": "http.response.body", "body": b""})
        else:
            await self._app(scope, receive, send_marked)
