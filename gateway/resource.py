"""The base class of every route's resource, and the decorators with which its responders declare themselves."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

import falcon

from gateway.dependencies import Dependencies
from gateway.openapi.description import Operation, Parameter, ResponseSpec
from models.admin.tokens import TokenScope


class Service:
    """A part of the gateway that is built from its dependencies. The common ones have short names."""

    def __init__(self, dependencies: Dependencies) -> None:
        self._dependencies = dependencies
        self._settings = dependencies.settings
        self._pool = dependencies.pool
        self._store = dependencies.store
        self._clock = dependencies.clock
        self._host_clock = dependencies.host_clock
        self._has_exchange = dependencies.settings.amqp_url is not None


class Resource(Service):
    """Serves a route with responders such as `on_get`, each decorated with `requires` and `operation`.

    A method without `requires` needs the admin scope. A class declared with `public=True` needs no token for any
    method. A subclass is not public unless it says so too.
    """

    scopes: Mapping[str, TokenScope] | None = {}
    """The scope that each HTTP method requires, or None if the resource is public."""
    is_open_locally = False
    """Whether a request that is not forwarded, and whose address is local, needs no token."""
    operations: Mapping[str, Operation] = {}
    """The description of each HTTP method for ``/openapi.json``."""

    def __init_subclass__(cls, *, public: bool = False) -> None:
        super().__init_subclass__()
        scopes = _collect(cls, "required_scope")
        if public and scopes:
            raise TypeError(f"{cls.__name__} is public, so its responders cannot require a scope.")
        cls.scopes = None if public else scopes
        cls.operations = _collect(cls, "operation")


def requires[Responder: Callable[..., Awaitable[None]]](scope: TokenScope) -> Callable[[Responder], Responder]:
    """Declare the scope that a token needs for a responder."""
    return _declare("required_scope", scope)


def operation[Responder: Callable[..., Awaitable[None]]](
    name: str,
    responses: Mapping[int, ResponseSpec],
    *,
    errors: Sequence[int] = (),
    parameters: Sequence[Parameter] = (),
    body: Mapping[str, Any] | None = None,
    is_body_required: bool = True,
) -> Callable[[Responder], Responder]:
    """Describe a responder for ``/openapi.json``. The arguments are those of `Operation`."""
    return _declare("operation", Operation(name, responses, errors, parameters, body or {}, is_body_required))


def _declare[Responder: Callable[..., Awaitable[None]]](
    attribute: str, value: object
) -> Callable[[Responder], Responder]:
    # The responder is marked and not wrapped, so a declaration costs a request nothing.
    def mark(responder: Responder) -> Responder:
        setattr(responder, attribute, value)
        return responder

    return mark


def _collect(resource: type[Resource], attribute: str) -> dict[str, Any]:
    """Return what the responders of a class have declared, by HTTP method."""
    declared = {}
    for method in falcon.HTTP_METHODS:
        responder = getattr(resource, f"on_{method.lower()}", None)
        if hasattr(responder, attribute):
            declared[method] = getattr(responder, attribute)
    return declared
