"""Another package with one of the server's top-level names gives a one-line error."""

import shutil
import sys
from importlib.metadata import version

import pytest

from tests.support.system.processes import run_in
from tests.support.system.servers import ROOT

pytestmark = pytest.mark.slow

NAMES = ("actors", "domain", "gateway", "llamaparse", "models")


@pytest.fixture
def installed(tmp_path):
    """A folder with the server's packages, as far as the check reads them."""
    site = tmp_path / "site"
    shutil.copytree(ROOT / "parsegate", site / "parsegate", ignore=shutil.ignore_patterns("samples", "__pycache__"))
    for name in NAMES:
        (site / name).mkdir()
        shutil.copy(ROOT / name / "__init__.py", site / name)
    return site


def error_of(done):
    assert done.returncode == 1, done.stderr
    [line] = done.stderr.splitlines()
    assert "pipx" in line
    return line


@pytest.mark.parametrize("file", ["models.py", "domain/__init__.py", "llamaparse.py"])
def test_module_in_the_working_directory_is_named_and_not_run(tmp_path, file):
    (tmp_path / file).parent.mkdir(exist_ok=True)
    (tmp_path / file).write_text("raise RuntimeError('was run')")
    assert str(tmp_path / file) in error_of(run_in(tmp_path, sys.executable, "-m", "parsegate", "--version"))


def test_python_m_parsegate_runs_the_command_line(tmp_path):
    assert version("parsegate") in run_in(tmp_path, sys.executable, "-m", "parsegate", "--version").stdout


def test_dramatiq_entry_point_reports_a_clash(tmp_path):
    (tmp_path / "models.py").touch()
    assert str(tmp_path / "models.py") in error_of(run_in(tmp_path, sys.executable, "-c", "import actors"))


def test_package_overwritten_by_another_distribution(installed):
    (installed / "models" / "__init__.py").write_text('"""Neural networks."""')
    done = run_in(installed, sys.executable, "-m", "parsegate", "--version")
    assert str(installed / "models" / "__init__.py") in error_of(done)


def test_package_damaged_by_uninstalling_another_distribution(installed):
    (installed / "gateway" / "__init__.py").unlink()
    # -S, because this environment has an intact copy.
    assert "'gateway'" in error_of(run_in(installed, sys.executable, "-S", "-m", "parsegate", "--version"))
