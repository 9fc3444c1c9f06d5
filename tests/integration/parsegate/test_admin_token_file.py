"""Removing `admin-token` from the data directory."""

import pytest

from domain.settings import read_settings
from models.admin.tokens import TokenScope, create_token, find_bearer
from models.db.database import server_now
from parsegate.runtime.admin_token import ensure_admin_token
from tests.support.database import state_of


@pytest.fixture
def database_url(tmp_path):
    with state_of("sqlite", tmp_path) as url:
        yield url


def start(folder, url=""):
    settings = read_settings({"PARSEGATE_DATA_DIR": str(folder), "PARSEGATE_DATABASE_URL": url}, None)
    ensure_admin_token(settings, server_now(), is_command=False)
    (folder / "url").touch()
    return (folder / "admin-token").read_text().strip()


def are_valid(*tokens):
    return [find_bearer(token, server_now()) is not None for token in tokens]


@pytest.mark.parametrize("is_shared", [False, True])
def test_each_removal_revokes_the_removed_token_and_no_other(database_url, tmp_path, is_shared):
    url = database_url if is_shared else ""
    other = create_token("operator", TokenScope.ADMIN, now=server_now())
    tokens = [start(tmp_path, url)]

    for _ in range(3):
        (tmp_path / "admin-token").unlink()
        tokens.append(start(tmp_path, url))

    assert are_valid(*tokens, other) == [False, False, False, True, True]
    assert start(tmp_path, url) == tokens[-1]


def test_another_folder_on_the_same_database_keeps_its_token(database_url, tmp_path):
    first = start(tmp_path / "a", database_url)
    second = start(tmp_path / "b", database_url)

    (tmp_path / "b/admin-token").unlink()
    third = start(tmp_path / "b", database_url)

    assert are_valid(first, second, third) == [True, False, True]


@pytest.mark.parametrize("is_shared", [False, True])
def test_the_first_token_of_an_earlier_release_is_revoked(database_url, tmp_path, is_shared):
    url = database_url if is_shared else ""
    first = start(tmp_path, url)
    for name in ("admin-token", "issued-token-digest"):
        (tmp_path / name).unlink()

    assert are_valid(start(tmp_path, url), first) == [True, False]
