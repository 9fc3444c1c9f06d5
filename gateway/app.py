"""The ASGI application: its middleware and routes."""

from collections.abc import Awaitable, Callable
from functools import cache, partial
from typing import Any

import falcon.asgi
import falcon.routing

from gateway.dashboard.session import Sessions
from gateway.dependencies import Dependencies
from gateway.http.auth import Authentication
from gateway.http.connection import RECEIVE
from gateway.http.form_parts import MAX_FORM_OVERHEAD_BYTES
from gateway.http.middleware import RequestLog
from gateway.http.problems import add_error_handlers
from gateway.http.responses import JSON_HANDLER
from gateway.http.urls import PublicAddress
from gateway.llamacloud.other_products import API_PATH, refuse_other_product
from gateway.resource import Resource
from gateway.v1.money.page_counts import PageCounter
from gateway.v1.routes import command_routes
lazy from gateway.route_table import routes

Event = dict[str, Any]
Receive = Callable[[], Awaitable[Event]]
Send = Callable[[Event], Awaitable[None]]
Asgi = Callable[[Event, Receive, Send], Awaitable[None]]

__all__ = ["Dependencies", "create_app"]


class EarlyRouting:
    """ASGI middleware that lets Falcon route a request before the first byte of its body arrives.

    Falcon otherwise waits for it. A request rejected by its headers alone (no token, too large) would be rejected late
    or never, and a client that sent ``Expect: 100-continue`` would be told to continue.
    """

    def __init__(self, app: Asgi) -> None:
        self._app = app

    async def __call__(self, scope: Event, receive: Receive, send: Send) -> None:
        scope[RECEIVE] = receive
        await self._app(scope, _with_empty_first_chunk(receive) if scope["type"] == "http" else receive, send)


def _with_empty_first_chunk(receive: Receive) -> Receive:
    started = False

    async def receive_more() -> Event:
        nonlocal started
        if started:
            return await receive()
        started = True
        return {"type": "http.request", "body": b"", "more_body": True}

    return receive_more


class LazyRouter(falcon.routing.CompiledRouter):
    """Adds each deferred route at its first request, and calls `add_all` at the first request for any other path."""

    def __init__(self, add_all: Callable[[], None]) -> None:
        super().__init__()
        self._add_all = add_all
        self._has_all = False
        self._deferred = falcon.routing.CompiledRouter()

    def defer(self, template: str, add: Callable[[], None]) -> None:
        self._deferred.add_route(template, cache(add))

    def find(self, uri: str, req: falcon.Request | None = None) -> Any:
        if not self._has_all:
            self._add_route_for(uri)
        return super().find(uri, req)

    def _add_route_for(self, uri: str) -> None:
        found: Any = self._deferred.find(uri)
        if found is None:
            self._add_all()
            self._has_all = True
        else:
            add, *_ = found
            add()


def create_app(dependencies: Dependencies, *, is_lazy: bool = False) -> Asgi:
    """Build the application. It opens no connections and has no ASGI lifespan: serve it with ``lifespan="off"``.

    Args:
        is_lazy: build routes only when they are requested, for a server that lasts for one command.

    Raises:
        BadSetting: an entry of `PARSEGATE_PRIVATE_HOSTS` is malformed.
    """
    settings = dependencies.settings
    sessions = Sessions(settings.secret_key_bytes, dependencies.host_clock)
    max_form_bytes = settings.max_file_bytes + MAX_FORM_OVERHEAD_BYTES
    # Any: each implements a different part of Falcon's union of protocols.
    middleware: list[Any] = [
        RequestLog(dependencies.monotonic, dependencies.times),
        Authentication(
            dependencies.pool, dependencies.clock, dependencies.monotonic, settings.token_rate, sessions, max_form_bytes
        ),
    ]

    def add_route(template: str, build: Callable[[], Resource]) -> None:
        app.add_route(template, build())

    def add_all_routes() -> None:
        for template, resource in routes(dependencies).items():
            app.add_route(template, resource)

    router = LazyRouter(add_all_routes) if is_lazy else falcon.routing.CompiledRouter()
    app: falcon.asgi.App[Any, Any] = falcon.asgi.App(middleware=middleware, router=router)
    app.req_options.strip_url_path_trailing_slash = True
    app.resp_options.media_handlers[falcon.MEDIA_JSON] = JSON_HANDLER
    add_error_handlers(app, lambda job_id: dependencies.enqueue("refetch_result", job_id=job_id))
    if isinstance(router, LazyRouter):
        counting = cache(lambda: PageCounter(dependencies.pool, settings.max_file_bytes, dependencies.parsers))
        for template, build in command_routes(dependencies, counting).items():
            router.defer(template, partial(add_route, template, build))
    else:
        add_all_routes()
    app.add_sink(refuse_other_product, API_PATH)
    if settings.public_url is None:
        return EarlyRouting(app)
    return PublicAddress(EarlyRouting(app), settings.public_url, lambda path: router.find(path) is not None)
