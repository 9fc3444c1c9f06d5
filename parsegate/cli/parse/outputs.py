"""Writes a job's result to the output folder: atomically, and never over a file that the user wrote or edited."""

from __future__ import annotations

import contextlib
import hashlib
import html
import itertools
import os
import posixpath
import re
import shutil
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote, unquote
from uuid import uuid4

from domain.errors import StoreUnavailable
from domain.result.artifacts import safe_name
from parsegate.cli.parse.manifest import Entry, Manifest
from parsegate.cli.parse.names import FILES_SUFFIX, FORMATS
from parsegate_client import Client, NotFound

ARTIFACTS: Final = "artifacts"
"""The key of a result's images and other files in `Entry.outputs`."""
COPIES: Final = frozenset({"markdown", "markdown_full", "text", "text_full", "items", "metadata", "forms"})
"""Kinds of artifact that only repeat a result format."""
_TARGET: Final = re.compile(
    r"""(?:\]\(\s{0,9}<|\]:[ \t]{0,9}<)(?P<angled>[^<>\n]{1,999})(?=>)
      | \]\(\s{0,9}(?P<inline>(?:[^()\n"]|\([^()\n]{0,99}\)){1,999}?)(?=\s{0,9}\)|\s{1,9}["'])
      | ^[ ]{0,3}\[[^\]\n]{1,999}\]:[ \t]{0,9}(?P<reference>[^\s<]\S{0,999})
      | \b(?:src|href)\s{0,9}=\s{0,9}(?:"(?P<double>[^"\n]{1,999})|'(?P<single>[^'\n]{1,999})|(?P<bare>[^\s"'>]{1,999}))
    """,
    re.VERBOSE | re.MULTILINE | re.IGNORECASE,
)


class FileFailed(Exception):
    """One input cannot be parsed or saved. The others continue."""


@dataclass(frozen=True)
class Snapshot:
    """A written result, copied to the scratch folder because this run may replace its files."""

    name: str
    """The `Entry.name` that it was written under."""
    outputs: Mapping[str, Sequence[str]]
    """Like `Entry.outputs`, with paths relative to `folder`."""
    folder: Path


def relink(markdown: str, links: Mapping[str, str]) -> str:
    """Replace the targets of Markdown and HTML links that are keys of `links`."""

    def replace(match: re.Match[str]) -> str:
        target = match[match.lastgroup or 0]
        spellings = (target, unquote(target), html.unescape(target))
        link = next(filter(None, (links.get(text) or links.get(text.removeprefix("./")) for text in spellings)), target)
        return match[0].removesuffix(target) + link

    return _TARGET.sub(replace, markdown) if links else markdown


