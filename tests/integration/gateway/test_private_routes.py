"""Walks the application's route table with a user's token, and looks for traces of other users.

A route with an id in its path is called with each of their ids. Any other route must be listed here, with the requests
that could reach their data. A route that is neither fails the test. The reports are also read with a customer's
token, which has no user. A token for all tenants walks the routes too, and must change nothing.
"""

import re
from contextlib import ExitStack
from difflib import unified_diff
from itertools import product
from uuid import uuid4

import pytest

from domain.money.budgets import parse_budget_key
from gateway import job_watcher
from gateway.route_table import routes
from models.admin.tokens import TokenScope
from models.money.budgets import set_budget
from models.money.usage import GroupBy
from models.tables import TABLES, Document, RejectedWebhook, UsageChange, UsageEntry
from tests.support.ocr import ocr_site
from tests.support.private_users import ANYWHERE, Belongings, finish_work, set_daily_limit, start_work, user_of
from tests.support.time_zone import noon_zone

PARAMETER = re.compile(r"\{(\w+)[^}]*\}")
CHANGES_BY_ITSELF = re.compile(
    r"""
    \d\d:\d\d(:\d\d)?                           # a time
    | <tr[^>]*data-usd="0.0">.*                 # an hour without spending, which may have begun meanwhile
    | "forecast":\s\{[^}]*\} | Forecast:.*
    | name="document_id"\svalue="[^"]*"         # the upload form's random id
    """,
    re.VERBOSE,
)
DERIVED_TABLES = {UsageEntry, UsageChange, RejectedWebhook}
"""The scheduler's sums, and the log that the walk's unsigned webhooks add to."""
PARSE = {"tier": "cost_effective", "version": "latest"}

WITHOUT_TOKEN = {
    "/", "/docs", "/openapi.json", "/healthz", "/readyz", "/metrics", "/dashboard/login",
    "/dashboard/static/{digest}/{name}", "/downloads/{kind}/{about}", "/downloads/artifacts/{job_id}/{name}",
    "/webhooks/llamaparse/{job_id}", "/webhook/llamaparse/{job_id}", "/api/v1/webhooks/llamaparse",
}  # fmt: skip
REPORTS = {
    "/v1/documents": ["", "latest=true", "document_id=report", "q=.pdf", "state=failed,received"],
    "/v1/usage": ["format=csv", *(f"by={by}" for by in GroupBy)],
    "/v1/budget": [""],
    "/v1/storage": [""],
    "/v1/documents/running": [""],
    "/v1/sent": [""],
    "/v1/drifts": ["all=true"],
    "/v1/deliveries": [""],
    "/v1/endpoints": [""],
    "/v1/mode": [""],
    "/v1/models": [""],
    "/api/v1/projects": [""],
    "/api/v1/beta/files": [""],
    "/api/v2/parse": [""],
    "/dashboard": ["", "by=user", "by=tenant"],
    "/dashboard/money": [""],
    "/dashboard/jobs": ["", "q=.pdf", "state=unresolved", "sent=yes", "tenant=globex"],
    "/dashboard/jobs/kept": [""],
    "/dashboard/upload": [""],
    "/dashboard/overview": ["", "by=user", "by=token", "tenant=globex", "csv=user"],
    "/dashboard/budgets": [""],
    "/dashboard/drifts": [""],
    "/dashboard/deliveries": [""],
}
"""The queries of each page or list that must be the same whether or not other users exist."""
SERVICE_STATUS = {"/v1/limits", "/dashboard/service", "/api/v2/parse/versions"}
"""They describe the whole installation, so they are only searched for traces."""


