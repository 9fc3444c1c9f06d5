"""URLs that a running gateway must refuse, in every field that takes a URL.

They name only servers and files that the test itself made. Other address ranges are in unit/refused_urls.py.
"""

import json
from pathlib import Path
from typing import Final
from urllib.parse import quote

from tests.support.hostile.forms import END, FILE, part
from tests.support.hostile.target import JSON_TYPE, Attack, Target, request

_PARSE: Final = {"tier": "cost_effective", "version": "latest"}
_FORM_TYPE: Final = "Content-Type: multipart/form-data; boundary=b"
_SPELLINGS: Final = (
    *("127.0.0.1", "127.1", "127.0.1", "127.0.0.1.", "2130706433", "017700000001", "0177.0.0.1", "0177.0.0.01"),
    *("0x7f000001", "0x7f.1", "0x7f.0.0.1", "0x7F.0x0.0x0.0x1", "127.0.0.0x1"),
    *("localhost", "LOCALHOST", "[::ffff:127.0.0.1]", "[::ffff:7f00:1]"),
    *("%31%32%37.0.0.1", "127%2e0%2e0%2e1", "loc%61lhost", "ⓛocalhost", "ｌｏｃａｌｈｏｓｔ"),
    *("127。0。0。1", "127．0．0．1", "127｡0｡0｡1", "１２７.0.0.1", "①②⑦.⓪.⓪.①"),
)
"""All of these mean 127.0.0.1, where the decoy listens."""


def refused_urls(port: int, file: Path) -> list[str]:
    """Ways to name the decoy on `port` of 127.0.0.1, or a local `file`, and URLs that name nothing."""
    decoy = f"127.0.0.1:{port}"
    return [
        *(f"http://{host}:{port}/a.pdf" for host in _SPELLINGS),
        *(f"{scheme}://{decoy}/" for scheme in ("https", "gopher", "dict", "ftp", "ldap", "jar:http")),
        *(f"{prefix}{decoy}/" for prefix in ("http://good@", "http:\\\\", "http:/", "http:", "http:///", "//")),
        *(f"http://127.0.0.1:000{port}/", f"\thttp://{decoy}/", f"http://{decoy}\t/", f"http://\r\n{decoy}/"),
        *(f"http://[127.0.0.1]:{port}/", f"http://{decoy}/\0"),
        *(f"file://{file}", f"FILE://{file}", f"file://localhost{file}", f"unix://{file}", str(file)),
        f"http+unix://{quote(str(file), safe='')}/",
        *("data:text/plain,x", "javascript:alert(1)", "memory://x", "..", "http://", "http://[", "http://a..b/"),
        *("http://" + "a" * 4_000, "http://" + "a." * 200 + "invalid/"),
    ]


def requests_with(target: Target, url: str, allowed_source: str, statuses: frozenset[int]) -> list[Attack]:
    """One request for each field that takes a URL, with `url` in it and nothing else wrong."""
    webhook = {**_PARSE, "webhook_configurations": [{"webhook_url": url}]}
    in_json = {
        "source_url": ("/v1/documents", {"source_url": url}),
        "callback_url": ("/v1/documents", {"source_url": allowed_source, "callback_url": url}),
        "callback_url of a quote": ("/v1/quote", {"pages": 1, "callback_url": url}),
        "source_url of a quote": ("/v1/quote", {"pages": 1, "source_url": url}),
        "LlamaCloud's source_url": ("/api/v2/parse", {**_PARSE, "source_url": url}),
        "LlamaCloud's webhook_url": ("/api/v2/parse", {**webhook, "source_url": allowed_source}),
    }
    in_forms = {
        "a form's callback_url": ("/v1/documents", "callback_url", url),
        "a quote's callback_url in a form": ("/v1/quote", "callback_url", url),
        "an upload's webhook_url": ("/api/v2/parse/upload", "configuration", json.dumps(webhook)),
    }
    sent = {
        place: request("POST", path, json.dumps(fields).encode(), JSON_TYPE, token=target.token)
        for place, (path, fields) in in_json.items()
    }
    for place, (path, field, value) in in_forms.items():
        body = part(f'Content-Disposition: form-data; name="{field}"', value.encode()) + FILE + END
        sent[place] = request("POST", path, body, _FORM_TYPE, token=target.token)
    return [Attack(f"{url!r} as {place}", raw, statuses, then="served") for place, raw in sent.items()]
