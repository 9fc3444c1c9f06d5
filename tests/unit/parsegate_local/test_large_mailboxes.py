"""The limits on a mailbox's size, memory and time."""

import tracemalloc
from contextlib import closing
from io import BytesIO

import pytest

from domain.errors import DocumentRefused
from parsegate_local.file_types.size_limit import size_refusal
from parsegate_local.parser import parse_locally
from parsegate_local.pool import ParserPool
from parsegate_local.process.child_handle import Child, ChildDied
from tests.support.samples.encoded_text import POSTSCRIPT, WORDS, mail, mailbox
from tests.support.samples.large_text import beyond_text_limit
from tests.support.samples.local_parsing import parse, refused

MB = 1_000_000
SEPARATOR = b"From - Mon Mar  2 08:00:00 2026\n"
TEXT_MESSAGE = SEPARATOR + b"Subject: Fees\n\n" + b"word " * 2000 + b"\n\n"


@pytest.fixture
def small_limits(monkeypatch):
    monkeypatch.setattr("parsegate_local.text.mail.MAX_TEXT_BYTES", MB // 10)
    monkeypatch.setattr("parsegate_local.text.mail.MAX_MARKDOWN_CHARACTERS", MB // 20)
    monkeypatch.setattr("parsegate_local.text.mail_source.BLOCK_BYTES", MB // 100)


def test_a_message_above_the_limit_keeps_its_headers_and_the_others_are_read():
    large = beyond_text_limit(SEPARATOR + b"Subject: Film\n\n")
    small = SEPARATOR + mail(attachment=None)
    content = small + large + small

    parsed = parse(content, "Inbox")

    assert parsed.text.count(WORDS) == 2
    assert "Subject: Film\n\nFrom:" in parsed.text
    [warning] = parsed.warnings
    assert "message 2" in warning
    assert size_refusal(BytesIO(content), "Inbox") is None


def test_a_mailbox_whose_only_message_is_too_large_is_not_refused(small_limits):
    parsed = parse(TEXT_MESSAGE + b"a" * MB, "a.mbox")
    assert parsed.text == "Subject: Fees"
    assert parsed.warnings


@pytest.mark.parametrize("name", ["a.eml", "a.ps", "a.txt"])
def test_other_large_text_is_refused_as_a_quote_says(name):
    content = beyond_text_limit({"a.eml": mail(), "a.ps": POSTSCRIPT, "a.txt": b"From Monday on\n"}[name])
    assert refused(content, name) == "DOCUMENT_TOO_LARGE"
    assert size_refusal(BytesIO(content), name)


def test_memory_grows_neither_with_the_mailbox_nor_with_a_message_above_the_limit(small_limits):
    content = mailbox() * 200 + TEXT_MESSAGE + b"a" * 2 * MB
    parse(mailbox(), "a.mbox")  # loads the readers
    tracemalloc.start()
    try:
        parse(content, "a.mbox")
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < 2 * MB


def test_a_large_mailbox_with_too_much_text_is_refused_early(small_limits):
    content = BytesIO(TEXT_MESSAGE * 100)
    with pytest.raises(DocumentRefused, match="by folder or by year") as refusal:
        parse_locally(content, "a.mbox")
    assert refusal.value.reason == "DOCUMENT_TOO_LARGE"
    assert content.tell() < MB // 5


def test_the_text_of_a_smaller_mailbox_has_no_limit(small_limits):
    assert parse(TEXT_MESSAGE * 9, "a.mbox").text.count("Fees") == 9


@pytest.fixture(scope="module")
def pool():
    with closing(ParserPool()) as pool:
        yield pool


@pytest.mark.parametrize(
    ("name", "size_mb", "limit_s"), [("a.mbox", 34, 283), ("Inbox", 300, 900), ("a.eml", 34, 45), ("a.log", 34, 45)]
)
def test_only_a_mailbox_gets_time_for_its_size_and_it_gets_it_once(pool, monkeypatch, tmp_path, name, size_mb, limit_s):
    limits_s = []

    def time_out(child, task, descriptor, **callbacks):
        limits_s.append(task["limit_s"])
        raise ChildDied(timed_out=True)

    monkeypatch.setattr(Child, "request", time_out)
    with (tmp_path / name).open("w+b") as content:
        content.write(mail() if name == "a.eml" else mailbox())
        content.truncate(size_mb * MB)
        with pytest.raises(DocumentRefused) as refusal:
            pool.parse(content, name)

    assert limits_s == [limit_s]
    assert ("by folder or by year" in str(refusal.value)) == (limit_s > 45)
    assert ("local-only" in str(refusal.value)) == (limit_s == 45)


def test_the_advice_to_split_a_large_text_keeps_its_pieces_from_being_uploaded():
    with pytest.raises(DocumentRefused, match=r"Split it .* tag local-only"):
        parse(beyond_text_limit(b"# Notes\n"), "a.md")
