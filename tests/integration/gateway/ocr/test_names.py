"""The names that Open WebUI sends for its files and users."""

import csv
import json
from base64 import urlsafe_b64encode
from datetime import timedelta
from urllib.parse import quote
from uuid import UUID

import pytest
from structlog.testing import capture_logs

from actors.scheduler.retention import apply_retention
from domain.money.budgets import parse_budget_key
from gateway.dependencies import host_now
from models.admin.tokens import TokenScope, create_token
from models.tables import Document, Job
from parsegate.cli.money_tables import usage_table
from parsegate.cli.tables import print_job_list
from tests.support.dashboard import dashboard_page
from tests.support.money import limit
from tests.support.ocr import ocr_site, pages_of

FILE_ID = "0b0e6f6e-3f0c-4a53-9d0b-6d1f0c7a9e11"
USER_ID = "5d1f2a34-8c1b-4f6e-a1b2-3c4d5e6f7081"


def user(name="Zoë Example", email="zoe@example.org", user_id=USER_ID):
    return {"X-OpenWebUI-User-Id": user_id, "X-OpenWebUI-User-Name": quote(name), "X-OpenWebUI-User-Email": email}


def signed(**claims):
    payload = urlsafe_b64encode(json.dumps({"sub": USER_ID, **claims}).encode()).decode().rstrip("=")
    return {"X-OpenWebUI-User-Jwt": f"e30.{payload}.c2lnbmF0dXJl"}


def send(site, headers, text="Some words.", name="notes.txt"):
    """Parse a text file, and return its job as the API shows it."""
    response = site.process(text.encode(), name, headers).raise_for_status()
    token = {name: value for name, value in headers.items() if name == "Authorization"}
    return site.http.get(f"/v1/documents/{response.headers['Parsegate-Job-Id']}", headers=token).json()


def usage(site, **params):
    return site.http.get("/v1/usage", params={"by": "user", **params}).raise_for_status()


def names_in_usage(site):
    return {row["key"]: row.get("user_name") for row in usage(site).json()["rows"]}


def test_a_file_is_named_without_open_webuis_id(site):
    cases = {
        f"{FILE_ID}_Bericht für 2026.txt": "Bericht für 2026.txt",
        f"{FILE_ID}_{FILE_ID}_a.txt": f"{FILE_ID}_a.txt",
        f"{FILE_ID}_\x1b[2Jfdp.\u202eexe.txt": "[2Jfdp.exe.txt",
        f"{FILE_ID}.txt": f"{FILE_ID}.txt",
        "2026_report.txt": "2026_report.txt",
    }
    assert {sent: send(site, {}, text=repr(sent), name=sent)["filename"] for sent in cases} == cases


@pytest.mark.parametrize(("agent", "name"), [("OpenWebUI-MistralLoader/2.0", "a.txt"), ("sdk", f"{FILE_ID}_a.txt")])
def test_only_open_webuis_uploads_lose_their_prefix(site, agent, name):
    link = site.link(site.upload(b"Some words.", f"{FILE_ID}_a.txt"))
    pages_of(site.ocr(link, {"User-Agent": agent}, model="local"))
    assert Document.get().filename == name


@pytest.mark.parametrize("headers", [user(), signed(name="Zoë Example", email="zoe@example.org")], ids=["plain", "jwt"])
def test_a_user_is_shown_by_name_and_identified_by_id(site, headers, capsys):
    limit(parse_budget_key("each-user/day"), 100)
    site.process(site.pdf(1), headers=headers).raise_for_status()
    with capture_logs() as logs:
        job = send(site, headers)
    assert "example" not in str(logs).lower()
    (row,) = usage(site).json()["rows"]
    assert job["user_id"] == row["key"] == USER_ID
    for shown in (job, row):
        assert (shown["user_name"], shown["user_email"]) == ("Zoë Example", "zoe@example.org")
    assert f"Zoë Example ({USER_ID})" in usage_table(usage(site).json())
    print_job_list([job])
    assert "Zoë Example" in capsys.readouterr().out
    for path in ("jobs", f"jobs/{job['job_id']}", "overview?by=user", "?by=user", "budgets"):
        assert "Zoë Example" in dashboard_page(site.gateway, path), path


