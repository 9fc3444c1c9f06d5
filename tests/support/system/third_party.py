"""Third-party packages that only some tests need. Each is installed on first use, from a lock file, inside `.venv`.

Tests use them through the fixtures `reader_python`, `apps_python` and `node_modules`.
"""

import fcntl
import hashlib
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from domain.config.proxies import proxy_variables
from tests.support.system.servers import ROOT

REQUIREMENTS = ROOT / "requirements"
INSTALLED = ROOT / ".venv" / "third-party"
ORIGINAL_CERTIFICATES = "TESTS_ORIGINAL_SSL_CERT_FILE"
"""The test run replaces SSL_CERT_FILE (see conftest.py). Installers need the user's value, which is saved here."""
ORIGINAL_PROXIES = "TESTS_ORIGINAL_PROXIES"


def hide_proxies() -> None:
    """Keep the user's proxy for installers only. It would resolve the hosts that tests must not reach."""
    found = {name: os.environ.pop(name) for name in proxy_variables(os.environ)}
    os.environ.setdefault(ORIGINAL_PROXIES, json.dumps(found))


def original_proxies() -> dict[str, str]:
    return json.loads(os.environ.get(ORIGINAL_PROXIES, "{}"))


@pytest.fixture(scope="session")
def reader_python() -> str:
    """Path of a Python with LlamaIndex's reader (`llama-parse`), which conflicts with the official SDK."""
    return python_with("reader", REQUIREMENTS / "reader.txt")


@pytest.fixture(scope="session")
def apps_python() -> str:
    """Path of a Python with the packages of docs/guides/apps.md. Of Open WebUI, only its loaders can run."""
    return python_with("apps", REQUIREMENTS / "apps.txt", REQUIREMENTS / "open-webui.txt")


def python_with(name: str, *locks: Path) -> str:
    """Return the Python of an environment that has exactly the packages of the lock files."""

    def install(folder: Path) -> None:
        _run(folder, sys.executable, "-m", "venv", "--without-pip", ".")
        pip = (sys.executable, "-m", "pip", "--python", str(folder / "bin" / "python"))
        requirements = [f"--requirement={lock}" for lock in locks]
        # Open WebUI refuses any Python after 3.12. The tests run only its loaders, which work on newer ones.
        options = ("--no-input", "--no-compile", "--no-deps", "--require-hashes", "--ignore-requires-python")
        _run(folder, *pip, "install", *options, *requirements)

    return str(install_once(INSTALLED / name, locks, install) / "bin" / "python")


@pytest.fixture(scope="session")
def node_modules() -> Path:
    """A `node_modules` folder with the packages of requirements/node/package.json."""
    project = REQUIREMENTS / "node"

    def install(folder: Path) -> None:
        shutil.copytree(project, folder, dirs_exist_ok=True)
        _run(folder, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")

    return install_once(INSTALLED / "node", [project / "package-lock.json"], install) / "node_modules"


def install_once(folder: Path, locks: Sequence[Path], install: Callable[[Path], None]) -> Path:
    """Call `install` on an empty `folder`, unless it already holds a complete installation of the lock files."""
    digest = hashlib.sha256(b"".join(lock.read_bytes() for lock in locks)).hexdigest()
    wanted = f"{digest} {sys.version}"
    stamp = folder / "installed"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_suffix(".lock").open("w") as mutex:
        fcntl.flock(mutex, fcntl.LOCK_EX)  # several pytest workers may ask at once
        if not stamp.exists() or stamp.read_text() != wanted:
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            install(folder)
            stamp.write_text(wanted)
    return folder


def installer_environment() -> dict[str, str]:
    """Undo what conftest.py did to keep the tests offline: an installer has to reach its registry."""
    environment = {name: value for name, value in os.environ.items() if name not in {"PYTHONPATH", "SSL_CERT_FILE"}}
    environment |= original_proxies()
    if os.environ.get(ORIGINAL_CERTIFICATES):
        environment["SSL_CERT_FILE"] = os.environ[ORIGINAL_CERTIFICATES]
    return environment


def _run(folder: Path, *command: str) -> None:
    if shutil.which(command[0]) is None:
        pytest.fail(f"This test needs {command[0]}. Install it with: apt-get install {command[0]}", pytrace=False)
    environment = installer_environment()
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        pytest.fail(f"Could not install the test packages in {folder}:\n{done.stderr[-2000:]}", pytrace=False)
