"""Programs that the full tier takes from conda-forge. Standard library only.

    python -m tests.support.system.conda    install those that are missing

Each is installed once with micromamba, in a folder of the user's cache that all checkouts share.
"""

import fcntl
import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.support.system.servers import StartFailed

PACKAGES = {"rabbitmq-server": "4.2", "seaweedfs": "4.18"}
"""The version of each conda-forge package."""


def prefix_of(package: str) -> Path:
    """The folder of a package's environment."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return cache / "parsegate" / "conda" / f"{package}-{PACKAGES[package]}"


def install(package: str) -> Path:
    """Install a package unless it is there, and return its `bin` folder. Raises `StartFailed`."""
    prefix = prefix_of(package)
    prefix.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{prefix}.lock", "w") as mutex:
        fcntl.flock(mutex, fcntl.LOCK_EX)
        if not (prefix / "installed").exists():
            _create(prefix, f"{package}={PACKAGES[package]}")
            (prefix / "installed").touch()
    return prefix / "bin"


def _create(prefix: Path, requirement: str) -> None:
    micromamba = shutil.which("micromamba")
    if micromamba is None:
        raise StartFailed(f"{requirement} from conda-forge is missing; install micromamba and run this again")
    print(f"installing {requirement} from conda-forge in {prefix}", file=sys.stderr, flush=True)
    shutil.rmtree(prefix, ignore_errors=True)
    options = ["--yes", "--quiet", "--prefix", str(prefix), "--override-channels", "--channel", "conda-forge"]
    # Inside pytest, SSL_CERT_FILE has been replaced (see conftest.py).
    environment = dict(os.environ)
    if (original := environment.get("TESTS_ORIGINAL_SSL_CERT_FILE")) is not None:
        del environment["SSL_CERT_FILE"]
        environment |= {"SSL_CERT_FILE": original} if original else {}
    command = [micromamba, "create", *options, requirement]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        complaint = (done.stderr.strip() or "no output").splitlines()[-1]
        raise StartFailed(f"micromamba could not install {requirement} from conda-forge: {complaint}")


if __name__ == "__main__":
    try:
        for name in PACKAGES:
            install(name)
    except StartFailed as failure:
        sys.exit(f"scripts/test: {failure}")