def requests_without_path_ids(other, content):
    """Requests that name another user's data in a query, body or header: (method, path, arguments, status)."""
    file = {"file": ("mine.pdf", content)}
    jobs = {f"job-{job_id}": "on" for job_id in other.ids["job_id"]}
    headers = {"X-OpenWebUI-User-Id": "bob", "X-OpenWebUI-User-Name": "Renamed", "Parsegate-Model": "local"}
    yield "GET", "/v1/documents", {"params": {"user_id": "bob"}}, 200
    yield "GET", "/v1/documents", {"params": {"batch_id": other.ids["batch_id"][0]}}, 200
    yield "GET", "/v1/documents", {"params": {"tenant": "globex"}}, 403
    yield "GET", "/api/v2/parse", {"params": {"job_ids": other.ids["job_id"]}}, 200
    yield "GET", "/api/v1/beta/files", {"params": {"file_ids": other.ids["file_id"]}}, 200
    yield "POST", "/api/v1/beta/files/query", {"json": {}}, 200
    for job_id in other.ids["job_id"]:
        yield "GET", "/v1/documents", {"params": {"q": job_id}}, 200
        yield "GET", "/v1/documents", {"params": {"id_prefix": job_id[:8]}}, 200
        yield "GET", "/v1/deliveries", {"params": {"job_id": job_id}}, 200
    for file_id in other.ids["file_id"]:
        yield "POST", "/api/v2/parse", {"json": PARSE | {"file_id": file_id}}, 404
        yield "POST", "/v1/ocr", {"json": {"model": "local", "document": {"file_id": file_id}}}, 404
    for link in other.links:
        yield "POST", "/v1/ocr", {"json": {"model": "local", "document": {"document_url": link}}}, 404
    for delivery_id in other.ids["delivery_id"]:
        yield "POST", "/dashboard/deliveries", {"data": {"delivery": delivery_id}}, 404
        yield "GET", "/dashboard/deliveries", {"params": {"after": delivery_id}}, 404
    yield "POST", "/v1/deliveries/redeliver", {}, 202
    yield "POST", "/dashboard/deliveries", {"data": {"endpoint": other.ids["endpoint_id"][0]}}, 403
    for action in ("cancel", "retry"):
        yield "POST", "/dashboard/jobs/bulk", {"data": {"do": action, "all": "1"}}, 200
        yield "POST", "/dashboard/jobs/bulk", {"data": {"do": action, "confirmed": "1", **jobs}}, 200
    yield "POST", "/v1/quote", {"files": file}, 200
    yield "POST", "/v1/quote", {"json": {"pages": 1, "user_id": "bob"}}, 403
    yield "POST", "/v1/documents", {"files": file, "data": {"user_id": "bob"}}, 403
    yield "POST", "/v1/batches", {"json": {"documents": [f"{ANYWHERE}/a.pdf"], "user_id": "bob"}}, 403
    hashes = {"sha256": [document.raw_sha256 for document in Document.select() if document.raw_sha256]}
    document_ids = [str(document.given_id) for document in Document.select()]
    yield "POST", "/v1/local-only/search", {"json": hashes}, 200
    yield "POST", "/v1/local-choices", {"json": hashes | {"user_id": "bob"}}, 403
    yield "POST", "/v1/local-choices/end", {"json": hashes | {"user_id": "bob"}}, 403
    yield "POST", "/v1/local-choices", {"json": {"sha256": ["0" * 64]}}, 200
    yield "POST", "/v1/local-choices/end", {"json": {"sha256": ["0" * 64]}}, 200
    yield "POST", "/v1/local-only", {"json": hashes | {"user_id": "bob"}}, 403
    yield "POST", "/v1/local-only", {"json": hashes | {"tenant": "globex"}}, 403
    yield "POST", "/v1/local-only", {"json": hashes | {"document_ids": document_ids}}, 200
    yield "POST", "/v1/deletions", {"json": {"document_id": "report", "tenant": "globex"}}, 403
    for stored_id in other.traces & {str(document.document_id) for document in Document.select()}:
        yield "POST", "/v1/deletions", {"json": {"document_id": stored_id}}, 404
    yield "POST", "/v1/files", {"files": file}, 200
    yield "POST", "/api/v1/beta/files", {"files": file, "data": {"purpose": "parse"}}, 200
    configuration = {"configuration": '{"tier": "cost_effective", "version": "latest"}'}
    yield "POST", "/api/v2/parse/upload", {"files": file, "data": configuration}, 200
    yield "POST", "/api/parsing/upload", {"files": file}, 200
    yield "POST", "/api/v1/parsing/upload", {"files": file}, 200
    yield "POST", "/dashboard/jobs", {"files": file}, 303
    yield "PUT", "/process", {"content": content, "headers": headers}, 200


