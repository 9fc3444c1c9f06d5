"""The program in the guide "Keep an index current"."""

import re
import runpy
import sqlite3
from contextlib import closing
from pathlib import Path

from tests.integration.folders.drives import edit, write

GUIDE = Path(__file__).parents[3] / "docs/guides/index-a-folder.md"


def test_the_index_follows_the_folder_however_its_path_is_spelt(site, history):
    [program] = re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    Path("apply.py").write_text(program)

    def update_index(output):
        outcome = site.run("parse", "drive", "-o", output, "--prune", "--json", "--mode", "local")
        Path("changes.jsonl").write_text(outcome.stdout)
        runpy.run_path("apply.py")

    write("drive/hr/leave.txt", "drive/old.txt")
    update_index("parsed")
    Path("drive/old.txt").unlink()
    Path("link").symlink_to("parsed")
    for output in (str(Path("parsed").absolute()), "link", "drive/../parsed/"):
        edit("drive/hr/leave.txt")
        update_index(output)

    with closing(sqlite3.connect("index.db")) as index:
        rows = index.execute("SELECT * FROM documents").fetchall()
    assert rows == [("hr/leave.md", Path("parsed/hr/leave.md").read_text())]
