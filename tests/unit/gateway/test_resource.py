"""How a resource's declarations become its scopes."""

import asyncio
from unittest.mock import AsyncMock, Mock

import falcon.asgi
import falcon.testing
import pytest

from gateway.http.auth import Authentication
from gateway.http.problems import Problem
from gateway.resource import Resource, requires
from models.admin.tokens import TokenScope


class Notes(Resource):
    @requires(TokenScope.READ)
    async def on_get(self, req, resp): ...

    async def on_put(self, req, resp): ...


class Status(Resource, public=True):
    async def on_get(self, req, resp): ...


def authorize(resource, method, scope):
    """Run the middleware for a token that has only `scope`."""
    authentication = Authentication(Mock(), Mock(), Mock(), [], Mock())
    authentication._authenticate = AsyncMock(return_value=Mock(has_scope=lambda needed: needed is scope))
    req = falcon.testing.create_asgi_req(method=method)
    asyncio.run(authentication.process_resource(req, falcon.asgi.Response(), resource(Mock()), {}))


def test_a_responder_without_a_scope_requires_admin():
    authorize(Notes, "GET", TokenScope.READ)
    authorize(Notes, "PUT", TokenScope.ADMIN)
    with pytest.raises(Problem) as refused:
        authorize(Notes, "PUT", TokenScope.READ)
    assert refused.value.reason == "scope_missing"


def test_a_scope_is_inherited_only_with_its_responder():
    class Inheriting(Notes):
        pass

    class Overriding(Notes):
        async def on_get(self, req, resp): ...

    assert Inheriting.scopes == {"GET": TokenScope.READ}
    assert Overriding.scopes == {}


def test_a_subclass_of_a_public_resource_is_not_public():
    class Details(Status):
        pass

    assert Status.scopes is None
    assert Details.scopes == {}


def test_a_public_resource_cannot_require_a_scope():
    with pytest.raises(TypeError, match="public"):

        class Open(Notes, public=True):
            pass
