"""Which tests `scripts/test`, `--full`, `--soak` and explicit paths select."""

import re
import subprocess
import sys

import pytest

from tests import tiers
from tests.support.system.servers import ROOT

SAMPLE = """
import pytest

both = pytest.mark.parametrize("kind", ["sqlite", "postgresql"])

@pytest.fixture
def reader_python(): ...

def test_plain(): ...

@both
def test_query(kind): ...

@both
def test_concurrent_updates(kind): ...

@pytest.mark.parametrize("kind", ["postgresql"])
def test_one_database(kind): ...

def test_reader(reader_python): ...

@pytest.mark.tier("soak")
def test_marked(): ...
"""
DEFAULT = {
    "test_plain",
    "test_query[sqlite]",
    "test_concurrent_updates[sqlite]",
    "test_concurrent_updates[postgresql]",
    "test_one_database[postgresql]",
}
FULL = {"test_query[postgresql]", "test_reader", "test_installation"}
SOAK = {"test_marked", "test_broken_server"}


@pytest.fixture
def run(tmp_path):
    """Run pytest with only the tiers plugin on a small project."""
    files = {
        "pytest.ini": "[pytest]\ntestpaths = tests\n",
        "tests/integration/test_new.py": SAMPLE,
        "tests/acceptance/test_other.py": "def test_installation(): ...",
        "tests/acceptance/faults/test_chaos.py": "def test_broken_server(): ...",
        "tiers.py": (ROOT / "tests" / "tiers.py").read_text(),
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    command = [sys.executable, "-m", "pytest", "--disable-plugin-autoload", "-p", "tiers", "-rp"]
    return lambda *arguments: subprocess.run([*command, *arguments], cwd=tmp_path, capture_output=True, text=True)


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("", DEFAULT),
        ("-p xdist -n 1", DEFAULT),
        ("--full", DEFAULT | FULL),
        ("--soak", SOAK),
        ("--full --soak", DEFAULT | FULL | SOAK),
        ("tests/acceptance", {"test_installation", "test_broken_server"}),
        ("--full tests/acceptance", {"test_installation"}),
    ],
)
def test_arguments_select_the_tests_of_a_tier(run, arguments, expected):
    done = run(*arguments.split())
    assert set(re.findall(r"^PASSED \S+::(\S+)", done.stdout, re.MULTILINE)) == expected, done.stdout + done.stderr


@pytest.mark.parametrize(("arguments", "expected"), [("", 100), ("--full", 500), ("tests/test_examples.py", 500)])
def test_only_the_default_tier_tries_fewer_examples(run, tmp_path, arguments, expected):
    source = f"import tiers\nCOUNT = tiers.examples(500)\ndef test_count(): assert COUNT == {expected}"
    (tmp_path / "tests" / "test_examples.py").write_text(source)
    done = run(*arguments.split())
    assert "PASSED tests/test_examples.py::test_count" in done.stdout, done.stdout


def test_a_misspelled_tier_stops_the_run(run, tmp_path):
    (tmp_path / "tests" / "test_typo.py").write_text("import pytest\n@pytest.mark.tier('ful')\ndef test_a(): ...")
    assert run().returncode == pytest.ExitCode.USAGE_ERROR


def test_every_pattern_matches_a_test():
    """Otherwise a renamed test would change tiers unnoticed."""
    names = [
        f"{path.relative_to(ROOT / 'tests')}::{function}"
        for path in (ROOT / "tests").rglob("test_*.py")
        for function in re.findall(r"^def (test_\w+)", path.read_text(), re.MULTILINE)
    ]
    patterns = [*tiers.BY_NAME, *tiers.LOCK_TESTS]
    assert [pattern for pattern in patterns if not any(tiers.matches(name, pattern) for name in names)] == []
