"""An index that learns of changes only from the statuses of ``parse --json``."""

from pathlib import Path

from tests.integration.folders.outputs import EDIT, recorded


class Indexer:
    def __init__(self):
        self._contents = {}

    def begin(self, folder):
        """Read what the folder had before its first run with ``--json``."""
        if not recorded(folder, "SELECT * FROM features"):
            self.forget(folder)
            self._contents |= _read(folder)

    def follow(self, lines):
        for line in lines:
            for path in line["removed"]:
                self._contents.pop(Path(path), None)
            if line["status"] in {"new", "changed"}:
                self._contents |= {Path(path): Path(path).read_bytes() for path in line["outputs"]}

    def forget(self, path):
        """Drop a file or a folder that the user deleted."""
        self._contents = {other: data for other, data in self._contents.items() if not other.is_relative_to(path)}

    def differences(self, folder):
        """The paths at which the index and the folder differ, apart from the user's edits."""
        files = _read(folder)
        paths = {*files, *(path for path in self._contents if path.is_relative_to(folder))}
        unedited = (path for path in paths if not files.get(path, b"").endswith(EDIT))
        return sorted(str(path) for path in unedited if files.get(path) != self._contents.get(path))


def _read(folder):
    paths = (path for path in Path(folder).rglob("*") if path.is_file() and ".parsegate" not in path.parts)
    return {path: path.read_bytes() for path in paths}
