"""An import into an object store that fails for a while, or already has some of the files."""

import time

import pytest

from domain.errors import StoreUnavailable
from models.importing import retries
from models.importing.files import FilePlan, copy_files
from models.storage.store import Store
from tests.integration.importing.installations import files_in, may_start
from tests.support.system.amazon_s3 import running_amazon_s3

INTERNAL_ERROR = (500, "InternalError")
DENIED = (403, "AccessDenied")


@pytest.fixture
def amazon(move, monkeypatch):
    monkeypatch.setattr(retries, "FIRST_PAUSE_S", 0.01)
    with running_amazon_s3() as server:
        for name, value in server.environment.items():
            monkeypatch.setenv(name, value)
        monkeypatch.setenv("PARSEGATE_RESULTS_URL", server.url)
        yield server


@pytest.fixture
def files(move):
    return files_in(move.old / "store")


@pytest.fixture
def result(files):
    return next(path for path in files if path.endswith(".md"))


def test_an_upload_is_retried(move, amazon, files, result):
    amazon.errors["PUT", result] = [INTERNAL_ERROR] * 4

    move.run()

    assert files.items() <= amazon.objects.items()


def test_a_look_into_the_store_that_the_source_used_is_retried(move, amazon, files, result):
    amazon.objects.update(files)
    (move.old / "store" / result).unlink()
    amazon.errors["GET", result] = [INTERNAL_ERROR] * 2

    assert "nothing to copy" in move.run()


def test_a_lasting_error_ends_the_import_and_the_source_can_start(move, amazon, result):
    amazon.errors["PUT", result] = [INTERNAL_ERROR] * 100

    with pytest.raises(StoreUnavailable):
        move.run()
    assert may_start(move.old_url)


def test_a_denied_upload_is_not_retried(move, amazon, result):
    amazon.errors["PUT", result] = [DENIED]

    with pytest.raises(StoreUnavailable, match="AccessDenied"):
        move.run()


@pytest.mark.parametrize("flaw", ["truncated", "same size", "archived", "unreadable"])
def test_only_an_object_that_is_not_known_to_be_equal_is_uploaded_again(move, amazon, files, result, flaw):
    amazon.objects.update(files)
    match flaw:
        case "truncated":
            amazon.objects[result] = files[result][:-1]
        case "same size":
            amazon.objects[result] = files[result].swapcase()
        case "archived":
            amazon.archived.add(result)
        case "unreadable":
            amazon.errors["GET", result] = [DENIED] * 100

    copy_files(FilePlan(move.old / "store", list(files)), Store(amazon.url), lambda _count: None)

    assert amazon.objects == files
    assert len(amazon.checksums) == 1


def test_ctrl_c_does_not_wait_for_the_retries(move, amazon, files, monkeypatch):
    monkeypatch.setattr(retries, "FIRST_PAUSE_S", retries.MAX_PAUSE_S)
    good, failing, *_ = files
    amazon.errors["PUT", failing] = [INTERNAL_ERROR] * 100

    def interrupt(_count):
        raise KeyboardInterrupt

    started_at = time.monotonic()
    with pytest.raises(KeyboardInterrupt):
        copy_files(FilePlan(move.old / "store", [good, failing]), Store(amazon.url), interrupt)
    assert time.monotonic() - started_at < retries.MAX_PAUSE_S
