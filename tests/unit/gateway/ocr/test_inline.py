"""Taking a data URL out of a JSON body that arrives in arbitrary pieces."""

import json
import tracemalloc
from base64 import b64encode, encodebytes, urlsafe_b64encode

import pytest

from domain.errors import RequestRejected
from gateway.http.problems import Problem
from gateway.ocr.inline import MAX_REST_BYTES, InlineFileSplitter

PREFIX = "data:application/pdf;base64,"
CONTENT = bytes(range(232, 256)) * 3 + b"\xfb\xef\xbe!"
SPELLINGS = {
    "plain": lambda url: json.dumps(url),
    "escaped slashes": lambda url: json.dumps(url).replace("/", "\\/"),
    "escaped everything": lambda url: '"' + "".join(f"\\u{ord(character):04X}" for character in url) + '"',
}
ENCODINGS = {
    "standard": b64encode,
    "lines": encodebytes,
    "url-safe without padding": lambda content: urlsafe_b64encode(content).rstrip(b"="),
}


def split(body, size):
    splitter = InlineFileSplitter()
    content = b"".join(splitter.feed(body[start : start + size]) for start in range(0, len(body), size))
    return content, splitter.parse_rest()


@pytest.mark.parametrize("spelling", SPELLINGS)
@pytest.mark.parametrize("encoding", ENCODINGS)
def test_the_file_and_the_rest_are_the_same_wherever_the_chunks_end(spelling, encoding):
    url = SPELLINGS[spelling](PREFIX + ENCODINGS[encoding](CONTENT).decode())
    name = 'ü, "data:;base64,QQ==" \\'
    body = f'{{"a": {json.dumps(name, ensure_ascii=False)}, "document": {{"document_url" : {url}}}, "pages": "0,2"}}'
    for size in (*range(1, 14), len(body) * 2):
        assert split(body.encode(), size) == (
            CONTENT,
            {"a": name, "document": {"document_url": PREFIX}, "pages": "0,2"},
        )


@pytest.mark.parametrize("data", ["Q", "QQ==QQ==", "Q*Q=", 'QQ\\"Q', "QQ\\\\Q", "QQü=", "\\ud800", "QQ\\x", "===="])
def test_invalid_base64_is_refused_wherever_the_chunks_end(data):
    for size in (1, 3, 100):
        with pytest.raises(RequestRejected) as refused:
            split(f'{{"url": "{PREFIX}{data}"}}'.encode(), size)
        assert refused.value.reason == "invalid_base64"


@pytest.mark.parametrize("start", [b'{"model": "', b'{"pages": ['])
def test_only_the_file_may_be_large(start):
    with pytest.raises(Problem) as refused:
        split(start + b"1" * MAX_REST_BYTES, 256 * 1024)
    assert refused.value.status_code == 413


def test_memory_does_not_grow_with_the_file():
    splitter = InlineFileSplitter()
    splitter.feed(f'{{"url": "{PREFIX}'.encode())
    chunk = b"QUJ\\/" * 10_000
    tracemalloc.start()
    try:
        size = sum(len(splitter.feed(chunk)) for _ in range(200))
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert size + len(splitter.feed(b'"}')) == 6_000_000
    assert peak < 500_000
