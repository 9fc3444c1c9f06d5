"""The file store: staging, durability, clean-up and errors."""

import io
import os
import sys
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NoReturn
from uuid import uuid4

import pytest
from fsspec.implementations.memory import MemoryFileSystem
from fsspec.spec import AbstractBufferedFile

from domain.errors import BadSetting, RequestRejected, StoreUnavailable
from models.storage.remote.backend import FsspecBackend
from models.storage.remote.urls import split_s3_url
from models.storage.store import MAX_STAGED_AGE_S, STAGING, Store, staged_path
from tests.support.system.processes import run_in


def test_staged_files_are_synced_once_each_and_their_folder_once(tmp_path, monkeypatch):
    store, synced = Store(str(tmp_path)), []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(os.fstat(descriptor).st_ino))
    targets = {staged_path(uuid4()): f"files/{name}" for name in "ab"}
    for staged in targets:
        store.write(staged, [b"content"])
    store.move_all(targets)
    assert synced == [(tmp_path / path).stat().st_ino for path in ("files/a", "files/b", "files")]
    assert not list((tmp_path / STAGING).iterdir())


def test_erasure_removes_a_staged_file_that_is_still_being_written(tmp_path):
    store, job_id = Store(str(tmp_path)), uuid4()
    writer = store.new_writer(staged_path(job_id))
    writer.write(b"content")
    store.delete_staged(str(job_id))
    assert not list((tmp_path / STAGING).iterdir())
    writer.discard()


def test_write_bytes_replaces_a_staged_file(tmp_path):
    store = Store(str(tmp_path))
    for content in (b"first", b"second"):
        store.write_bytes(f"{STAGING}/event", content)
    assert [path.read_bytes() for path in (tmp_path / STAGING).iterdir()] == [b"second"]


def test_stale_staged_files_are_removed_after_a_day(tmp_path: Path) -> None:
    now, store = datetime.now(UTC), Store(str(tmp_path))
    staging = tmp_path / STAGING
    staging.mkdir(parents=True)
    for name, age_s in {"old": MAX_STAGED_AGE_S + 1, "young": MAX_STAGED_AGE_S - 60}.items():
        (staging / name).write_text(name)
        moment = (now - timedelta(seconds=age_s)).timestamp()
        os.utime(staging / name, (moment, moment))
    assert store.delete_stale_staged(now) == 1
    assert [path.name for path in staging.iterdir()] == ["young"]


def test_cleanup_without_a_staging_folder_removes_nothing(tmp_path: Path) -> None:
    assert Store(str(tmp_path)).delete_stale_staged(datetime.now(UTC)) == 0


def fail_to_connect(*args: object, **kwargs: object) -> NoReturn:
    raise LookupError("could not connect to the endpoint")


@pytest.mark.parametrize(
    "ask",
    [
        lambda store: store.read("a"),
        lambda store: store.write_bytes("a", b"b"),
        lambda store: store.open_lazily("a"),
        lambda store: store.link("a", "b"),
        lambda store: store.delete("a"),
        lambda store: store.exists("a"),
        lambda store: store.delete_staged("a"),
    ],
)
def test_unreachable_remote_store_raises_store_unavailable(ask: Callable[[Store], object], monkeypatch) -> None:
    """Any library error counts as an outage. Otherwise five retries would fail the document."""
    for method in ("open", "ls", "rm_file"):
        monkeypatch.setattr(MemoryFileSystem, method, fail_to_connect)
    store = Store("memory://files")
    with pytest.raises(StoreUnavailable, match="LookupError: could not connect"):
        ask(store)


def test_unknown_store_scheme_is_a_bad_setting() -> None:
    with pytest.raises(BadSetting, match=r"PARSEGATE_RESULTS_URL.*gopher"):
        Store("gopher://files")


def test_programming_error_is_not_reported_as_an_outage(tmp_path: Path) -> None:
    """An outage would be retried forever."""
    with pytest.raises(ValueError, match="null byte"):
        Store(str(tmp_path)).read("a\0b")


@pytest.mark.slow
@pytest.mark.parametrize(("scheme", "extra"), [("s3", "s3"), ("gs", "gcs"), ("az", "azure"), ("abfs", "azure")])
def test_missing_client_names_its_extra(scheme, extra, tmp_path):
    # Another process, because this one may have resolved the lazy import.
    program = f"""
import sys
sys.modules.update(dict.fromkeys(["botocore", "botocore.config", "gcsfs", "adlfs"]))
from models.storage.store import Store
Store("{scheme}://bucket/prefix")
"""
    error = run_in(tmp_path, sys.executable, "-c", program).stderr.splitlines()[-1]
    assert "BadSetting" in error
    assert f"parsegate[{extra}]" in error


def test_access_point_takes_the_place_of_the_bucket() -> None:
    arn = "arn:aws:s3:eu-west-1:123456789012:accesspoint/documents"
    assert split_s3_url(f"s3://{arn}/a/prefix") == (arn, "a/prefix")


@pytest.mark.parametrize("cache", ["", "simplecache::", "filecache::"])
def test_any_fsspec_file_system_works_as_a_store(cache: str) -> None:
    store, staged, content = Store(f"{cache}memory://{uuid4()}"), staged_path(uuid4()), os.urandom(3_000_000)
    store.write(staged, [content])
    store.move(staged, "files/a")
    store.write_bytes(f"{STAGING}/event", b"an event")
    with store.open_lazily("files/a") as opened:
        opened.seek(5)
        assert opened.read() == content[5:] == store.read("files/a")[5:]
    now = datetime.now(UTC)
    assert [store.delete_stale_staged(now + timedelta(days=days)) for days in (0, 2)] == [0, 1]
    store.delete("files/a")
    assert not store.exists("files/a")


def test_listings_of_an_fsspec_store_are_not_cached(monkeypatch: pytest.MonkeyPatch) -> None:
    """gcsfs and adlfs answer from `dircache`, which would hide another process's files."""
    folder, list_folder = f"memory://{uuid4()}", MemoryFileSystem.ls

    def cached_ls(self, path, **options):
        listing = self.dircache[path] = self.dircache.get(path) or list_folder(self, path, **options)
        return listing

    monkeypatch.setattr(MemoryFileSystem, "ls", cached_ls)
    store, other = Store(folder), Store(folder)
    other.write_bytes(f"{STAGING}/first", b"text")
    store.delete_staged("second")
    other.write_bytes(f"{STAGING}/second", b"text")
    store.delete_staged("second")
    assert not other.exists(f"{STAGING}/second")


def test_interrupted_upload_is_not_finished_by_closing_its_file(monkeypatch: pytest.MonkeyPatch) -> None:
    finished, files = [], MemoryFileSystem(skip_instance_cache=True)

    class Blob(AbstractBufferedFile):
        def _upload_chunk(self, final: bool = False) -> None:
            finished.append(final)

    monkeypatch.setattr(files, "open", lambda path, mode, **options: Blob(files, path, mode, **options))
    content = io.BytesIO(b"text")
    content.close()
    with pytest.raises(ValueError, match="closed file"):
        FsspecBackend(files, f"/{uuid4()}").put("a", content)
    assert finished == []


def test_a_file_may_reach_the_size_limit_but_not_exceed_it(tmp_path):
    writer = Store(str(tmp_path)).new_writer("files/a", max_bytes=4)
    try:
        writer.write(b"four")
        with pytest.raises(RequestRejected) as refusal:
            writer.write(b"!")
    finally:
        writer.discard()
    assert refusal.value.reason == "file_too_large"
