"""Invariants for all routes and error types."""

import inspect
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from falcon.testing import TestClient

from domain import errors
from domain.settings import Mode, Settings
from domain.wire import signatures
from gateway.app import create_app
from gateway.dependencies import Dependencies, host_now
from gateway.http.problems import STATUS_BY_REASON, status_of
from gateway.resource import Resource
from gateway.route_table import routes
from models.storage.store import Store
from tests.support.gateway_harness import RecordingPublisher

PUBLIC = {
    *("/webhooks/llamaparse/{job_id}", "/api/v1/webhooks/llamaparse", "/webhook/llamaparse/{job_id}"),
    *("/healthz", "/readyz", "/openapi.json", "/docs", "/"),
    "/downloads/{kind}/{about}",
    "/downloads/artifacts/{job_id}/{name}",
    *("/dashboard/login", "/dashboard/static/{digest}/{name}"),
}


@pytest.fixture
def dependencies(tmp_path: Path) -> Dependencies:
    pool = ThreadPoolExecutor(1)
    return Dependencies(Settings(), RecordingPublisher(), Store(str(tmp_path)), host_now, Mode.LOCAL, pool)


@pytest.fixture
def table(dependencies: Dependencies) -> dict[str, Resource]:
    return routes(dependencies)


def test_only_listed_routes_are_public(table: dict[str, Resource]) -> None:
    """A new route requires a token unless it is added to PUBLIC."""
    assert {template for template, resource in table.items() if resource.scopes is None} == PUBLIC
    assert {template for template, resource in table.items() if resource.is_open_locally} == {"/metrics"}


def test_every_responder_declares_its_scope(table: dict[str, Resource]) -> None:
    """And no scope is named for what does not exist."""
    for template, resource in table.items():
        responders = {
            name.removeprefix("on_").upper() for name, _ in inspect.getmembers(resource) if name.startswith("on_")
        }
        if resource.scopes is not None:
            assert set(resource.scopes) == responders, template


STATUSES = {
    "ParsegateError": 500,
    "Waiting": 503,
    "RestartNeeded": 503,
    "Transient": 503,
    "ProviderUnavailable": 503,
    "ProviderResponseLost": 503,
    "ProviderBusy": 503,
    "InvalidResponse": 503,
    "SourceUnavailable": 503,
    "StoreUnavailable": 503,
    "StoreRefused": 503,
    "ParserUnavailable": 503,
    "EventQueueFull": 503,
    "Permanent": 422,
    "RequestRejected": 422,
    "RequestConflict": 409,
    "StorageQuotaExceeded": 413,
    "DocumentRefused": 422,
    "ProviderRejected": 422,
    "NotFound": 404,
    "FileArchived": 404,
    "ResultLost": 404,
    "Misconfigured": 500,
    "BadSetting": 500,
    "WrongSchema": 503,
    "CredentialRefused": 500,
    "CreditsExhausted": 500,
}


def test_every_error_of_the_tree_has_its_status() -> None:
    """The table above is the whole tree."""
    tree = {
        name: kind
        for name, kind in inspect.getmembers(errors, inspect.isclass)
        if issubclass(kind, errors.ParsegateError) and name == kind.__name__
    }
    assert set(tree) == set(STATUSES)
    needed: dict[str, Any] = {"ProviderRejected": {"status": 404}, "ResultLost": {"job_id": uuid4()}}
    for name, kind in tree.items():
        words = () if kind is errors.RestartNeeded else ("words",)  # That one has its own.
        error = kind(*words, **needed.get(name, {}))
        assert status_of(error) == STATUSES[name], name
    assert status_of(signatures.BadSignature()) == 401


def test_a_reason_may_have_a_status_of_its_own() -> None:
    """An oversized file gives 413, unlike other rejected submissions."""
    assert STATUS_BY_REASON == {"file_too_large": 413, "storage_quota_exceeded": 413}
    assert status_of(errors.RequestRejected("too large", reason="file_too_large")) == 413
    assert status_of(errors.RequestRejected("empty", reason="file_empty")) == 422


@pytest.mark.parametrize("path", ["/v1/mode", "/openapi.json", "/dashboard/login", "/v1/tokens", "/nothing"])
def test_a_lazy_server_answers_as_any_other(dependencies, path):
    clients = (TestClient(create_app(dependencies, is_lazy=is_lazy)) for is_lazy in (True, False))
    lazy, eager = (client.simulate_get(path).status_code for client in clients)
    assert lazy == eager
    assert (lazy == 404) == (path == "/nothing")


def test_a_lazy_server_builds_only_the_requested_route_and_only_once(dependencies, monkeypatch):
    built, build = [], Resource.__init__

    def record(resource, *arguments):
        built.append(type(resource).__name__)
        build(resource, *arguments)

    monkeypatch.setattr(Resource, "__init__", record)
    client = TestClient(create_app(dependencies, is_lazy=True))
    assert [client.simulate_get("/healthz").status_code for _ in range(2)] == [200, 200]
    assert built == ["Healthz"]
