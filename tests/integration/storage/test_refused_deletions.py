"""The write probe in a bucket whose policy lacks `s3:DeleteObject`."""

import pytest

from models.storage.store import Store
from models.storage.store_status import REMEMBER_S, StoreStatus
from models.storage.write_check import find_write_problem
from tests.support.system.amazon_s3 import running_amazon_s3
from tests.support.waiting import until

POSTGRESQL_URL = "postgresql://127.0.0.1/never-opened"


@pytest.fixture
def bucket(monkeypatch):
    with running_amazon_s3() as server:
        for name, value in server.environment.items():
            monkeypatch.setenv(name, value)
        yield server


def refuse_deletions(bucket, patch):
    patch.setattr(bucket.RequestHandlerClass, "do_DELETE", lambda handler: handler._fail(403, "AccessDenied"))


def test_the_probe_leaves_one_file_until_deletions_work_again(bucket, monkeypatch):
    store = Store(bucket.url)
    with monkeypatch.context() as patch:
        refuse_deletions(bucket, patch)
        problems = [find_write_problem(store, POSTGRESQL_URL) for _ in range(3)]
    assert len(bucket.objects) == 1
    assert all("s3:DeleteObject" in problem for problem in problems)

    assert find_write_problem(store, POSTGRESQL_URL) is None
    assert bucket.objects == {}


def test_the_probes_during_slow_uploads_do_not_pile_up(bucket, monkeypatch):
    refuse_deletions(bucket, monkeypatch)
    store = Store(bucket.url)
    for _ in range(3):
        store.remote._probe_writing()
    assert len(bucket.objects) == 1


def test_the_bucket_is_probed_as_rarely_as_one_that_works(bucket, monkeypatch):
    refuse_deletions(bucket, monkeypatch)
    now_s = 0
    status = StoreStatus(Store(bucket.url), POSTGRESQL_URL, lambda: now_s)
    until(status.problem, what="the first probe ends")
    written = dict(bucket.objects)
    now_s = REMEMBER_S
    assert status.problem() is not None
    assert bucket.objects == written
