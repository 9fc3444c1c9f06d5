"""Runs the manual's commands for backup and restore."""

import os
import re
import sysconfig
from pathlib import Path

from tests.support.docs.markdown import examples_with
from tests.support.system.processes import Program


def follow_manual(folder: Path, settings: dict[str, str], words: str, backup: str) -> None:
    """Run the manual's commands that contain `words`, without its settings or the other database's line."""
    [block] = examples_with("bash", words)
    other = "# SQLite" if "PARSEGATE_DATABASE_URL" in settings else "# PostgreSQL"
    script = "\n".join(line for line in block.splitlines() if other not in line and not line.startswith("export "))
    script = script.replace("/backup", str(folder / backup))
    script = re.sub("db (restored|accept-store)", r"\g<0> --yes", script)
    path = f"{sysconfig.get_path('scripts')}:{os.environ['PATH']}"
    with Program("-ec", script, folder=folder, executable="bash", environment=settings | {"PATH": path}) as shell:
        assert shell.wait() == 0, shell.output
