"""Which starts end a switch of the mode."""

from datetime import UTC, datetime, timedelta

import pytest

from domain.settings import Mode, read_settings
from models.admin.runtime_settings import configure_mode, effective_mode, mode_after_start, set_mode
from tests.support.database import state_of

KEY = {"LLAMA_CLOUD_API_KEY": "llx-test"}
STARTS = {
    "no key": {},
    "key": KEY,
    "MODE=local": {"PARSEGATE_MODE": "local"},
    "MODE=real": KEY | {"PARSEGATE_MODE": "real"},
    "MODE=hybrid": KEY | {"PARSEGATE_MODE": "hybrid"},
}
SWITCHES = {"set local": Mode.LOCAL, "set real": Mode.REAL, "set hybrid": Mode.HYBRID}


@pytest.mark.parametrize(
    ("history", "expected"),
    [
        ("key, set local, no key, key", Mode.LOCAL),
        ("no key, set local, key", Mode.LOCAL),
        ("set local, no key, key", Mode.LOCAL),
        ("key, set local, MODE=local, key", Mode.LOCAL),
        ("MODE=real, set local, no key, MODE=real", Mode.LOCAL),
        ("MODE=real, set local, no key, set local, MODE=real", Mode.LOCAL),
        ("MODE=hybrid, set local, key, no key, MODE=hybrid", Mode.LOCAL),
        ("no key, set local, key, MODE=real, no key, MODE=real", Mode.LOCAL),
        ("key, set local, no key, MODE=hybrid", Mode.LOCAL),
        ("no key, set local, MODE=real", Mode.LOCAL),
        ("MODE=real, set local, MODE=local, MODE=real", Mode.LOCAL),
        ("no key, set local, key, set real, key", Mode.REAL),
        ("no key, set local, key, set real, no key", Mode.LOCAL),
        ("key, set hybrid, key", Mode.HYBRID),
        ("key, set hybrid, no key", Mode.LOCAL),
        ("key, no key, key", Mode.REAL),
        ("MODE=local, key", Mode.REAL),
    ],
)
def test_the_mode_after_starts_and_switches(tmp_path, history, expected):
    now = datetime(2026, 1, 1, tzinfo=UTC)
    with state_of("sqlite", tmp_path):
        for step in history.split(", "):
            now += timedelta(minutes=1)
            if step in SWITCHES:
                set_mode(SWITCHES[step], Mode.REAL, initiator="ann", now=now)
                continue
            settings = read_settings(STARTS[step])
            predicted = mode_after_start(settings)
            configure_mode(settings.effective_mode, now=now, is_explicit=settings.mode is not None)
            assert effective_mode(settings.effective_mode).mode is predicted

        assert effective_mode(Mode.REAL).mode is expected