def paths_of(template, owner):
    """Every path that a route template has for a user's data."""
    others = {"name": [owner.artifact], "number": ["1"], "kind": ["markdown"], "about": owner.ids["file_id"]}
    values = {"token_id": [str(uuid4())], "letter_id": ["1"], "digest": ["0"], "claim": ["a"], **others, **owner.ids}
    names = PARAMETER.findall(template)
    assert set(names) <= set(values), f"Give the other users some data for {template}."
    pattern = PARAMETER.sub("{}", template)
    return [pattern.format(*chosen) for chosen in product(*(values[name] for name in names))]


def methods_of(resource):
    return [method for method in ("GET", "POST", "PUT", "PATCH", "DELETE") if hasattr(resource, f"on_{method.lower()}")]


def assert_no_trace(response, traces):
    """Search the headers and the body. A response may repeat what its request said."""
    request = response.request
    asked = f"{request.url} {request.headers.raw} {request.read()}".lower()
    answered = f"{response.headers.raw} {response.text}".lower()
    found = [trace for trace in traces if trace.lower() in answered and trace.lower() not in asked]
    assert not found, f"{request.method} {request.url} reveals {found}"
    if request.method == "GET" and request.url.query and response.headers["Content-Type"] == "application/json":
        # A list that is filtered by an id would repeat it too.
        assert not [trace for trace in traces if trace.lower() in answered], f"{request.url} lists another's data"


def read_reports(user):
    """The text of every report, without the parts that change by themselves."""
    reports = {}
    for path, queries in REPORTS.items():
        for query in queries:
            response = user.call("GET", f"{path}?{query}")
            assert response.status_code == 200, (path, query, response.text)
            reports[path, query] = CHANGES_BY_ITSELF.sub("", response.text)
    reports["/v1/quote", ""] = user.call("POST", "/v1/quote", json={"pages": 1}).raise_for_status().text
    return reports


def assert_reports_unchanged(user, earlier):
    for report, text in read_reports(user).items():
        changes = list(unified_diff(earlier[report].splitlines(), text.splitlines(), n=0))
        assert not changes, "\n".join([str(report), *changes])


def stored_data(office, traces):
    """The rows and files that contain a trace."""
    rows = {
        f"{table.__name__} {row}"
        for table in set(TABLES) - DERIVED_TABLES
        for row in table.select().dicts()
        if "last_used_at" not in row
    }
    files = {f"{path} {hash((office.gateway.folder / path).read_bytes())}" for path in office.gateway.files()}
    return {text for text in rows | files if any(trace in text for trace in traces)}


@pytest.fixture(params=["sqlite", "postgresql"])
def office(request, simulator, tmp_path, monkeypatch):
    monkeypatch.setattr(job_watcher, "POLL_INTERVAL_S", 0.005)
    settings = {"PARSEGATE_TOKEN_RATE": "100000/1", "PARSEGATE_BUDGET_TIMEZONE": noon_zone()}
    with ocr_site(simulator, tmp_path, kind=request.param, **settings) as opened:
        yield opened


@pytest.mark.parametrize("is_private", [True, False])
def test_users_token_finds_no_trace_of_another_user_on_any_route(office, is_private):
    with ExitStack() as users:
        alice = users.enter_context(user_of(office, "alice", is_private=is_private))
        # Both use the same document ids, which only a private token has to itself.
        bob = users.enter_context(user_of(office, "bob", is_private=not is_private))
        namesake = users.enter_context(user_of(office, "alice", tenant="globex"))
        own = finish_work(alice, "Aardvark")
        start_work(alice, "Aardvark", own)
        reports_alone = read_reports(alice)

        others = Belongings(traces={"bob"})
        seeded = [(bob, "Zebrafish"), (namesake, "Quokka")]
        for (user, word), belongings in zip(seeded, [finish_work(*each) for each in seeded], strict=True):
            start_work(user, word, belongings)
            others.ids = {name: others.ids.get(name, []) + ids for name, ids in belongings.ids.items()}
            others.traces |= belongings.traces
            others.links += belongings.links
            others.artifact = belongings.artifact
        # Three letters may occur in a random key.
        traces = others.traces - {"bob"} | {"bob-", '"bob"', "user bob", ":bob/"}
        before = stored_data(office, traces)

        assert_reports_unchanged(alice, reports_alone)
        covered = {("GET", path) for path in REPORTS}
        for path in SERVICE_STATUS:
            assert_no_trace(alice.call("GET", path).raise_for_status(), traces)
            covered.add(("GET", path))

        table = routes(office.gateway.dependencies)
        for template, resource in table.items():
            for method in methods_of(resource):
                if walk(alice, method, template, resource, own, others, traces):
                    covered.add((method, template))

        set_daily_limit(alice, None)
        for method, path, arguments, status in requests_without_path_ids(others, office.pdf(1, "Common")):
            response = alice.call(method, path, **arguments)
            assert response.status_code == status, (method, path, response.text)
            assert_no_trace(response, traces)
            covered.add((method, path))
        assert_no_trace(alice.call("POST", "/dashboard/logout"), traces)
        covered.add(("POST", "/dashboard/logout"))

        assert {(method, path) for path, resource in table.items() for method in methods_of(resource)} == covered
        assert stored_data(office, traces) == before


