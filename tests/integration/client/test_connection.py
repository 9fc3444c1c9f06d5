"""The client's address, token and errors."""

import inspect
import pickle
import subprocess
import sys
import traceback

import pytest

import parsegate_client as api
from tests.support.scripted_gateway import JOB, TOKEN, answer, problem
from tests.support.system.raw_server import RawServer, answering, reply
from tests.support.system.servers import ROOT, free_port


@pytest.mark.parametrize("suffix", ["", "/", "/parsegate", "/a/b/"])
def test_paths_are_relative_to_the_base_url(make_client, server, suffix):
    server.answers = [answer(JOB, 202, Location="/elsewhere")]
    make_client(server.url + suffix, TOKEN).submit("https://example.org/a.pdf")
    paths = ["/healthz", "/v1/documents", "/v1/documents/j1"]
    assert [each.target for each in server.raw.requests] == [suffix.rstrip("/") + path for path in paths]


def test_id_cannot_change_the_route(client, server):
    client.job("../budget?x")
    with pytest.raises(ValueError):
        client.job("")
    assert [each.target for each in server.requests()] == ["/v1/documents/..%2Fbudget%3Fx"]


def test_settings_come_from_the_environment_and_loopback_bypasses_proxies(make_client, server, monkeypatch):
    monkeypatch.setenv("PARSEGATE_URL", server.url.replace("//", "//user:password@"))
    monkeypatch.setenv("PARSEGATE_TOKEN", f"{TOKEN}\n")
    for name, value in {"http_proxy": f"http://127.0.0.1:{free_port()}", "no_proxy": "", "NO_PROXY": ""}.items():
        monkeypatch.setenv(name, value)
    client = make_client()
    client.job("j1")
    assert server.requests()[0].headers["authorization"] == f"Bearer {TOKEN}"
    assert server.url in repr(client)
    assert TOKEN not in repr(client)


@pytest.mark.parametrize(
    ("url", "token"),
    [
        (TOKEN, "http://127.0.0.1"),
        ("127.0.0.1:8080", TOKEN),
        ("http://127.0.0.1:port", TOKEN),
        ("http://127.0.0.1", ""),
        ("http://127.0.0.1", f"{TOKEN}\nmore"),
        ("http://127.0.0.1", f"{TOKEN}é"),
    ],
)
def test_bad_settings_are_refused_without_showing_the_token(url, token):
    with pytest.raises(api.ConfigurationError) as caught:
        api.Client(url, token)
    assert TOKEN not in "".join(traceback.format_exception(caught.value))


@pytest.mark.parametrize("status", [200, 301, 404])
def test_other_server_gets_neither_token_nor_document(make_client, status):
    other = RawServer(answering(reply(status, {}, headers={"Location": "/login", "Connection": "close"})))
    with other, pytest.raises(api.UnexpectedResponse):
        make_client(other.url, TOKEN).submit(b"private")
    assert [(each.target, "authorization" in each.headers) for each in other.requests] == [("/healthz", False)]


@pytest.mark.parametrize(
    ("status", "kind"),
    [
        (400, api.InvalidRequest),
        (401, api.AuthenticationError),
        (403, api.PermissionDenied),
        (404, api.NotFound),
        (409, api.Conflict),
        (410, api.NotFound),
        (429, api.RateLimited),
        (500, api.ServerError),
    ],
)
def test_errors_are_typed_and_survive_pickling(server, status, kind):
    server.answers = [problem(status, "why")]
    with api.Client(server.url, TOKEN, max_retries=0) as client, pytest.raises(kind) as caught:
        client.job("j1")
    error = pickle.loads(pickle.dumps(caught.value))
    assert (type(error), error.status, error.code, str(error)) == (kind, status, "why", "Detail of why.")


@pytest.mark.parametrize("body", [b"<html>", [], {}])
def test_unreadable_response_is_a_typed_error(client, server, body):
    server.answers = [answer(body)]
    with pytest.raises(api.UnexpectedResponse):
        client.job("j1")


def test_fields_and_states_of_a_newer_server_are_kept(client, server):
    newer = {**JOB, "state": "expired", "finished_at": "2030-01-02T03:04:05.678Z", "raw": 1, "colour": {"a": 1}}
    server.answers = [answer({**JOB, "state": "scanning"}), answer(newer)]
    job = client.wait("j1", timeout=30)
    assert (job.state, job.finished_at.year, job.raw) == ("expired", 2030, newer)


def test_both_clients_have_the_same_methods():
    def surface(kind):
        return {
            name.replace("aclose", "close"): [
                (each.name, each.kind, each.default) for each in inspect.signature(method).parameters.values()
            ]
            for name, method in vars(kind).items()
            if name == "__init__" or not name.startswith("_")
        }

    assert surface(api.AsyncClient) == surface(api.Client)


def test_synchronous_client_does_not_load_asyncio():
    code = "import sys, parsegate_client; print('asyncio' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True) == "False\n"
