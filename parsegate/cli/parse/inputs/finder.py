"""Expands the command's arguments into the documents to parse."""

import glob
import os
import posixpath
import re
import shutil
import stat
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from hashlib import file_digest, sha256
from pathlib import Path
from typing import BinaryIO, Final
from urllib.parse import unquote, urlsplit

from domain.config.sources import redact_url
from domain.errors import StoreUnavailable
from parsegate.cli.formatting import pluralize
from parsegate.cli.local_memory.files import URL_SOURCE
from parsegate.cli.parse.inputs.document_types import has_readable_type, is_clutter
from parsegate.cli.parse.inputs.exclude_patterns import ExcludePatterns, describe_excluded
from parsegate.cli.parse.inputs.private_keys import is_private_key, key_warning
from parsegate.cli.parse.inputs.unpaid_results import UnpaidResults
from parsegate.cli.parse.record.manifest import STATE_FOLDER, Manifest, filename_of
from parsegate.runtime.data_folder import is_internal
from parsegate_local.file_types.encoded_text import detect_encoded_text
from parsegate_local.file_types.file_kind import file_kind, file_suffix
from parsegate_local.file_types.non_documents import detect_non_document
from parsegate_local.pool import ParserPool

STDIN: Final = "-"
OTHER_TYPE: Final = "Parsegate does not parse this type of file."
PRIVATE_KEY: Final = "It is a private key."
MAX_NAMED_TYPES: Final = 5
"""More would not fit on the one line that counts the skipped files."""
QUERY_HASH_DIGITS: Final = 12
_URL: Final = re.compile(r"(https?|s3)://", re.IGNORECASE)
_WILDCARD: Final = re.compile(r"[*?\[]")
_MAGIC: Final = {b"\x89PNG": "png", b"\xff\xd8\xff": "jpg", b"GIF8": "gif", b"RIFF": "webp", b"{\\rtf": "rtf"}
_EXTENSIONS: Final = {"text": "txt"} | {kind: kind for kind in ("pdf", "tiff", "html", "docx", "xlsx", "pptx")}


@dataclass(frozen=True, slots=True)
class Input:
    """A document to parse.

    Args:
        shown: its name in messages.
        source: identifies it across runs: an absolute path, or a hash of a URL, which may hold a secret.
        label: its path in the input tree, which the output folder mirrors.
        location: the path or URL to read it from.
    """

    shown: str
    source: str
    label: str
    location: str

    @property
    def is_url(self) -> bool:
        return self.source.startswith(URL_SOURCE)

    @property
    def filename(self) -> str:
        return filename_of(self.label)

    def has_encoded_text(self) -> bool:
        """Whether the server parses this file locally unless the mode is real. False for a URL or unreadable file."""
        return self._detect(detect_encoded_text)

    def is_non_document(self) -> bool:
        """Whether `documents_only` keeps this file from being uploaded. False for a URL or an unreadable file."""
        return self._detect(detect_non_document)

    def _detect(self, detect: Callable[[BinaryIO, str], bool]) -> bool:
        if self.is_url:
            return False
        try:
            with open(self.location, "rb") as content:
                return detect(content, self.filename)
        except OSError:
            return False