def test_customers_reports_stay_the_same_while_other_tenants_spend(office):
    now, zone = office.world.now(), office.world.services.settings.budget_timezone
    for budget in ("global/day", "global/month", "each-tenant/month", "each-user/month"):
        set_budget(parse_budget_key(budget), 5_000_000, initiator="operator", now=now, zone=zone)
    with ExitStack() as users:
        alice = users.enter_context(user_of(office, "alice"))
        start_work(alice, "Aardvark", finish_work(alice, "Aardvark"))
        customer = users.enter_context(user_of(office, None, is_private=False))
        others = [users.enter_context(user_of(office, "bob", tenant=tenant)) for tenant in ("globex", "default")]
        reports_alone = read_reports(customer)

        for other, belongings in [(other, finish_work(other, "Quokka")) for other in others]:
            start_work(other, "Quokka", belongings)

        assert_reports_unchanged(customer, reports_alone)


def test_token_for_all_tenants_reads_every_tenant_and_changes_nothing_on_any_route(office):
    with ExitStack() as users:
        terms = {"tenant": "default", "is_private": False, "scope": TokenScope.READ, "all_tenants": True}
        reader = users.enter_context(user_of(office, None, **terms))
        bob = users.enter_context(user_of(office, "bob", tenant="globex"))
        theirs = finish_work(bob, "Zebrafish")
        start_work(bob, "Zebrafish", theirs)
        before = stored_data(office, {""})

        for path in ("/v1/documents", "/v1/usage?by=tenant", "/v1/budget", "/dashboard/jobs", "/dashboard/overview"):
            assert "globex" in reader.call("GET", path).raise_for_status().text, path
        assert "Change the mode" not in reader.call("GET", "/dashboard/service").raise_for_status().text
        for template, resource in routes(office.gateway.dependencies).items():
            if template in WITHOUT_TOKEN or template == "/dashboard/logout":
                continue
            for method in methods_of(resource):
                # One at a time: the events of an unfinished job, which is listed last, would never end.
                statuses = (reader.call(method, path).status_code for path in paths_of(template, theirs))
                if resource.scopes.get(method, TokenScope.ADMIN) is not TokenScope.READ:
                    assert set(statuses) == {403}, (method, template)
                elif method == "GET" and template.startswith(("/v1/documents/", "/v1/batches/", "/dashboard/jobs/")):
                    assert 200 in statuses, template
                else:
                    assert max(statuses) < 500, (method, template)
        for method, path, arguments, _ in requests_without_path_ids(theirs, office.pdf(1, "Common")):
            reader.call(method, path, **arguments)

        # Any reader's request for the parser's versions refreshes their cache.
        assert [row for row in stored_data(office, {""}) ^ before if "provider_versions" not in row] == []


def walk(user, method, template, resource, own, others, traces):
    """Call a route with the other users' ids. Return False if it has no id, and is open to the token."""
    if resource.scopes is None or resource.is_open_locally:
        assert template in WITHOUT_TOKEN, f"{template} needs no token."
        expected = None
    elif resource.scopes.get(method, TokenScope.ADMIN) is TokenScope.ADMIN:
        expected = 403
    elif PARAMETER.search(template):
        expected = 404
    else:
        return False
    for path in paths_of(template, others):
        response = user.call(method, path)
        assert expected in (None, response.status_code), (method, path, response.text)
        assert_no_trace(response, traces)
    if expected == 404 and method == "GET":
        # The 404 must be due to the owner, and not to a path that never works.
        is_found = (user.call(method, path).status_code == 200 for path in paths_of(template, own))
        assert any(is_found), template
    return True
