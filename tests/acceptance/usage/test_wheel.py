"""The package as others install it: a wheel, in an environment of its own, far from this checkout."""

import re
import shutil
import subprocess
import sys
import sysconfig
from importlib.metadata import distributions
from pathlib import Path

from tests.support.system.processes import environment_without_settings
from tests.support.system.servers import ROOT
from tests.support.system.third_party import installer_environment


def link_runtime_dependencies(packages: Path) -> None:
    """Link what stands in requirements/runtime.txt, and nothing that only tests need."""
    here = Path(sysconfig.get_path("purelib"))
    names = re.findall(r"^([\w.-]+)==", (ROOT / "requirements" / "runtime.txt").read_text(), re.MULTILINE)
    found = [one for one in distributions(path=[str(here)]) if one.name.lower().replace("_", "-") in names]
    assert len(found) > len(names) / 2
    for file in {file.parts[0] for one in found for file in one.files or ()} - {"..", "__pycache__"}:
        if not (packages / file).exists():
            (packages / file).symlink_to(here / file)


def test_an_installed_wheel_passes_the_demo(tmp_path: Path) -> None:
    """Only the declared runtime dependencies are linked from this environment."""
    pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "--quiet"]
    build = ["wheel", "--no-deps", "--no-build-isolation", "--wheel-dir", str(tmp_path / "wheel")]
    source = tmp_path / "source"
    listed = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    for name in filter(None, subprocess.check_output(listed, cwd=ROOT, text=True).split("\0")):
        if (ROOT / name).exists():
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, source / name)
    subprocess.run([*pip, *build, str(source)], check=True)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(tmp_path / "venv")], check=True)
    python = tmp_path / "venv" / "bin" / "python"
    [wheel] = (tmp_path / "wheel").glob("parsegate-*.whl")
    subprocess.run([*pip, "--python", str(python), "install", "--no-deps", str(wheel)], check=True)
    ask = "import site; print(site.getsitepackages()[0])"
    packages = Path(subprocess.check_output([python, "-c", ask], text=True).strip())
    link_runtime_dependencies(packages)
    ask = "import parsegate, gateway; print(parsegate.__file__, gateway.__file__)"
    where = subprocess.check_output([python, "-c", ask], cwd=tmp_path, text=True)
    assert where.count(str(packages)) == 2
    demo = subprocess.run(
        [python.with_name("parsegate"), "demo"],
        cwd=tmp_path,
        env=environment_without_settings(),
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )
    assert demo.returncode == 0, demo.stdout + demo.stderr
    assert "policy-letter.pdf" in demo.stdout


def test_demo_passes_from_git_with_the_lowest_allowed_dependencies(tmp_path: Path) -> None:
    """The script's other three checks take minutes, or depend on the day's releases."""
    done = subprocess.run(
        [ROOT / "scripts" / "check-install", "git-lowest"],
        cwd=tmp_path,
        env=installer_environment() | {"PYTHON": sys.executable},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("git-lowest: the demo passed")
