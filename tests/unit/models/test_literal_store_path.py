"""A store whose absolute path contains ``::``, which releases up to 0.13.3 cut there."""

import pytest

from models.storage.store import Store


@pytest.fixture
def earlier_file(tmp_path):
    path = tmp_path / "a/files/user/old.md"
    path.parent.mkdir(parents=True)
    path.write_bytes(b"old")
    return path


@pytest.mark.parametrize("scheme", ["", "file://"])
@pytest.mark.parametrize("name", ["a::b", "a:b", "a [1]"])
def test_files_are_written_below_the_path_as_it_is(tmp_path, scheme, name):
    Store(f"{scheme}{tmp_path}/{name}/store").write_bytes("files/new.md", b"new")

    assert (tmp_path / name / "store/files/new.md").read_bytes() == b"new"
    assert [path.name for path in tmp_path.iterdir()] == [name]


def test_the_file_of_an_earlier_release_still_opens(tmp_path, earlier_file):
    store = Store(f"{tmp_path}/a::b/store")

    store.link("files/user/old.md", "files/copy.md")

    assert store.exists("files/user/old.md")
    assert store.read("files/user/old.md") == store.read("files/copy.md") == b"old"
    assert not store.exists("files/user/other.md")


@pytest.mark.parametrize(
    "delete", [lambda store: store.delete("files/user/old.md"), lambda store: store.delete_folder("files/user")]
)
def test_a_deletion_removes_the_earlier_file_and_its_replacement(tmp_path, earlier_file, delete):
    store = Store(f"{tmp_path}/a::b/store")
    store.write_bytes("files/user/old.md", b"new")
    assert store.read("files/user/old.md") == b"new"

    delete(store)

    assert not store.exists("files/user/old.md")
    assert not earlier_file.exists()
