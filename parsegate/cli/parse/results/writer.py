"""Writes a job's result to the output folder: atomically, and never over a file that the user wrote or edited."""

import contextlib
import hashlib
import html
import os
import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote, unquote
from uuid import uuid4

from domain.result.artifacts import safe_name
from parsegate.cli.parse.record.manifest import Entry, Manifest
from parsegate.cli.parse.results.file_names import FILES_SUFFIX, FORMATS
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


@dataclass
class _Staged:
    """Outputs that wait in the scratch folder.

    Args:
        outputs: like `Entry.outputs`.
        files: for each path that is to be written, its scratch file and that file's hash.
    """

    outputs: dict[str, list[str]] = field(default_factory=dict)
    files: dict[str, tuple[Path, str]] = field(default_factory=dict)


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

    def has_edits(self, entry: Entry) -> bool:
        """Whether a file of the entry's result was changed since it was written."""
        return any(self._manifest.is_edited(path) for paths in entry.outputs.values() for path in paths)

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
        route = f"/v1/documents/{entry.job_id}"
        listed = []
        if self._with_files and may_have_files:
            listed = self._client.request("GET", f"{route}/artifacts").json()["artifacts"]
        artifacts = {
            f"{entry.name}{FILES_SUFFIX}/{safe_name(artifact['name'])}": artifact
            for artifact in listed
            if artifact["kind"] not in COPIES
        }
        with self._staging(entry) as staged:
            self._fetch_artifacts(entry, route, artifacts, staged)
            for kind, suffix in FORMATS.items():
                if kind in self._formats and not self._has(entry, kind):
                    self._fetch_format(entry, kind, _links(artifacts), staged)
                elif kind not in entry.outputs and self._manifest.is_unedited(entry.name + suffix):
                    with contextlib.suppress(NotFound):  # an earlier job's, in a format not asked for now
                        self._fetch_format(entry, kind, _links(artifacts), staged)

    def can_copy(self, source: Entry) -> bool:
        """Whether an entry has every output that this run wants, unedited."""
        return self._manifest.unedited_outputs(source).keys() >= {*self._formats, ARTIFACTS}

    def copy(self, source: Entry, entry: Entry) -> None:
        """Write the missing outputs from another entry of the same job, and record them. Raises `FileFailed`."""

        def renamed(path: str) -> str:
            return entry.name + path.removeprefix(source.name)

        links = {_link(path): _link(renamed(path)) for path in source.outputs[ARTIFACTS]}
        with _reporting_errors(self._manifest.folder / entry.name), self._staging(entry) as staged:
            for kind, paths in self._manifest.unedited_outputs(source).items():
                if kind not in {*self._formats, ARTIFACTS} and self._manifest.is_edited(renamed(paths[0])):
                    continue
                staged.outputs[kind] = [renamed(path) for path in paths]
                for path in paths:
                    if self._is_written(entry, kind, renamed(path)):
                        continue
                    content = (self._manifest.folder / path).read_bytes()
                    if kind == "markdown":
                        content = relink(content.decode(), links).encode()
                    self._stage(renamed(path), [content], staged)

    def _fetch_format(self, entry: Entry, kind: str, links: Mapping[str, str], staged: _Staged) -> None:
        path = entry.name + FORMATS[kind]
        with self._client.stream("GET", f"/v1/documents/{entry.job_id}/result", params={"format": kind}) as response:
            chunks: Iterable[bytes] = response.iter_bytes()
            if kind == "markdown" and links:
                chunks = [relink(response.read().decode(), links).encode()]
            self._stage(path, chunks, staged)
        staged.outputs[kind] = [path]

    def _fetch_artifacts(
        self, entry: Entry, route: str, artifacts: Mapping[str, Mapping[str, Any]], staged: _Staged
    ) -> None:
        staged.outputs[ARTIFACTS] = list(artifacts)
        for path, artifact in artifacts.items():
            if self._is_written(entry, ARTIFACTS, path):
                continue
            try:
                with self._client.stream("GET", f"{route}/artifacts/{quote(artifact['name'], safe='')}") as response:
                    self._stage(path, response.iter_bytes(), staged)
            except NotFound:
                # The request makes the server download it again, so the next run may get it.
                entry.warnings.append(f"{path} is not available yet. Run the command again to fetch it.")

    def _has(self, entry: Entry, kind: str) -> bool:
        folder = self._manifest.folder
        return kind in entry.outputs and all(os.path.exists(folder / path) for path in entry.outputs[kind])

    def _is_written(self, entry: Entry, kind: str, path: str) -> bool:
        return path in entry.outputs.get(kind, ()) and os.path.exists(self._manifest.folder / path)

    @contextlib.contextmanager
    def _staging(self, entry: Entry) -> Iterator[_Staged]:
        """Put what the block stages in place, unless it fails."""
        staged = _Staged()
        try:
            yield staged
            with _reporting_errors(self._manifest.folder / entry.name):
                self._put_in_place(entry, staged)
        finally:
            for temporary, _ in staged.files.values():
                temporary.unlink(missing_ok=True)

    def _stage(self, path: str, chunks: Iterable[bytes], staged: _Staged) -> None:
        temporary = self._manifest.scratch / uuid4().hex
        digest = hashlib.sha256()
        with _reporting_errors(self._manifest.folder / path), temporary.open("xb") as file:
            staged.files[path] = temporary, ""  # A failed download is cleaned up too.
            for chunk in chunks:
                file.write(chunk)
                digest.update(chunk)
            file.flush()
            os.fsync(file.fileno())
        staged.files[path] = temporary, digest.hexdigest()

    def _put_in_place(self, entry: Entry, staged: _Staged) -> None:
        """Remove an earlier job's files, record the new ones, and only then show them.

        Wherever a crash ends this, the record is true of every file that exists.
        """
        for path in staged.files:
            self._check_is_ours(path)
        recorded = set(self._manifest.files(entry.name))
        outdated = {path for path in recorded.difference(*entry.outputs.values()) if not self._manifest.is_edited(path)}
        self._manifest.changes.add(entry.name, entry.source, [*staged.files, *outdated], is_new=not recorded)
        self._remove(outdated)
        for path, (_, sha256) in staged.files.items():
            self._manifest.add_file(entry.name, path, sha256)
        entry.outputs |= staged.outputs
        self._manifest.save(entry)
        # The images come first, so that no Markdown links to a missing one.
        for path in sorted(staged.files, key=lambda path: not path.startswith(f"{entry.name}{FILES_SUFFIX}/")):
            target = self._manifest.folder / path
            target.parent.mkdir(parents=True, exist_ok=True)
            staged.files[path][0].replace(target)

    def _remove(self, paths: Iterable[str]) -> None:
        """Remove an earlier job's outputs, which would pass for the current ones."""
        for path in sorted(paths):
            (self._manifest.folder / path).unlink(missing_ok=True)
            self._manifest.remove_file(path)

    def _check_is_ours(self, path: str) -> None:
        if self._manifest.is_edited(path):
            target = self._manifest.folder / path
            raise FileFailed(f"{target} was edited or is not a result. Move or delete it, then run the command again.")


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
