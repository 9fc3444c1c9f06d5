"""Network shares such as Azure Files have neither hard nor symbolic links."""

import errno
import os
from contextlib import ExitStack
from uuid import uuid4

import pytest

from domain.errors import NotFound
from models.storage.store import CHUNK_BYTES, Store, staged_path
from parsegate.cli.parse.results.paid_results import _duplicate
from parsegate_local.pdf.named_file import discard_copies, name_pdf
from tests.integration.importing.installations import submit_letter


@pytest.fixture(autouse=True, params=["EPERM", "EOPNOTSUPP", "EIO"])
def no_links(request, tmp_path, monkeypatch):
    def refuse(*arguments, **options):
        raise OSError(getattr(errno, request.param), "no links")

    monkeypatch.setattr(os, "link", refuse)
    monkeypatch.setattr(os, "symlink", refuse)


@pytest.fixture
def synced_sizes(monkeypatch):
    sizes = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: sizes.append(os.fstat(descriptor).st_size))
    return sizes


def test_a_second_copy_of_a_paid_document_finishes_for_free(world):
    first, second = (world.run_until(submit_letter(world, "twice")) for _ in range(2))
    assert (second.state, second.archive_bytes) == ("completed", first.archive_bytes)
    assert world.stats()["jobs_created"] == 1


def test_the_stores_copy_is_whole_and_synced(tmp_path, synced_sizes):
    content = b"x" * (2 * CHUNK_BYTES + 1)
    (tmp_path / "original").write_bytes(content)
    store, target = Store(str(tmp_path)), staged_path(uuid4())
    store.link("original", target)
    assert (store.read(target), synced_sizes) == (content, [len(content)])


def test_a_missing_original_is_not_an_outage(tmp_path):
    with pytest.raises(NotFound):
        Store(str(tmp_path)).link("missing", staged_path(uuid4()))
    assert not list(tmp_path.glob("staging/*"))


def test_a_paid_output_that_is_set_aside_is_synced(tmp_path, synced_sizes):
    (tmp_path / "a.md").write_text("paid")
    _duplicate(tmp_path / "a.md", tmp_path / "kept" / "a.md")
    assert ((tmp_path / "kept" / "a.md").read_text(), synced_sizes) == ("paid", [4])


def test_the_parser_copies_a_pdf_into_such_a_temporary_folder(tmp_path):
    (tmp_path / "raw").write_bytes(b"%PDF")
    with (tmp_path / "raw").open("rb") as content, ExitStack() as stack:
        stack.callback(discard_copies)
        assert name_pdf(content, stack).read_bytes() == b"%PDF"
