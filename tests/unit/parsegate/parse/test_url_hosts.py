"""What a run concludes from a host's answers, or from their absence."""

from contextlib import closing

import httpx
import pytest

from domain.settings import read_settings
from parsegate.cli.parse.urls.hosts import MAX_CONNECTIONS_PER_HOST, Hosts
from parsegate.cli.parse.urls.stored_files import NotChecked, check_is_new_version, describe_answer

BODIES = {"pdf": b"%PDF-1.7\n", "png": b"\x89PNG\r\n\x1a\n", "zip": b"PK\x03\x04", "text": b"Access denied."}


def check_first_answer(name, body):
    url = httpx.URL(f"http://127.0.0.1/{name}")
    response = httpx.Response(200, headers={"ETag": '"1"'}, request=httpx.Request("GET", url))
    check_is_new_version(describe_answer(response, BODIES[body], "hash"), None, url)


@pytest.mark.parametrize(
    ("name", "fitting", "other"),
    [
        ("a.docx", "zip", "png"),
        ("a.docx", "zip", "pdf"),
        ("a.txt", "text", "png"),
        ("a.csv", "text", "zip"),
        ("a.png", "png", "pdf"),
        ("download?id=3", "pdf", "png"),
        ("download.php?id=3", "pdf", "text"),
    ],
)
def test_the_first_answer_that_the_command_sees_must_fit_its_name(name, fitting, other):
    check_first_answer(name, fitting)
    with pytest.raises(NotChecked):
        check_first_answer(name, other)


def ask(monkeypatch, urls, error):
    """Return the paths that were requested. Only those that end in ``ok`` get an answer."""
    requested = []

    def answer(request):
        requested.append(request.url.path)
        if not request.url.path.endswith("ok"):
            raise error("timed out")
        return httpx.Response(404)

    client = httpx.Client(transport=httpx.MockTransport(answer))
    monkeypatch.setattr("parsegate.cli.parse.urls.hosts.guarded_client", lambda *_, **__: client)
    with closing(Hosts(read_settings({}, None))) as hosts:
        for url in urls:
            with pytest.raises(NotChecked):
                hosts.get(url)
    return requested


@pytest.mark.parametrize("error", [httpx.ConnectTimeout, httpx.ReadTimeout])
def test_a_silent_host_is_not_asked_for_every_url(monkeypatch, error):
    urls = ["http://127.0.0.1:1/silent"] * 50 + ["http://127.0.0.1:2/ok"]

    assert ask(monkeypatch, urls, error) == ["/silent"] * MAX_CONNECTIONS_PER_HOST + ["/ok"]


def test_a_host_with_some_slow_urls_is_asked_for_all(monkeypatch):
    urls = ["http://127.0.0.1:1/slow", "http://127.0.0.1:1/ok"] * 20

    assert len(ask(monkeypatch, urls, httpx.ReadTimeout)) == len(urls)
