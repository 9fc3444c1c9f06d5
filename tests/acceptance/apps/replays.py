"""The requests that LibreChat and RAGFlow send, and the parts of the answers that they read. The apps are not run.

Written from LibreChat's `packages/api/src/files/mistral/crud.ts` at commit 00259ce, and from RAGFlow's
`deepdoc/parser/mistral_parser.py` at commit 02c1251.
"""

import base64
import mimetypes
from contextlib import contextmanager
from dataclasses import dataclass

import httpx

MODEL = "mistral-ocr-latest"
CORNERS = ("top_left_x", "top_left_y", "bottom_right_x", "bottom_right_y")


@dataclass(frozen=True)
class Section:
    """A block as RAGFlow places it. `box` is left, top, right and bottom, as shares of the page's size."""

    page_index: int
    kind: str
    text: str
    box: tuple[float, ...]


def librechat(url, token, path, *, model=MODEL):
    """Return the Markdown of each page. A failure raises `httpx.HTTPStatusError`."""
    is_image = mimetypes.guess_type(path)[0].startswith("image")
    kind = "image_url" if is_image else "document_url"
    with _client(url, token) as http, _uploaded(http, path, is_streamed=True) as link:
        request = {"model": model, "image_limit": 0, "include_image_base64": False}
        answer = http.post("/ocr", json=request | {"document": {"type": kind, kind: link}})
        pages = answer.raise_for_status().json()["pages"]
    assert pages, "LibreChat takes an empty list for a failure"
    return [page["markdown"] for page in pages]


def ragflow(url, token, path, *, pages=None, is_large=False):
    """Return the sections. RAGFlow uploads a file above 20 MiB, and sends a smaller one inline."""
    with _client(url, token) as http:
        assert http.get("/models").status_code == 200
        if is_large:
            with _uploaded(http, path, is_streamed=False) as link:
                return _ragflow_sections(http, link, pages)
        content = base64.b64encode(path.read_bytes()).decode()
        return _ragflow_sections(http, f"data:application/pdf;base64,{content}", pages)


def _ragflow_sections(http, link, pages):
    request = {
        "model": MODEL,
        "document": {"type": "document_url", "document_url": link},
        "include_blocks": True,
        "table_format": "html",
        "include_image_base64": False,
    }
    if pages:
        request["pages"] = pages
    answer = http.post("/ocr", json=request)
    assert answer.status_code == 200, answer.text
    sections = []
    for page in answer.json()["pages"]:
        sizes = (page["dimensions"]["width"], page["dimensions"]["height"]) * 2
        for block in page["blocks"]:
            if block["type"] not in {"header", "footer"}:
                box = tuple(block[corner] / size for corner, size in zip(CORNERS, sizes, strict=True))
                sections.append(Section(page["index"], block["type"], block["content"], box))
    return sections


def _client(url, token):
    return httpx.Client(base_url=f"{url}/v1", headers={"Authorization": f"Bearer {token}"}, timeout=120)


@contextmanager
def _uploaded(http, path, *, is_streamed):
    """Upload a file and yield its link. Both apps delete it afterwards, also after a failure."""
    request = http.build_request(
        "POST", "/files", data={"purpose": "ocr"}, files={"file": (path.name, path.read_bytes())}
    )
    if is_streamed:
        # A form that Node.js reads from a stream may be sent in chunks, without a length.
        headers = {"Content-Type": request.headers["Content-Type"]}
        request = http.build_request("POST", "/files", content=iter([request.read()]), headers=headers)
    file_id = http.send(request).raise_for_status().json()["id"]
    try:
        yield http.get(f"/files/{file_id}/url", params={"expiry": 24}).raise_for_status().json()["url"]
    finally:
        http.delete(f"/files/{file_id}").raise_for_status()
