"""An earlier release, and the script that makes it write a job in each state."""

from pathlib import Path

RELEASE = "7d5b0fb"
SCRIPT = Path(__file__).parents[1] / "integration" / "lifecycle" / "written_by_release.py"