class Finder:
    """Finds the inputs of ``parse``, ``quote`` and ``compare``.

    It never returns the output folder's results or the files of a data folder, which include secrets.

    Attributes:
        other_types: the files that it left out because neither parser reads their type.
        key_inputs: the private keys that it left out, which are all but those that an argument names.
        unpaid_results: the results in other output folders that it left out. See `UnpaidResults`.
        excluded: the `Input.source` of these keys and results, and of each file, folder and URL that ``--exclude``
            left out.
        named: the source of each argument.
        folders: the arguments that are folders.
        unreadable: the paths that are missing or could not be examined, apart from dead links.
        pattern_roots: the absolute folders in which patterns start.
        base: the folder in which the labels start.

    Args:
        manifest: of the output folder. Without one, standard input cannot be read.
        fail: called with a name and a message for each argument or file that cannot be used.
        note: called with a message about what is left out.
        exclude: the patterns of ``--exclude``. Warnings about them go to standard error.
        warns_of_patterns: False leaves those warnings out.
        keeps_results: also return the unpaid results. This is for a command that uploads nothing.
    """

    def __init__(
        self,
        manifest: Manifest | None,
        data_dir: Path,
        fail: Callable[[str, str], None],
        note: Callable[[str], None],
        exclude: Sequence[str] = (),
        *,
        warns_of_patterns: bool = True,
        keeps_results: bool = False,
    ) -> None:
        self.other_types: list[str] = []
        self.key_inputs: list[Input] = []
        self.unpaid_results: list[str] = []
        self.excluded: set[str] = set()
        self.named: set[str] = set()
        self.folders: list[str] = []
        self.unreadable: list[str] = []
        self.pattern_roots: set[str] = set()
        self.base = ""
        self._manifest = manifest
        self._data_dir = data_dir.resolve()
        self._fail = fail
        self._note = note
        self._exclude = ExcludePatterns(exclude)
        self._warns_of_patterns = warns_of_patterns
        self._keeps_results = keeps_results
        self._visited: set[str] = set()
        self._named_keys: list[str] = []

    @property
    def private_keys(self) -> list[str]:
        """The paths of `key_inputs`."""
        return [item.location for item in self.key_inputs]

    def find(self, arguments: Sequence[str], stdin_name: str | None = None) -> list[Input]:
        """Return each document once. Labels are relative to the deepest folder that contains every argument.

        Raises:
            click.BadParameter: a pattern of ``--exclude`` is a list of patterns.
        """
        others: list[Input] = []
        files: dict[str, str] = {}
        roots: set[str] = set()
        for argument in dict.fromkeys(arguments):
            if argument == STDIN and self._manifest is not None:
                others.append(_read_stdin(self._manifest.scratch, stdin_name))
            elif _URL.match(argument):
                others.extend(self._url(argument))
            else:
                root, paths = self._expand(argument)
                if os.path.isdir(argument):
                    self.folders.append(argument)
                for start in paths:
                    typed = root if is_pattern(argument) else argument
                    is_excluded = self._exclude.check_argument(typed)
                    if is_excluded:
                        self.excluded.add(source_of(start))
                        roots.add(os.path.abspath(root))  # The results of the others keep their places.
                        continue
                    for path in self._files(start, root or "."):
                        roots.add(os.path.abspath(root))
                        files.setdefault(source_of(path), path)
        self._exclude.reject_lists()
        if self.excluded:
            self._note(describe_excluded(self.excluded))
        self.base = os.path.commonpath(roots) if roots else ""
        self.named = set(map(source_of, arguments))
        found = [Input(path, source, os.path.relpath(path, self.base), path) for source, path in files.items()]
        found = self._without_private_keys(self._without_unpaid_results(found))
        self._named_keys += [item.shown for item in others if not item.is_url and is_private_key(item.location)]
        documents = self._without_other_types(found)
        if self._warns_of_patterns:
            self._exclude.warn()
        return documents + others

    def warn_of_named_keys(self) -> None:
        """Warn of each private key among the inputs that `find` returned."""
        for name in self._named_keys:
            self._note(key_warning(name))

    def _without_unpaid_results(self, files: Sequence[Input]) -> list[Input]:
        if self._keeps_results:
            return list(files)
        results = UnpaidResults(self._manifest)
        kept = []
        for item in files:
            try:
                is_result = results.includes(item.location)
            except StoreUnavailable as error:
                self.unreadable.append(item.location)
                self._fail(item.shown, str(error))
                continue
            if is_result:
                self.unpaid_results.append(item.location)
                self.excluded.add(item.source)
            else:
                kept.append(item)
        for note in results.describe():
            self._note(note)
        return kept

    def _without_private_keys(self, files: Sequence[Input]) -> list[Input]:
        kept = []
        for item in files:
            if not is_private_key(item.location):
                kept.append(item)
            elif item.source in self.named:
                kept.append(item)
                self._named_keys.append(item.shown)
            else:
                self.key_inputs.append(item)
                self.excluded.add(item.source)
                self._note(f"Left out {item.shown}, which is a private key.")
        return kept

    def _without_other_types(self, files: Sequence[Input]) -> list[Input]:
        documents = []
        with closing(ParserPool(max_children=1)) as parsers:
            for item in files:
                if item.source in self.named or has_readable_type(item.location, parsers):
                    documents.append(item)
                else:
                    self.other_types.append(item.location)
        if self.other_types:
            self._note(_describe_other_types(self.other_types))
        return documents

    def _expand(self, argument: str) -> tuple[str, list[str]]:
        """Return the folder that an argument starts from, and its paths."""
        if not is_pattern(argument):
            return argument if os.path.isdir(argument) else os.path.dirname(argument), [argument]
        root, pattern = os.path.split(os.path.expanduser(argument))
        while _WILDCARD.search(root) and not os.path.isdir(root):
            root, parent = os.path.split(root)
            pattern = os.path.join(parent, pattern)
        self.pattern_roots.add(os.path.abspath(root))
        parts = pattern.split("/")
        found = (match for match in sorted(_glob(root or ".", parts)) if not _is_unwanted_clutter(match, parts))
        matches = [os.path.join(root, match) for match in found]
        if not matches:
            self._fail(argument, "No file matches this pattern.")
        kept = [path for path in matches if not self._is_within_skipped(path, root or ".")]
        is_root_excluded = self._exclude.check_argument(root)
        if not is_root_excluded:
            for folder in {root, *map(os.path.dirname, kept)}:
                self._note_hidden(folder or ".", root or ".")
        return root, kept

    def _note_hidden(self, folder: str, root: str) -> None:
        """Let a folder's hidden files count as matches of ``--exclude``."""
        if not self._exclude.unmatched:
            return
        with suppress(OSError):
            for name in filter(is_clutter, os.listdir(folder)):
                self._exclude.note_hidden(os.path.join(folder, name), root)

    def _is_within_skipped(self, path: str, root: str) -> bool:
        below = Path(os.path.relpath(path, root))
        paths = [os.path.join(root, part) for part in (below, *below.parents)[:-1]]
        if not any(self._is_skipped(one, root) for one in paths):
            return False
        for folder in paths[1:]:
            self._exclude.check_found(folder, root)  # Its pattern counts, even if another matched the file first.
        return True

    def _is_skipped(self, path: str, root: str) -> bool:
        """Whether a path that was found, rather than named, is excluded, Parsegate's own or a folder of results."""
        is_excluded = self._exclude.check_found(path, root)
        if is_excluded:
            self.excluded.add(source_of(path))
            return True
        if not os.path.isdir(os.path.join(path, STATE_FOLDER)):
            return is_internal(Path(source_of(path)), self._data_dir)
        real = os.path.realpath(path)
        is_own_output = self._manifest is not None and real == str(self._manifest.folder)
        if not is_own_output and real not in self._visited:
            self._note(f"Skipping {path}, which holds the results of another run. Name it to parse its files.")
        self._visited.add(real)
        return True

    def _files(self, start: str, root: str) -> Iterator[str]:
        """Yield a file, or the files below a folder, in name order."""
        pending = [start]
        while pending:
            path = pending.pop()
            source = Path(source_of(path))
            if is_internal(source, self._data_dir) or (self._manifest is not None and self._manifest.is_output(source)):
                continue
            try:
                mode = os.stat(path).st_mode
                if stat.S_ISDIR(mode):
                    pending.extend(reversed(self._children(path, start, root)))
                elif stat.S_ISREG(mode):
                    yield path
                else:
                    advice = "" if self._manifest is None else " To read a pipe, pass - and use standard input."
                    self._fail(path, f"Not a regular file.{advice}")
            except OSError as error:
                is_dead_link = os.path.islink(path) and not os.path.exists(path)
                if not is_dead_link:
                    self.unreadable.append(path)
                self._fail(path, f"Cannot read it: {error.strerror}.")

    def _children(self, folder: str, start: str, root: str) -> list[str]:
        real, top = Path(folder).resolve(), Path(start).resolve()
        # A link into the tree would repeat files, and a link to a parent would pull in the tree's surroundings.
        leads_back = folder != start and os.path.islink(folder) and (top in real.parents or real in top.parents)
        if leads_back or str(real) in self._visited:
            return []
        self._visited.add(str(real))
        self._note_hidden(folder, root)
        paths = (os.path.join(folder, name) for name in sorted(os.listdir(folder)) if not is_clutter(name))
        return [path for path in paths if not self._is_skipped(path, root)]

    def _url(self, url: str) -> Iterator[Input]:
        try:
            parts = urlsplit(url)
            digest = sha256(url.encode()).hexdigest()
        except ValueError:
            self._fail(redact_url(url), "Invalid URL.")
            return
        path = _url_path(url)
        is_excluded = self._exclude.check_argument(path)
        if is_excluded:
            self.excluded.add(URL_SOURCE + digest)
            return
        name = posixpath.basename(path.rstrip("/")) or parts.hostname or "document"
        yield Input(_show_url(url), URL_SOURCE + digest, name, url)


