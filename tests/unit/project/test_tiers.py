"""Which tests plain pytest, `--quick`, `--default`, `--full`, `--soak` and explicit paths select."""

import re
import subprocess
import sys

import pytest

from tests import tiers
from tests.support.system.servers import ROOT

pytestmark = pytest.mark.slow

SAMPLE = """
import pytest

both = pytest.mark.parametrize("kind", ["sqlite", "postgresql"])

@pytest.fixture
def reader_python(): ...

@pytest.fixture
def amqp_url(): ...

def test_plain(): ...

@both
def test_query(kind): ...

@both
def test_concurrent_words_in_a_name(kind): ...

@both
@pytest.mark.both_databases
def test_lock_order(kind): ...

def test_broker(amqp_url): ...

@pytest.mark.slow
def test_long(): ...

@pytest.mark.parametrize("kind", ["postgresql"])
def test_one_database(kind): ...

def test_reader(reader_python): ...

@pytest.mark.tier("soak")
def test_marked(): ...
"""
QUICK = {"test_plain", "test_query[sqlite]", "test_concurrent_words_in_a_name[sqlite]", "test_lock_order[sqlite]"}
DEFAULT = QUICK | {
    "test_lock_order[postgresql]",
    "test_one_database[postgresql]",
    "test_broker",
    "test_long",
    "test_route",
}
FULL = {"test_query[postgresql]", "test_concurrent_words_in_a_name[postgresql]", "test_reader", "test_installation"}
SOAK = {"test_marked", "test_load"}


@pytest.fixture
def run(tmp_path):
    """Run pytest with only the tiers plugin on a small project."""
    files = {
        "pytest.ini": "[pytest]\ntestpaths = tests\npythonpath = tests\n",
        "tests/integration/lifecycle/test_new.py": SAMPLE,
        "tests/integration/gateway/test_routes.py": "def test_route(): ...",
        "tests/acceptance/test_other.py": "def test_installation(): ...",
        "tests/acceptance/load/test_many.py": "def test_load(): ...",
        "tests/tiers.py": (ROOT / "tests" / "tiers.py").read_text(),
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    command = [sys.executable, "-m", "pytest", "--disable-plugin-autoload", "-p", "tiers", "-rp"]
    return lambda *arguments: subprocess.run([*command, *arguments], cwd=tmp_path, capture_output=True, text=True)


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("", QUICK),
        ("--quick -p xdist -n 1", QUICK),
        ("--quick tests/integration/gateway", {"test_route"}),
        ("--default", DEFAULT),
        ("--full", DEFAULT | FULL),
        ("--soak", SOAK),
        ("--full --soak", DEFAULT | FULL | SOAK),
        ("tests/acceptance", {"test_installation", "test_load"}),
        ("--full tests/acceptance", {"test_installation"}),
    ],
)
def test_arguments_select_the_tests_of_a_tier(run, arguments, expected):
    done = run(*arguments.split())
    assert set(re.findall(r"^PASSED \S+::(\S+)", done.stdout, re.MULTILINE)) == expected, done.stdout + done.stderr


@pytest.mark.parametrize(
    ("arguments", "expected"), [("--default", 100), ("--full", 500), ("tests/test_examples.py", 500)]
)
def test_only_the_default_tier_tries_fewer_examples(run, tmp_path, arguments, expected):
    source = f"import tiers\nCOUNT = tiers.examples(500)\ndef test_count(): assert COUNT == {expected}"
    (tmp_path / "tests" / "test_examples.py").write_text(source)
    done = run(*arguments.split())
    assert "PASSED tests/test_examples.py::test_count" in done.stdout, done.stdout


@pytest.mark.parametrize(
    ("arguments", "is_parallel"), [("", True), ("--default", True), ("-n 0", False), ("tests/integration", False)]
)
def test_tiers_run_in_parallel_and_paths_in_one_process(run, arguments, is_parallel):
    done = run("-p", "xdist", *arguments.split())
    assert (done.returncode, "workers" in done.stdout) == (0, is_parallel)


def test_a_misspelled_tier_stops_the_run(run, tmp_path):
    (tmp_path / "tests" / "test_typo.py").write_text("import pytest\n@pytest.mark.tier('ful')\ndef test_a(): ...")
    assert run("--default").returncode == pytest.ExitCode.USAGE_ERROR


def test_a_quick_run_imports_no_other_test_file(run, tmp_path):
    (tmp_path / "tests/integration/gateway/test_routes.py").write_text("raise RuntimeError")
    assert run().returncode == pytest.ExitCode.OK


def test_every_listed_path_exists():
    """Otherwise moved tests would change tiers unnoticed."""
    assert [name for name in [*tiers.FOLDERS, *tiers.QUICK_PATHS] if not (tiers.TESTS / name).exists()] == []


def test_every_entry_selects_a_quick_test():
    command = [sys.executable, "-m", "pytest", "--collect-only", "--quiet"]
    listed = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout
    assert [name for name in tiers.QUICK_TESTS if f"tests/{name}" not in listed] == []
