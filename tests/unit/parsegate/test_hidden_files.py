"""A file that cannot be examined, as behind a folder without permission, is never taken for a missing one."""

import pytest

from domain.config.sources import DATABASE_FILE, SECRET_KEY_FILE
from domain.errors import BadSetting, StoreUnavailable
from domain.settings import read_settings
from models.importing.files import FilePlan
from models.storage.store import FILES
from parsegate.cli.local_memory.home import DATABASE, HomeLog
from parsegate.runtime.data_folder import database_exists, with_secret_key
from tests.support.commands.parse_fixtures import in_tmp_path  # noqa: F401

UNREACHABLE = "x" * 300
"""No account can follow a link to so long a name, whereas a permission would not stop root."""


def test_settings_that_cannot_be_reached_stop_the_command(tmp_path):
    (tmp_path / ".env").symlink_to(UNREACHABLE)

    with pytest.raises(BadSetting, match=r"cannot read \.env"):
        read_settings({})


def test_a_secret_key_that_cannot_be_reached_is_not_replaced(tmp_path):
    key = tmp_path / SECRET_KEY_FILE
    key.symlink_to(UNREACHABLE)

    with pytest.raises(BadSetting, match="Cannot read the secret key"):
        with_secret_key(read_settings({"PARSEGATE_DATA_DIR": str(tmp_path)}))

    assert key.is_symlink()


def test_a_database_that_cannot_be_reached_is_not_missing(tmp_path):
    (tmp_path / DATABASE_FILE).symlink_to(UNREACHABLE)

    with pytest.raises(BadSetting, match="Cannot open the database"):
        database_exists(f"sqlite:///{tmp_path / DATABASE_FILE}")


def test_local_files_that_cannot_be_reached_are_not_forgotten(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    (tmp_path / "parsegate").mkdir()
    (tmp_path / "parsegate" / DATABASE).symlink_to(UNREACHABLE)

    with pytest.raises(StoreUnavailable, match="the files that stay local"):
        HomeLog().chosen_contents()


def test_a_home_directory_that_cannot_be_entered_has_no_local_files(tmp_path, monkeypatch):
    (tmp_path / "home").symlink_to(UNREACHABLE)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "home"))

    assert HomeLog().chosen_contents() == set()


def test_an_import_does_not_skip_stored_files_that_cannot_be_reached(tmp_path):
    (tmp_path / FILES).symlink_to(UNREACHABLE)

    with pytest.raises(OSError, match=FILES):
        FilePlan(tmp_path, selected=None).measure()
