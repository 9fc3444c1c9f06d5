"""The setup and test scripts, and the helpers that start processes for tests."""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.support.system.processes import Program, ProgramFailed

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]
SCRIPTS = ("scripts/demo", "scripts/test", "scripts/lock", "scripts/simulate", "scripts/chaos", ".ci/run")
PROVIDED = {"PARSEGATE_TEST_AMQP_URL": "amqp://given", "PARSEGATE_TEST_DATABASE_URL": "postgresql://given"}


def library(commands: str, checkout: Path = ROOT, **environment: str) -> subprocess.CompletedProcess[str]:
    """Run commands after `scripts/lib.sh` of a checkout."""
    script = f"set -euo pipefail; program=scripts/demo; . '{checkout}/scripts/lib.sh'; {commands}"
    settings = os.environ | {"PYTHON": sys.executable} | environment
    return subprocess.run(["bash", "-c", script], env=settings, capture_output=True, text=True, timeout=60, check=False)


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """A small checkout whose environment is set up for tests, without a single package."""
    place = tmp_path / "checkout"
    shutil.copytree(ROOT / "scripts", place / "scripts")
    shutil.copytree(ROOT / "requirements", place / "requirements")
    shutil.copy(ROOT / "pyproject.toml", place)
    shutil.copy(ROOT / ".python-version", place)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", place / ".venv"], check=True)
    (place / ".venv/bin/parsegate").write_text("#!/bin/sh\n")
    (place / ".venv/bin/parsegate").chmod(0o755)
    done = library('find_python; wanted_setup test >"$stamp"', place)
    assert done.returncode == 0, done.stderr
    return place


def is_set_up(checkout: Path, level: str) -> bool:
    return library(f"find_python; is_set_up {level}", checkout).returncode == 0


@pytest.fixture
def ordinary_user(tmp_path: Path) -> str:
    """A PATH on which `id -u` says that this is not root."""
    tools = tmp_path / "tools"
    tools.mkdir()
    (tools / "id").write_text("#!/bin/sh\necho 1000\n")
    (tools / "id").chmod(0o755)
    return f"{tools}:{os.environ['PATH']}"


@pytest.fixture
def posix_tools(tmp_path: Path) -> str:
    """A PATH with bash and a few POSIX tools, but without nproc, sha256sum or apt-get, as on macOS."""
    tools = tmp_path / "posix"
    tools.mkdir()
    for name in ("bash", "basename", "dirname", "grep", "head", "mkdir", "rm", "sed", "tail"):
        (tools / name).symlink_to(shutil.which(name))
    return str(tools)


def test_every_script_is_valid_bash_and_executable() -> None:
    checked = {script: subprocess.run(["bash", "-n", ROOT / script]) for script in [*SCRIPTS, "scripts/lib.sh"]}
    assert [script for script, done in checked.items() if done.returncode != 0] == []
    assert [script for script in SCRIPTS if not os.access(ROOT / script, os.X_OK)] == []


def test_a_finished_set_up_is_recognised_and_serves_the_smaller_one_too(checkout: Path) -> None:
    assert is_set_up(checkout, "test")
    assert is_set_up(checkout, "runtime")


def test_the_demo_s_set_up_is_not_enough_for_the_tests(checkout: Path) -> None:
    library('find_python; wanted_setup runtime >"$stamp"', checkout)
    assert is_set_up(checkout, "runtime")
    assert not is_set_up(checkout, "test")


@pytest.mark.parametrize("changed", ["requirements/test.txt", "pyproject.toml"])
def test_a_change_of_what_is_installed_asks_for_a_new_set_up(checkout: Path, changed: str) -> None:
    with (checkout / changed).open("a") as file:
        file.write("# changed\n")
    assert not is_set_up(checkout, "test")


def test_a_moved_checkout_asks_for_a_new_set_up(checkout: Path) -> None:
    moved = checkout.rename(checkout.with_name("moved"))
    assert not is_set_up(moved, "test")
    assert library("find_python; is_usable", moved).returncode != 0


def test_an_environment_whose_path_has_a_space_is_kept_until_it_is_moved(tmp_path: Path) -> None:
    place = tmp_path / "My Projects"
    shutil.copytree(ROOT / "scripts", place / "scripts")
    shutil.copy(ROOT / ".python-version", place)
    subprocess.run([sys.executable, "-m", "venv", place / ".venv"], check=True)
    assert library("find_python; is_usable", place).returncode == 0
    assert library("find_python; is_usable", place.rename(tmp_path / "Your Projects")).returncode != 0


