"""The store's operations on S3, with a key that is limited to a prefix."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import fsspec.config
import pytest

from domain.errors import BadSetting, NotFound, StoreUnavailable
from models.storage.store import Store
from tests.support.system.object_store import ADMIN_KEY, BUCKET, LIMITED_KEY
from tests.support.waiting import until


def test_limited_key_is_enough_for_every_operation(s3):
    store = Store(s3.url)
    store.write_bytes("files/empty", b"")
    store.write_bytes("staging/job.event", b"an event")
    with store.open_lazily("files/empty") as opened:
        assert opened.read() == store.read("files/empty") == b""
    assert (store.exists("files/empty"), store.exists("files/other")) == (True, False)
    with pytest.raises(NotFound):
        store.read("files/other")
    store.delete_staged("job.")
    store.delete("files/empty")
    assert s3.files() == []
    assert all(s3.prefix in request.replace("%2F", "/") for request in s3.proxy.requests)


def test_missing_bucket_is_reported_and_not_created(s3, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", ADMIN_KEY)
    store = Store("s3://mistyped/prefix")
    for use in (lambda: store.write_bytes("probe", b"text"), lambda: store.read("probe")):
        with pytest.raises(StoreUnavailable, match="mistyped"):
            use()
    assert [bucket["Name"] for bucket in s3.admin.list_buckets()["Buckets"]] == [BUCKET]


def test_denied_access_is_not_a_missing_file(s3):
    with pytest.raises(StoreUnavailable):
        Store(f"s3://{BUCKET}/elsewhere").read("files/a")


def test_s3fs_options_still_apply(s3, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "unknown")
    options = {"key": LIMITED_KEY, "secret": s3.environment["AWS_SECRET_ACCESS_KEY"], "endpoint_url": s3.proxy.url}
    monkeypatch.setitem(fsspec.config.conf, "s3", options)
    Store(s3.url).write_bytes("files/a", b"text")
    assert s3.files() == ["files/a"]


def test_s3fs_request_options_reach_every_operation_that_takes_them(s3, monkeypatch):
    encryption = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    s3.admin.put_object(Bucket=BUCKET, Key=f"{s3.prefix}/files/old", Body=b"stored earlier", **encryption)
    additional = {**encryption, "CacheControl": "no-store", "MetadataDirective": "COPY"}
    monkeypatch.setitem(fsspec.config.conf, "s3", {"s3_additional_kwargs": additional})
    store = Store(s3.url)
    assert store.read("files/old") == b"stored earlier"
    store.write_bytes("staging/new", b"text")
    assert store.read("staging/new") == b"text"
    store.delete_staged("new")
    assert s3.files() == ["files/old"]


def test_options_of_the_s3fs_transport_are_ignored_and_unknown_ones_are_bad_settings(s3, monkeypatch):
    monkeypatch.setitem(fsspec.config.conf, "s3", {"config_kwargs": {"connector_args": {"keepalive_timeout": 12}}})
    Store(s3.url).check()
    monkeypatch.setitem(fsspec.config.conf, "s3", {"config_kwargs": {"typo": 1}})
    with pytest.raises(BadSetting, match="typo"):
        Store(s3.url)


@pytest.mark.parametrize("form", ["s3a://{}", "s3://{}/", "simplecache::s3://{}"])
def test_url_forms_of_s3fs_reach_the_same_files(s3, form):
    s3.write("files/a", b"text")
    assert Store(form.format(s3.url.removeprefix("s3://"))).read("files/a") == b"text"


def test_changes_by_other_processes_are_seen_at_once(s3):
    store = Store(s3.url)
    for content in (b"first", b"second and longer"):
        s3.write("staging/one", content)
        store.delete_staged("other")
        assert store.read("staging/one") == content
    s3.write("staging/other", b"text")
    store.delete_staged("other")
    assert s3.files() == ["staging/one"]


@pytest.mark.parametrize("method", ["open", "open_lazily"])
def test_connection_that_breaks_during_a_read_is_transient(s3, method):
    s3.write("files/a", os.urandom(3_000_000))
    s3.proxy.break_after = 200_000
    with pytest.raises(StoreUnavailable), getattr(Store(s3.url), method)("files/a") as opened:
        opened.read()


def test_lazy_read_resumes_after_its_connection_is_closed(s3):
    s3.write("files/a", content := os.urandom(30_000_000))
    with Store(s3.url).open_lazily("files/a") as opened:
        start = opened.read(1000)
        s3.proxy.resume()
        assert start + opened.read() == content


def test_slow_transfer_is_not_cut_off(s3):
    store, content = Store(s3.url), os.urandom(3_000_000)
    s3.proxy.bytes_per_s = 500_000
    store.write_bytes("files/a", content)
    assert s3.read("files/a") == content
    until(lambda: s3.files() == ["files/a"], what="a probe was left behind")


@pytest.mark.parametrize("size", [4, 20_000_000])
def test_write_is_given_up_when_the_store_answers_only_reads(s3, size):
    store, stop = Store(s3.url, patience_s=1), threading.Event()
    s3.write("files/other", b"text")
    s3.proxy.ignored_method = "PUT"

    def keep_reading():
        while not stop.wait(0.2):
            assert store.read("files/other") == b"text"

    with ThreadPoolExecutor(1) as threads:
        reads = threads.submit(keep_reading)
        try:
            with pytest.raises(StoreUnavailable, match="no response within 1 s"):
                store.write_bytes("files/a", bytes(size))
        finally:
            stop.set()
        reads.result()


@pytest.mark.parametrize(("method", "limit_s"), [("GET", 2), ("PUT", 3)])
def test_one_stalled_request_is_given_up_although_the_probes_are_answered(s3, monkeypatch, method, limit_s):
    monkeypatch.setattr("models.storage.remote.watchdog.UPLOAD_GRACE_S", 3)
    store = Store(s3.url, patience_s=1)
    s3.proxy.ignored_method, s3.proxy.ignored_path = method, "files/a"
    with pytest.raises(StoreUnavailable, match=f"no response within {limit_s} s"):
        store.read("files/a") if method == "GET" else store.write_bytes("files/a", b"text")


def test_stale_staged_files_and_multipart_uploads_are_removed(s3):
    store, now = Store(s3.url), datetime.now(UTC)
    s3.write("staging/old", b"text")
    s3.write("files/kept", b"text")
    s3.admin.create_multipart_upload(Bucket=BUCKET, Key=f"{s3.prefix}/staging/interrupted")
    assert store.delete_stale_staged(now) == 0
    assert store.delete_stale_staged(now + timedelta(hours=25)) == 2
    assert (s3.files(), s3.unfinished_uploads()) == (["files/kept"], [])
