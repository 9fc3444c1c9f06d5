"""The checks of a data folder before its database is opened."""

import errno
from pathlib import Path

import pytest

from domain.errors import BadSetting
from parsegate.runtime.data_folder import check_database_file, check_not_moved


@pytest.mark.parametrize("check", [check_not_moved, check_database_file])
def test_another_users_data_folder_gets_a_clear_error(check, tmp_path, monkeypatch):
    def forbid(path):
        raise PermissionError(errno.EACCES, "Permission denied")

    # File modes do not stop root, who may run the tests.
    with monkeypatch.context() as patch:
        patch.setattr(Path, "stat", forbid)
        with pytest.raises(BadSetting, match=r"Cannot open the database .*parsegate\.db: Permission denied"):
            check(f"sqlite:///{tmp_path}/parsegate.db")
