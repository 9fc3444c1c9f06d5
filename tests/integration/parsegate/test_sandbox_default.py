"""Without any setting, the parser's child is confined. This is the one test of the sandbox among the quick tests."""

import ctypes
import sys

import pytest

from tests.support.sandbox_probe import attempts, home, not_refused  # noqa: F401 - fixtures

LANDLOCK_CREATE_RULESET = 444
ASK_FOR_VERSION = 1


def has_landlock():
    return sys.platform == "linux" and ctypes.CDLL(None).syscall(LANDLOCK_CREATE_RULESET, None, 0, ASK_FOR_VERSION) > 0


@pytest.mark.skipif(not has_landlock(), reason="the quick tests also run on macOS, which has no sandbox")
def test_the_child_reaches_no_private_file_socket_or_process(attempts, home):  # noqa: F811
    assert not_refused(attempts) == {}
    assert (home / "parsegate-data" / "marker").read_text() == "marker"
