"""The versions of SQLite that work, and its durability."""

import sqlite3
from contextlib import closing

import peewee
import pytest

from domain.errors import Misconfigured
from models.db.engines import EmbeddedDatabase


def pretend_version(monkeypatch, *version):
    monkeypatch.setattr(peewee, "__sqlite_version__", version)
    monkeypatch.setattr(sqlite3, "sqlite_version_info", version)


def test_json_is_stored_on_the_sqlite_of_ubuntu_22_04(tmp_path, monkeypatch):
    pretend_version(monkeypatch, 3, 37, 2)
    with closing(EmbeddedDatabase(str(tmp_path / "a.db"))) as opened:

        class Row(peewee.Model):
            value = peewee.JSONField()

            class Meta:
                database = opened

        Row.create_table()
        Row.create(value={"a": [1]})

        assert Row.get().value == {"a": [1]}


def test_an_older_sqlite_is_refused_with_a_way_out(tmp_path, monkeypatch):
    pretend_version(monkeypatch, 3, 34, 1)

    with pytest.raises(Misconfigured, match=r"3\.37.*PARSEGATE_DATABASE_URL"):
        EmbeddedDatabase(str(tmp_path / "a.db"))


def test_a_commit_asks_macos_to_empty_the_disks_cache(tmp_path):
    with closing(EmbeddedDatabase(str(tmp_path / "a.db"))) as opened:
        assert (opened.pragma("synchronous"), opened.pragma("fullfsync")) == (2, 1)