@pytest.mark.parametrize("lost", [".venv/bin/python", ".venv/bin/parsegate", ".venv/parsegate-setup"])
def test_a_half_made_environment_asks_for_a_new_set_up(checkout: Path, lost: str) -> None:
    (checkout / lost).unlink()
    assert not is_set_up(checkout, "test")


def test_missing_python_gives_a_one_line_error(posix_tools: str) -> None:
    done = library("find_python", PYTHON="python-of-nobody", PATH=posix_tools)
    assert (done.returncode, done.stdout) == (1, "")
    assert re.fullmatch(r"scripts/demo: python-of-nobody is missing; install Python 3\.15 .*\n", done.stderr)


def write_old_python(path: Path) -> Path:
    path.write_text("#!/bin/sh\necho 3.11 0 /usr/bin/python3.11\n")
    path.chmod(0o755)
    return path


def test_old_python_gives_a_one_line_error(tmp_path: Path) -> None:
    old = write_old_python(tmp_path / "python3.11")
    done = library("find_python", PYTHON=str(old))
    assert done.returncode == 1
    assert re.fullmatch(rf"scripts/demo: {re.escape(str(old))} is 3\.11; install Python 3\.15 .*\n", done.stderr)


def test_the_needed_python_is_found_beside_an_older_python3(posix_tools: str) -> None:
    write_old_python(Path(posix_tools, "python3"))
    Path(posix_tools, "python3.15").symlink_to(sys.executable)
    done = library("find_python; echo $python_version", PYTHON="", PATH=posix_tools)
    assert done.stdout == f"3.{sys.version_info.minor}\n"


def test_non_root_user_is_shown_the_install_command(ordinary_user: str) -> None:
    done = library("install_packages python3-venv postgresql", PATH=ordinary_user)
    assert done.returncode == 1
    assert re.fullmatch("scripts/demo: .*apt-get install python3-venv postgresql\n", done.stderr)


