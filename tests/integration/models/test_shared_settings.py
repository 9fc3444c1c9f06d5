"""The warning about a secret key that differs from the last recorded one."""

import pytest

from domain.settings import read_settings
from models.admin.shared_settings import describe_differences, record_settings
from tests.support.database import state_of

OLD = "0123456789abcdef" * 4
NEW = "fedcba9876543210" * 4


@pytest.mark.parametrize(
    ("recorded", "used", "warnings"),
    [([OLD], [NEW, OLD], 0), ([NEW, OLD], [NEW], 0), ([OLD], [NEW], 1)],
    ids=["a rotation begins", "a rotation ends", "another key"],
)
def test_lists_of_secret_keys_agree_if_they_share_one(tmp_path, recorded, used, warnings):
    with state_of("postgresql", tmp_path):
        record_settings(read_settings({"PARSEGATE_SECRET_KEY": ",".join(recorded)}))
        assert len(describe_differences(read_settings({"PARSEGATE_SECRET_KEY": ",".join(used)}))) == warnings
