"""The root address, the API reference and trailing slashes."""

import re
import subprocess
from html import unescape
from uuid import uuid4

import pytest

from models.admin.tokens import TokenScope
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway
from tests.support.route_table import table


@pytest.fixture
def gateway(tmp_path):
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as running:
        yield running


def test_root_redirects_to_the_dashboard(gateway):
    response = gateway.http.get("/")
    assert (response.status_code, response.headers["location"]) == (303, "/dashboard")


def test_reference_covers_every_operation_and_its_first_example_works(gateway, tmp_path):
    page = gateway.http.get("/docs").text
    paths = gateway.http.get("/openapi.json").json()["paths"]
    anchors = re.findall(r' id="([^"]+)"', page)
    assert len(anchors) == len(set(anchors))
    assert set(anchors) >= {operation["operationId"] for item in paths.values() for operation in item.values()}
    assert set(anchors) >= set(re.findall(r'href="#([^"]+)"', page))
    assert re.findall(r'(?:href|src)="(?!#|/\w)[^"]*"', page) == []
    assert re.search(r"<code>priority</code>.*\n<dd><p>From -100", page)
    submit = paths["/v1/documents"]["post"]["operationId"]
    command = unescape(re.search(rf'id="{submit}".*?<pre>(.*?)</pre>', page, re.S)[1])
    (tmp_path / "document.pdf").write_bytes(b"A letter")
    environment = {"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": gateway.token(TokenScope.SUBMIT)}
    output = subprocess.check_output(command, shell=True, cwd=tmp_path, env=environment, text=True)
    assert '"job_id"' in output


def test_every_route_answers_alike_with_a_trailing_slash(gateway, tmp_path):
    """Without credentials, so this also shows that no guard is skipped."""
    for template, resource in table(tmp_path).items():
        path = re.sub(r"{[^}]*}", "1", re.sub(r"{[^}]*(job_id|:uuid)}", str(uuid4()), template)).rstrip("/")
        for method in ("GET", "POST", "PUT", "PATCH", "DELETE"):
            if hasattr(resource, f"on_{method.lower()}"):
                plain, slashed = (gateway.http.request(method, path + end) for end in ("", "/"))
                assert slashed.status_code == plain.status_code, (method, path)


def test_upload_with_a_trailing_slash_is_accepted_without_a_redirect(gateway):
    response = gateway.client().post("/v1/documents/", files={"file": ("a.txt", b"A letter")})
    assert gateway.http.get(f"/v1/documents/{response.json()['job_id']}/").status_code == 200