def _show_url(url: str) -> str:
    """Mask a URL's secrets. A hash of the query tells apart the URLs that differ only in that."""
    query = urlsplit(url).query
    if not query:
        return redact_url(url)
    return f"{redact_url(url)}#{sha256(query.encode()).hexdigest()[:QUERY_HASH_DIGITS]}"


def _url_path(url: str) -> str:
    """The part of a URL that names its file."""
    parts = urlsplit(url)
    return url if parts.scheme == "s3" else unquote(parts.path)  # An S3 key is not encoded.


def _describe_other_types(paths: Sequence[str]) -> str:
    types = [suffix or "no extension" for suffix, _ in Counter(map(file_suffix, paths)).most_common()]
    named = ", ".join(types[:MAX_NAMED_TYPES]) + (" and others" if len(types) > MAX_NAMED_TYPES else "")
    return f"Skipped {pluralize(len(paths), 'file')} of a type that Parsegate does not parse ({named})."


def _read_stdin(scratch: Path, name: str | None) -> Input:
    path = scratch / "stdin"
    with path.open("wb") as file:
        shutil.copyfileobj(sys.stdin.buffer, file)
    if name := os.path.basename(name or ""):
        return Input("standard input", f"stdin:{name}", name, str(path))
    # Without a name, other content is another document, whose result must not replace this one's.
    with path.open("rb") as file:
        digest = file_digest(file, "sha256").hexdigest()
    unnamed = Input("standard input", f"stdin:/{digest}", "stdin", str(path))
    if unnamed.has_encoded_text():
        return unnamed  # As stdin.txt, it would be uploaded.
    return replace(unnamed, label=f"stdin.{_guess_extension(path)}")


