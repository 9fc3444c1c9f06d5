"""Logs in to the dashboard and sends its forms, without a browser."""

import re
from collections.abc import Iterator, Mapping

import httpx

from tests.support.gateway_harness import Gateway


class Visitor:
    """A browser stand-in that handles cookies, the Origin header and the form key."""

    def __init__(self, gateway: Gateway) -> None:
        self.url = gateway.url
        self.http = httpx.Client(base_url=gateway.url, timeout=30)

    def log_in(self, token: str, wanted: str = "/dashboard") -> httpx.Response:
        return self.post("/dashboard/login", {"token": token, "next": wanted})

    def post(self, path: str, fields: Mapping[str, str], **headers: str) -> httpx.Response:
        return self.http.post(path, data=dict(fields), headers={"Origin": self.url, **headers})

    def form_key(self) -> str:
        found = re.search(r'name="form_key" value="([^"]+)"', self.http.get("/dashboard").text)
        assert found is not None
        return found[1]


def visit(gateway: Gateway) -> Iterator[Visitor]:
    """Yield a visitor with a separate cookie jar."""
    made = Visitor(gateway)
    with made.http:
        yield made


def send_files(session, files, **fields):
    data = {"form_key": session.key, "document_id": "form-1", "tier": "fast", **fields}
    parts = [("file", one) for one in files]
    return session.http.post("/dashboard/jobs", data=data, files=parts, headers={"Origin": session.url})
