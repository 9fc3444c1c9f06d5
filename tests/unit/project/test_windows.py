"""On Windows the command points to WSL, and the Python client works. The tests take away what Windows lacks."""

import sys

import pytest

from tests.support.system.processes import run_in

pytestmark = pytest.mark.slow

WITHOUT_UNIX_MODULES = """
import sys
sys.modules.update(dict.fromkeys(["fcntl", "grp", "pwd", "resource", "termios", "uvloop"]))
"""


@pytest.mark.parametrize("arguments", [["quote", "."], ["demo"], ["--help"], []], ids=str)
def test_the_command_says_in_one_sentence_to_use_wsl(tmp_path, arguments):
    program = WITHOUT_UNIX_MODULES + "from parsegate.cli import main; main()"
    done = run_in(tmp_path, sys.executable, "-c", program, *arguments)
    assert (done.returncode, done.stdout) == (1, "")
    [line] = done.stderr.splitlines()
    assert "WSL" in line
    assert ". " not in line


def test_the_client_needs_no_unix_module(tmp_path):
    program = WITHOUT_UNIX_MODULES + "import parsegate_client; parsegate_client.Client('http://127.0.0.1:1', token='t')"
    done = run_in(tmp_path, sys.executable, "-c", program)
    assert done.returncode == 0, done.stderr