class Writer:
    """Saves results in the requested formats, and their images and other files if `with_files`."""

    def __init__(self, manifest: Manifest, client: Client, formats: Sequence[str], *, with_files: bool = True) -> None:
        self._with_files = with_files
        self._manifest, self._client, self._formats = manifest, client, formats

    def is_complete(self, entry: Entry) -> bool:
        """Whether every output of the entry's job was written and is still there."""
        return all(self._has(entry, kind) for kind in (*self._formats, ARTIFACTS))

    def check(self, entry: Entry) -> None:
        """Raise `FileFailed` if a new result could not be saved, so that it is not paid for."""
        path = self._manifest.folder / entry.name
        with _reporting_errors(path.parent):
            path.parent.mkdir(parents=True, exist_ok=True)
            for kind in self._formats:
                self._check_is_ours(entry.name + FORMATS[kind])
        if not os.access(path.parent, os.W_OK | os.X_OK):
            raise FileFailed(f"Cannot write to {path.parent}.")

    def write(self, entry: Entry, *, may_have_files: bool = True) -> None:
        """Write the outputs that are missing, and record them in the entry.

        Raises:
            FileFailed: a file cannot be written.
            parsegate_client.ParsegateError: the result cannot be fetched.
        """
        route, earlier = f"/v1/documents/{entry.job_id}", self._manifest.files(entry.name)
        listed = []
        if self._with_files and may_have_files:
            listed = self._client.request("GET", f"{route}/artifacts").json()["artifacts"]
        artifacts = {
            f"{entry.name}{FILES_SUFFIX}/{safe_name(artifact['name'])}": artifact
            for artifact in listed
            if artifact["kind"] not in COPIES
        }
        self._write_artifacts(entry, route, artifacts)
        for kind, suffix in FORMATS.items():
            path = entry.name + suffix
            if kind in self._formats and not self._has(entry, kind):
                self._write_format(entry, kind, _links(artifacts))
            elif kind not in entry.outputs and path in earlier and os.path.exists(self._manifest.folder / path):
                with contextlib.suppress(FileFailed, NotFound):  # an earlier job's, in a format not asked for now
                    self._write_format(entry, kind, _links(artifacts))
        self._remove(set(earlier).difference(artifacts, *entry.outputs.values()))

    def snapshot(self, entry: Entry) -> Snapshot | None:
        """Set aside an entry's outputs. Return None if one that this run wants is missing or was edited.

        Raises:
            StoreUnavailable: they cannot be copied. The run ends, since going on would pay for them again.
        """
        folder = self._manifest.scratch / uuid4().hex
        try:
            outputs = {kind: paths for kind, paths in entry.outputs.items() if all(map(self._is_ours, paths))}
            if not outputs.keys() >= {*self._formats, ARTIFACTS}:
                return None
            for path in itertools.chain(*outputs.values()):
                (folder / path).parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(self._manifest.folder / path, folder / path)
        except OSError as error:
            raise StoreUnavailable(f"Cannot copy the result of {entry.label}: {error.strerror}.") from error
        return Snapshot(entry.name, outputs, folder)

    def copy(self, snapshot: Snapshot, entry: Entry) -> None:
        """Write a snapshot under the entry's name, and record the outputs in the entry. Raises `FileFailed`."""

        def renamed(path: str) -> str:
            return entry.name + path.removeprefix(snapshot.name)

        earlier = self._manifest.files(entry.name)
        links = {_link(path): _link(renamed(path)) for path in snapshot.outputs[ARTIFACTS]}
        for kind, paths in snapshot.outputs.items():
            for path in paths:
                content = (snapshot.folder / path).read_bytes()
                if kind == "markdown":
                    content = relink(content.decode(), links).encode()
                self._put(entry, renamed(path), [content])
            entry.outputs[kind] = [renamed(path) for path in paths]
        self._remove(set(earlier).difference(*entry.outputs.values()))

    def _write_format(self, entry: Entry, kind: str, links: Mapping[str, str]) -> None:
        path = entry.name + FORMATS[kind]
        with self._client.stream("GET", f"/v1/documents/{entry.job_id}/result", params={"format": kind}) as response:
            chunks: Iterable[bytes] = response.iter_bytes()
            if kind == "markdown" and links:
                chunks = [relink(response.read().decode(), links).encode()]
            self._put(entry, path, chunks)
        entry.outputs[kind] = [path]

    def _write_artifacts(self, entry: Entry, route: str, artifacts: Mapping[str, Mapping[str, Any]]) -> None:
        is_whole, written = True, entry.outputs.pop(ARTIFACTS, [])
        for path, artifact in artifacts.items():
            if path in written and os.path.exists(self._manifest.folder / path):
                continue
            try:
                with self._client.stream("GET", f"{route}/artifacts/{quote(artifact['name'], safe='')}") as response:
                    self._put(entry, path, response.iter_bytes())
            except NotFound:
                # The request makes the server download it again, so the next run may get it.
                is_whole = False
                entry.warnings.append(f"{path} is not available yet. Run the command again to fetch it.")
        if is_whole:
            entry.outputs[ARTIFACTS] = list(artifacts)

    def _has(self, entry: Entry, kind: str) -> bool:
        folder = self._manifest.folder
        return kind in entry.outputs and all(os.path.exists(folder / path) for path in entry.outputs[kind])

    def _put(self, entry: Entry, path: str, chunks: Iterable[bytes]) -> None:
        target, temporary, digest = self._manifest.folder / path, self._manifest.scratch / uuid4().hex, hashlib.sha256()
        with _reporting_errors(target):
            try:
                with temporary.open("xb") as file:
                    for chunk in chunks:
                        file.write(chunk)
                        digest.update(chunk)
                    file.flush()
                    os.fsync(file.fileno())
                self._check_is_ours(path)
                self._manifest.add_file(entry.name, path, digest.hexdigest())
                target.parent.mkdir(parents=True, exist_ok=True)
                temporary.replace(target)
            finally:
                temporary.unlink(missing_ok=True)

    def _remove(self, paths: Iterable[str]) -> None:
        """Remove an earlier job's outputs, which would pass for the current ones. Edited files stay."""
        for path in paths:
            with contextlib.suppress(FileFailed, OSError):
                self._check_is_ours(path)
                (self._manifest.folder / path).unlink(missing_ok=True)
                self._manifest.remove_file(path)

    def _check_is_ours(self, path: str) -> None:
        target = self._manifest.folder / path
        if os.path.lexists(target) and not self._is_ours(path):
            raise FileFailed(f"{target} was edited or is not a result. Move or delete it, then run the command again.")

    def _is_ours(self, path: str) -> bool:
        """Whether the path has a file that a run wrote, and that was not edited since."""
        target = self._manifest.folder / path
        if not target.is_file() or target.is_symlink():
            return False
        with target.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest() in self._manifest.hashes(path)


def _links(artifacts: Mapping[str, Mapping[str, Any]]) -> dict[str, str]:
    """Map the provider's name of each file to its URL relative to the Markdown."""
    links: dict[str, str] = {}
    for path, artifact in artifacts.items():
        original = str(artifact["attributes"].get("filename") or artifact["name"])
        links.setdefault(original, _link(path))
    return links


def _link(path: str) -> str:
    """Return the URL of an image or other file, relative to its result's Markdown."""
    folder, name = posixpath.split(path)
    return quote(f"{posixpath.basename(folder)}/{name}")


@contextlib.contextmanager
def _reporting_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise FileFailed(f"Cannot write {path}: {error.strerror}.") from None