def is_pattern(argument: str) -> bool:
    """Whether an argument has wildcards. An existing name is never a pattern."""
    return not os.path.lexists(argument) and _WILDCARD.search(argument) is not None


def source_of(path: str) -> str:
    """The absolute path, with links resolved except for the file itself, which gets a result under its own name."""
    folder, name = os.path.split(path)
    return os.path.normpath(os.path.join(os.path.realpath(folder), name))


def _is_unwanted_clutter(match: str, pattern: Sequence[str]) -> bool:
    """Whether a match is clutter or lies in some. A pattern can ask for that, as ``.*`` does."""
    wanted = [part for part in pattern if is_clutter(part)]
    return any(is_clutter(name) and not any(fnmatchcase(name, part) for part in wanted) for name in Path(match).parts)


def _glob(root: str, parts: list[str]) -> Iterator[str]:
    """Like a recursive `glob.iglob`, but ``**`` follows no links, whose loops would take exponential time."""
    if "**" not in parts:
        yield from glob.iglob("/".join(parts), root_dir=root)
        return
    at = parts.index("**")
    for top in glob.iglob("/".join(parts[:at]), root_dir=root) if at else ["."]:
        if parts[at + 1 :] in ([], [""], ["*"]):
            yield top  # the whole folder
            continue
        for folder, subfolders, _ in os.walk(os.path.join(root, top)):
            subfolders[:] = [name for name in subfolders if not is_clutter(name)]
            for match in _glob(folder, parts[at + 1 :]):
                yield os.path.relpath(os.path.join(folder, match), root)


def _guess_extension(path: Path) -> str:
    """Guess a file's extension from its content. The provider detects a file's type from its extension."""
    with path.open("rb") as file:
        head = file.read(16)
        kind = file_kind(file, "")
    return next((name for magic, name in _MAGIC.items() if head.startswith(magic)), _EXTENSIONS.get(kind, "bin"))
