"""What the SDK gets for the parts of LlamaCloud that are not parsing."""

import inspect
import re

import httpx
import pytest
from llama_cloud import AuthenticationError, LlamaCloud, NotFoundError

from models.admin.tokens import TokenScope
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway, settings_of
from tests.support.provider.sdk_methods import sdk_methods


@pytest.fixture
def gateway(tmp_path):
    settings = settings_of(PARSEGATE_PUBLIC_URL="http://127.0.0.1/parsegate")
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", settings=settings) as running:
        yield running


def sdk_of(gateway, token):
    return LlamaCloud(api_key=token, base_url=gateway.url, max_retries=0)


def test_every_sdk_path_that_is_not_served_says_what_to_do(gateway):
    served = {re.sub(r"{\w+}", "1", path) for path in gateway.http.get("/openapi.json").json()["paths"]}
    with sdk_of(gateway, "unused") as sdk:
        sources = "".join(inspect.getsource(method) for _, method in sdk_methods(sdk))
    paths = {re.sub(r"{\w+}", "1", path) for path in re.findall(r'"(/api/[^"]+)"', sources)} - served
    assert "/api/v2/extract/1" in paths
    for path in paths:
        answer = gateway.http.post(path, json={})
        assert answer.status_code == 404, path
        assert "parsing only" in answer.json()["detail"], path


@pytest.mark.parametrize(
    ("resource", "advice"),
    [("extract", "Extract"), ("classify", "Classify"), ("split", "Split"), ("batches", "/v1/batches")],
)
def test_the_sdk_raises_an_error_that_names_the_product(gateway, resource, advice):
    with sdk_of(gateway, gateway.token()) as sdk, pytest.raises(NotFoundError, match=advice):
        getattr(sdk, resource).list()


def test_advice_is_given_under_the_path_prefix_but_not_for_a_typing_error(gateway):
    assert "parsing only" in gateway.http.get("/parsegate/api/v2/extract").json()["detail"]
    answer = gateway.http.get("/api/v2/prase")
    assert answer.status_code == 404
    assert "parsing only" not in answer.json()["detail"]


@pytest.mark.filterwarnings("ignore:deprecated:DeprecationWarning")
def test_a_token_lists_the_one_project_that_its_files_belong_to(gateway):
    with sdk_of(gateway, gateway.token(tenant="acme")) as sdk:
        (project,) = sdk.projects.list()
        assert project.id == sdk.files.create(file=("a.txt", b"A text."), purpose="parse").project_id
    assert (project.name, project.is_default) == ("acme", True)
    with sdk_of(gateway, gateway.token(TokenScope.READ, "globex")) as sdk:
        (other,) = sdk.projects.list()
    assert other.id != project.id


@pytest.mark.filterwarnings("ignore:deprecated:DeprecationWarning")
def test_listing_projects_tests_the_credentials(gateway):
    with sdk_of(gateway, "pg_wrong") as sdk, pytest.raises(AuthenticationError):
        sdk.projects.list()
    assert set(httpx.get(f"{gateway.url}/api/v1/projects").json()) == {"detail"}