def test_one_script_waits_for_another_that_installs(checkout: Path) -> None:
    take = f"find_python; take_turn '{checkout}/pyproject.toml'"
    holder = subprocess.Popen(
        ["bash", "-c", f". '{checkout}/scripts/lib.sh'; {take}; echo held; read -r _; end_turn"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    with holder:
        assert holder.stdout is not None
        assert holder.stdout.readline() == b"held\n"
        waiting = subprocess.Popen(
            ["bash", "-c", f"program=scripts/demo; . '{checkout}/scripts/lib.sh'; {take}; echo mine"],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        with waiting:
            assert waiting.stderr is not None
            assert b"waiting" in waiting.stderr.readline()
            assert waiting.poll() is None
            holder.communicate(b"\n", timeout=30)
            assert waiting.communicate(timeout=30)[0] == b"mine\n"


def test_wrapper_exits_with_the_commands_status() -> None:
    command = [sys.executable, "-m", "tests.with_servers", "sh", "-c", "exit 7"]
    assert subprocess.run(command, cwd=ROOT, env=os.environ | PROVIDED, check=False).returncode == 7


def missing(*tiers: str, **environment: str) -> list[str]:
    """What the tests would need installed."""
    command = [sys.executable, "-m", "tests.with_servers", "--missing", *tiers]
    settings = os.environ | PROVIDED | environment
    return subprocess.run(command, cwd=ROOT, env=settings, capture_output=True, text=True, check=True).stdout.split()


def test_missing_micromamba_gives_a_one_line_error(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "tests.support.system.conda"]
    settings = os.environ | {"PATH": str(tmp_path), "XDG_CACHE_HOME": str(tmp_path)}
    done = subprocess.run(command, cwd=ROOT, env=settings, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert re.fullmatch("scripts/test: .*install micromamba.*\n", done.stderr)


def test_servers_that_are_given_need_nothing_installed() -> None:
    assert missing() == []


def test_tools_are_needed_whatever_is_given(tmp_path: Path) -> None:
    assert missing(PATH=str(tmp_path)) == ["chromium", "curl"]
    full = [
        tool for tool in ("nginx", "npm", "pgbouncer", "prometheus", "sqlite3") if not Path("/usr/sbin", tool).exists()
    ]
    assert missing("--full", PATH=str(tmp_path)) == ["chromium", "curl", *full]
    assert missing("--soak", PATH=str(tmp_path)) == ["chromium", "curl", "wrk"]


@pytest.mark.parametrize("signum", [signal.SIGTERM, signal.SIGINT, signal.SIGHUP])
def test_a_signal_to_the_script_ends_the_tests(tmp_path: Path, signum: signal.Signals) -> None:
    mark = tmp_path / "ended"
    command = [sys.executable, "-m", "tests.with_servers", "sh", "-c", f"{trap_sigterm(mark)} echo running; {WAITING}"]
    with subprocess.Popen(
        command, cwd=ROOT, env=os.environ | PROVIDED, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE
    ) as script:
        assert script.stdout is not None
        assert script.stdout.readline() == b"running\n"
        script.send_signal(signum)
        assert script.wait(60) == 128 + signum
    assert mark.exists()


def trap_sigterm(mark: Path) -> str:
    """Shell that leaves a mark when it is asked to end, once its present child has ended."""
    return f"trap 'touch {mark}; exit 2' TERM;"


WAITING = "while :; do sleep 0.1; done"
"""In short steps: a child that was just forked can miss a signal, and would keep the output open."""


INTERRUPTED = """
import os, signal, subprocess, sys
from tests import with_servers

class Interrupted(subprocess.Popen):
    def __init__(self, *said, **more):
        super().__init__(*said, **more)
        os.kill(os.getpid(), signal.SIGTERM)

subprocess.Popen = Interrupted
sys.exit(with_servers.main(sys.argv[1:]))
"""


def test_a_signal_that_comes_as_the_tests_start_ends_them_too(tmp_path: Path) -> None:
    """A surviving process would keep stdout open and cause a timeout."""
    command = [sys.executable, "-c", INTERRUPTED, "sh", "-c", f"{trap_sigterm(tmp_path / 'ended')} {WAITING}"]
    done = subprocess.run(command, cwd=ROOT, env=os.environ | PROVIDED, stdout=subprocess.PIPE, timeout=30, check=False)
    assert done.returncode == 128 + signal.SIGTERM


def test_orphans_of_a_killed_test_process_are_terminated(tmp_path: Path) -> None:
    """Programs under test run in their own session. A survivor would keep stdout open and cause a timeout."""
    left = tmp_path / "left"
    commands = f"setsid sh -c 'echo $$ >{left}; exec sleep 600' & until [ -s {left} ]; do sleep 0.1; done; kill -9 $$"
    command = [sys.executable, "-m", "tests.with_servers", "sh", "-c", commands]
    done = subprocess.run(command, cwd=ROOT, env=os.environ | PROVIDED, stdout=subprocess.PIPE, timeout=30, check=False)
    assert done.returncode == 128 + signal.SIGKILL
    assert not Path(f"/proc/{left.read_text().strip()}").exists()


def shell(folder: Path, commands: str, **environment: str) -> Program:
    return Program("-c", commands, folder=folder, environment=environment, executable="/bin/sh")


def test_a_program_is_ready_when_it_says_so(tmp_path: Path) -> None:
    with shell(tmp_path, "sleep 0.2; echo ready on http://127.0.0.1:1/; exec sleep 60") as program:
        assert program.ready_url() == "http://127.0.0.1:1"
    assert program.process.returncode == -signal.SIGTERM


def test_early_exit_reports_the_programs_stderr(tmp_path: Path) -> None:
    with shell(tmp_path, "echo no database >&2; exit 1") as program, pytest.raises(ProgramFailed, match="no database"):
        program.ready_url()
    assert program.process.returncode == 1


def test_a_program_that_will_not_end_is_killed_with_its_children(tmp_path: Path) -> None:
    program = shell(tmp_path, "trap '' TERM; sleep 60 & echo child $!; wait; wait")
    child = int(program.wait_for(r"child (\d+)")[1])
    assert program.stop(timeout_s=0.2) == -signal.SIGKILL
    deadline = time.monotonic() + 10
    while _is_running(child):
        assert time.monotonic() < deadline, "the child outlived its parent"
        time.sleep(0.02)


def _is_running(process: int) -> bool:
    status = Path(f"/proc/{process}/stat")
    return status.exists() and status.read_text().rpartition(")")[2].split()[0] != "Z"


def test_a_program_has_only_the_settings_it_is_given(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LLAMA_CLOUD_API_KEY", "llx-someone")
    monkeypatch.setenv("PARSEGATE_MODE", "real")
    with shell(tmp_path, 'echo "[$LLAMA_CLOUD_API_KEY$PARSEGATE_MODE]"', PARSEGATE_MODE="mock") as program:
        assert program.wait_for(r"\[(.*)\]")[1] == "mock"


def test_temporary_files_of_child_programs_are_removed_after_the_run(tmp_path: Path) -> None:
    place = tmp_path / "temporary"
    place.mkdir()
    test = tmp_path / "test_killed.py"
    test.write_text("import subprocess\ndef test(tmp_path):\n    subprocess.check_call(['mktemp', '--directory'])\n")
    run = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "-p", "no:cacheprovider", str(test)]
    subprocess.run(run, cwd=ROOT, env=os.environ | {"TMPDIR": str(place)}, check=True, capture_output=True)
    left = [path.name.partition("-of-")[0] for path in place.iterdir()]
    assert left == ["pytest"], "tests' own folders are pytest's to remove"


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("", "--default"),
        ("--full -x", "--full -x"),
        ("--soak --debug --junitxml=/tmp/tests/out.xml", "--soak --junitxml=/tmp/tests/out.xml"),
        ("-x tests/unit/test_a.py::test_b", "-x tests/unit/test_a.py::test_b"),
    ],
)
def test_pytest_gets_the_tier_and_the_servers_get_debug(checkout: Path, arguments: str, expected: str) -> None:
    (checkout / "tests").mkdir()
    (checkout / "tests/__init__.py").touch()
    (checkout / "tests/support/system").mkdir(parents=True)
    (checkout / "tests/support/system/conda.py").touch()
    (checkout / "tests/with_servers.py").write_text("import sys\nif '--missing' not in sys.argv: print(*sys.argv[1:])")
    done = library(f"'{checkout}/scripts/test' {arguments}", checkout)
    assert done.returncode == 0, done.stderr
    for_servers, _, for_pytest = done.stdout.partition("-m pytest")
    assert for_pytest.strip() == expected
    assert ("--debug" in for_servers) == ("--debug" in arguments)


def test_the_quick_tests_need_neither_servers_nor_root(checkout: Path, ordinary_user: str) -> None:
    (checkout / "pytest.py").write_text("import sys\nprint(*sys.argv[1:])")
    (checkout / "tests").mkdir()
    (checkout / "tests/with_servers.py").write_text("print('rabbitmq-server')")
    done = library(f"'{checkout}/scripts/test' --quick", checkout, PATH=ordinary_user)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.split()[-1] == "--quick"


@pytest.mark.parametrize(("command", "last_word"), [("demo", "demo"), ("test --quick", "--quick")])
def test_the_demo_and_the_quick_tests_need_no_gnu_tools(
    checkout: Path, posix_tools: str, command: str, last_word: str
) -> None:
    (checkout / "pytest.py").write_text("import sys\nprint(*sys.argv[1:])")
    (checkout / ".venv/bin/parsegate").write_text('#!/bin/sh\necho "$@"\n')
    done = library(f"'{checkout}'/scripts/{command}", checkout, PATH=posix_tools, PIP_NO_INDEX="1")
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.split()[-1] == last_word


@pytest.mark.parametrize(("arguments", "named"), [("--keep", "--distributed"), ("--distributed --kep", "--kep")])
def test_the_demo_refuses_wrong_options_before_it_installs(checkout: Path, arguments: str, named: str) -> None:
    shutil.rmtree(checkout / ".venv")
    done = library(f"'{checkout}/scripts/demo' {arguments}", checkout)
    assert done.returncode == 1
    assert re.fullmatch(f"scripts/demo: .*{named}.*\n", done.stderr)


def test_the_distributed_demo_lists_its_missing_packages_before_it_installs(checkout: Path, posix_tools: str) -> None:
    shutil.rmtree(checkout / ".venv")
    for name in ("demo", "tests"):
        (checkout / name).symlink_to(ROOT / name)
    Path(posix_tools, "id").write_text("#!/bin/sh\necho 1000\n")
    Path(posix_tools, "id").chmod(0o755)
    done = library(f"'{checkout}/scripts/demo' --distributed --keep", checkout, PATH=posix_tools)
    assert done.returncode == 1
    assert re.fullmatch("scripts/demo: .*apt-get install rabbitmq-server .*curl openssl\n", done.stderr)
    assert not (checkout / ".venv").exists()