def test_a_name_is_reduced_to_one_short_line(site):
    cases = [
        (user("\x1b[31mAda\r\n\u202eLove\u2066lace\0"), "[31mAda Lovelace"),
        (user("x" * 3000), "x" * 100),
        (user("\u200b \u202e"), "zoe@example.org"),
        (user("", ""), None),
        (signed(name="\u202eAda\x9b"), "Ada"),
        (signed(name={"first": "Ada"}, email=7), None),
        ({"X-OpenWebUI-User-Name": "Ada"}, None),
    ]
    for number, (headers, expected) in enumerate(cases):
        assert send(site, headers, f"Text {number}.")["user_name"] == expected


def test_a_long_name_does_not_widen_the_terminals_table(site):
    send(site, user("x" * 100))
    assert f" {'x' * 27}... ({USER_ID})" in usage_table(usage(site).json())


def test_a_name_is_neither_markup_nor_a_formula(site):
    job = send(site, user("=1+1;@SUM(A1)<img src=x>", '-2"><img src=y>'))
    for path in ("jobs", f"jobs/{job['job_id']}", "overview?by=user"):
        page = dashboard_page(site.gateway, path)
        assert "&lt;img src=x" in page
        assert "<img src=" not in page
    (row,) = csv.DictReader(usage(site, format="csv").text.splitlines())
    assert (row["user_name"], row["user_email"]) == ("'=1+1;'@SUM(A1)<img src=x>", "'-2'><img src=y>")


@pytest.mark.parametrize("kind", ["sqlite", "postgresql"])
def test_usage_has_the_latest_name_from_its_own_tenant(simulator, tmp_path, kind):
    with ocr_site(simulator, tmp_path, kind=kind) as site:
        other_tenant = {"Authorization": f"Bearer {site.gateway.token(tenant='other')}"}
        senders = [user("Old"), user("New"), user("New", user_id="ada"), user("Foreign") | other_tenant, user("", "")]
        for number, headers in enumerate(senders):
            site.world.ahead += timedelta(seconds=1)
            send(site, headers, f"Text {number}.")
        assert names_in_usage(site) == {USER_ID: "New", "ada": "New"}


def test_a_bound_tokens_user_does_not_get_the_name_of_another(site):
    token = create_token("bound", TokenScope.SUBMIT, now=host_now(), user_id="ada")
    job = send(site, user() | {"Authorization": f"Bearer {token}"})
    assert (job["user_id"], job["user_name"], job["user_email"]) == ("ada", None, None)


@pytest.mark.parametrize("by_retention", [False, True])
def test_deletion_leaves_no_trace_of_the_names(simulator, tmp_path, by_retention):
    with ocr_site(simulator, tmp_path, PARSEGATE_RETENTION_DAYS="3") as site:
        job = send(site, user("Quirin Quast", "quirin@example.org"), name=f"{FILE_ID}_quirin.txt")
        assert names_in_usage(site) == {USER_ID: "Quirin Quast"}
        if by_retention:
            site.world.ahead += timedelta(days=4)
            apply_retention(site.world.services)
        else:
            site.http.delete(f"/v1/documents/{job['job_id']}").raise_for_status()
        site.world.drain()
        assert names_in_usage(site) == {USER_ID: None}
        files = [path for path in tmp_path.rglob("*") if path.is_file()]
        assert any(USER_ID.replace("-", "").encode() in path.read_bytes() for path in files)
        assert [path for path in files if b"quirin" in path.read_bytes().lower()] == []


def test_the_job_list_shows_the_token_and_a_user_without_a_name(site):
    send(site, {"X-OpenWebUI-User-Id": "employee-17"})
    page = dashboard_page(site.gateway, "jobs")
    assert ">employee-17<" in page
    assert f">{Job.get().token}<" in page


def test_no_user_is_not_shown_as_a_uuid_of_zeros(site):
    send(site, {})
    zeros = str(UUID(int=0))
    table = usage_table(usage(site).json())
    assert "(no user)" in table
    assert zeros not in table + dashboard_page(site.gateway, "jobs")
    assert names_in_usage(site) == {zeros: None}
