"""A tenant, user or token that matches nothing does not look like an answer, and its near match is named."""

import json

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from gateway.dependencies import host_now
from models.admin.tokens import TokenScope, create_token
from parsegate.cli import cli
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import running_gateway
from tests.support.money import create_job

LISTS = (["sent"], ["usage"], ["jobs", "list"])


@pytest.fixture(params=KINDS)
def gateway(request, tmp_path):
    with state_of(request.param, tmp_path), running_gateway(tmp_path / "store") as running:
        create_job(host_now(), tenant="acme", user_id="dave")
        create_token("uploads", TokenScope.SUBMIT, now=host_now(), tenant="idle")
        yield running


def run(gateway, *arguments):
    settings = {"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": gateway.token(TokenScope.ADMIN)}
    with capture_logs():
        return CliRunner().invoke(cli, arguments, env=settings, catch_exceptions=False)


def test_a_misspelt_tenant_gets_its_near_match_instead_of_an_empty_answer(gateway):
    for command in (*LISTS, ["jobs", "retry", "--state", "failed"]):
        for name in ("Acme", "acne"):
            result = run(gateway, *command, "--tenant", name)
            assert (result.stdout, "'acme'" in result.stderr) == ("", True)


def test_output_for_programs_keeps_its_form_and_the_note_goes_to_standard_error(gateway):
    for command in LISTS:
        result = run(gateway, *command, "--tenant", "Acme", "--json")
        assert (result.exit_code, type(json.loads(result.stdout)), "'acme'" in result.stderr) == (0, dict, True)
    for command in ("sent", "usage"):
        result = run(gateway, command, "--tenant", "Acme", "--csv")
        assert ("acme" in result.stdout, "'acme'" in result.stderr) == (False, True)


def test_a_tenant_that_has_nothing_to_show_gets_its_empty_answer(gateway):
    for command in LISTS:
        for name in ("idle", "default"):
            result = run(gateway, *command, "--tenant", name)
            assert (bool(result.stdout), result.stderr) == (True, "")


@pytest.mark.parametrize("path", ["/v1/sent", "/v1/usage", "/v1/documents"])
def test_the_api_names_the_near_match_only_to_an_admin(gateway, path):
    admin = gateway.client(TokenScope.ADMIN)
    admin.put("/v1/budget", json={"budget": "tenant:Acme", "limit_usd": 1}).raise_for_status()
    assert "'acme'" in admin.get(path, params={"tenant": "Acme"}).json()["note"]
    assert "acme" not in admin.get(path, params={"tenant": "zzz"}).json()["note"]
    assert "note" not in admin.get(path, params={"tenant": "idle"}).json()
    refused = gateway.client(TokenScope.READ).get(path, params={"tenant": "Acme"})
    assert (refused.is_client_error, "acme" in refused.text) == (True, False)


@pytest.mark.parametrize(
    ("budget", "meant"),
    [
        ("user:dave", "user@acme:dave/day"),
        ("user:Dave/month", "user@acme:dave/month"),
        ("user@Acme:dave", "user@acme:dave/day"),
        ("tenant:ACME", "'acme'"),
        ("token:upload", "'uploads'"),
    ],
)
def test_a_budget_that_limits_nobody_names_the_one_that_was_meant(gateway, budget, meant):
    output = run(gateway, "budget", "set", "5", "--budget", budget).output
    assert ("limits nobody" in output, meant in output, "spelling" in output) == (True, True, False)


def test_the_budget_that_was_meant_gets_no_note(gateway):
    assert "nobody" not in run(gateway, "budget", "set", "5", "--budget", "user@acme:dave/day").output


def test_an_error_about_a_name_has_its_near_match(gateway):
    run(gateway, "budget", "set", "5", "--budget", "tenant:acme")
    admin = gateway.client(TokenScope.ADMIN)
    assert "tenant:acme/day" in admin.delete("/v1/budget?budget=tenant:Acme").json()["detail"]
    assert "acme" not in admin.delete("/v1/budget?budget=tenant:zzz").json()["detail"]
    assert "'acme'" in admin.delete("/v1/tenants/Acme").json()["detail"]


def test_a_budget_is_listed_as_limiting_nobody_until_its_tenant_has_a_token(gateway):
    run(gateway, "budget", "set", "5", "--budget", "tenant:initech")
    assert "tenant:initech/day: This budget limits nobody" in run(gateway, "budget", "show").output
    create_token("initech", TokenScope.SUBMIT, now=host_now(), tenant="initech")
    assert "nobody" not in run(gateway, "budget", "show").output


@pytest.mark.parametrize(
    ("tenant", "meant"), [("Acme", "'acme'"), ("Initech", "'initech'"), ("initech", None), ("acme", None), ("zz", None)]
)
def test_a_new_token_names_the_tenant_that_its_own_resembles(gateway, tenant, meant):
    run(gateway, "budget", "set", "5", "--budget", "tenant:initech")
    body = {"name": "new", "scope": "submit", "tenant": tenant}
    note = gateway.client(TokenScope.ADMIN).post("/v1/tokens", json=body).raise_for_status().json()["note"]
    assert note is None if meant is None else meant in note


def test_token_create_prints_its_note_apart_from_the_token(tmp_path):
    runner = CliRunner(env={"PARSEGATE_DATA_DIR": str(tmp_path)})
    assert runner.invoke(cli, ["db", "migrate"]).exit_code == 0
    for tenant in ("initech", "Initech"):
        result = runner.invoke(cli, ["token", "create", "--name", tenant, "--scope", "submit", "--tenant", tenant])
    assert (len(result.stdout.split()), "Did you mean 'initech'?" in result.stderr) == (1, True)
