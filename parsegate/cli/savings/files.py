"""Counts the pages of files, and sets aside copies and the files that LlamaParse would not parse."""

import hashlib
import math
import os
import random
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, BinaryIO, Final

from domain.errors import DocumentRefused, RequestRejected
from domain.job.document_extensions import has_document_extension
from domain.job.documents import ENCODED_TEXT, LONG_SHEET, NON_DOCUMENT, PageCount
from domain.job.duplicates import work_key
from domain.job.local_kinds import LOCAL_KINDS, count_for_request
from domain.job.long_sheets import RequestTerms
from domain.job.page_sets import PageSet
from domain.job.routing import Unrouted, why_unrouted
from llamaparse.file_names import upload_name
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.savings.readers import Readers
from parsegate_local.examined_file import ExaminedFile
from parsegate_local.file_types.size_limit import LARGE_MAILBOX_ADVICE, size_refusal
from parsegate_local.file_types.text_kind import is_mailbox
from parsegate_local.pool import ParserInternalError, ParserPool

UNREAD_TYPE: Final = "LlamaParse does not read this type of file."
PROBE_BYTES: Final = 4096
"""Files of one size are first compared by this much of their middle, so that few are read in full."""


@dataclass(frozen=True, eq=False)
class CountedFile:
    """A file that can be priced.

    Args:
        selected: the pages that the request selects. Never empty.
        unrouted: why routing would send all of it to the provider, if that is known without classifying it.
        weight: how many files it stands for. More than 1 only in a sample of files.
    """

    input: Input
    count: PageCount
    selected: PageSet
    unrouted: Unrouted | None
    weight: float = 1.0

    @property
    def pages(self) -> int:
        return len(self.selected)


@dataclass
class Inventory:
    """What became of each input.

    Args:
        copies: for the name of each file that is the same work as an earlier one, that one's name.
        lookalikes: the files with an earlier one's bytes, but not its work. They may be billed, or come from a cache.
        left_out: for the name of each file that cannot be priced, the reason.
        encoded_text: the names of the files that are parsed locally in any case. They cost and save nothing.
        non_documents: the same for the files that `documents_only` keeps local.
        long_sheets: the same for the spreadsheets that LlamaParse would cut.
        other_types: the files in a folder that were skipped, because neither parser reads their type.
        private_keys: the keys in a folder, which were skipped too.
        unread: how many files there was no time for. The weights of `files` make up for them.
    """

    files: list[CountedFile] = field(default_factory=list)
    copies: dict[str, str] = field(default_factory=dict)
    lookalikes: set[Input] = field(default_factory=set)
    left_out: dict[str, str] = field(default_factory=dict)
    encoded_text: list[str] = field(default_factory=list)
    non_documents: list[str] = field(default_factory=list)
    long_sheets: list[str] = field(default_factory=list)
    other_types: Sequence[str] = ()
    private_keys: Sequence[str] = ()
    unread: int = 0

    @property
    def parsed_locally(self) -> dict[str, str]:
        """For the name of each file in `encoded_text`, `non_documents` and `long_sheets`, why it is not uploaded."""
        reasons = dict.fromkeys(self.encoded_text, LOCAL_KINDS[ENCODED_TEXT].warning)
        reasons |= dict.fromkeys(self.non_documents, LOCAL_KINDS[NON_DOCUMENT].warning)
        return reasons | dict.fromkeys(self.long_sheets, LOCAL_KINDS[LONG_SHEET].warning)


def count_files(
    readers: Readers,
    inputs: Sequence[Input],
    options: Mapping[str, Any],
    max_bytes: int,
    limit_s: float = math.inf,
    *,
    reuses_pages: bool = True,
    documents_only: bool = True,
) -> Inventory:
    """Count the pages of every distinct file, or of as large a random sample as `limit_s` allows.

    The sample is a priority sample (Duffield, Lund and Thorup, 2007), which is unbiased wherever it stops. Large files
    tend to come first, because they have most of the pages.
    """
    inventory = Inventory()
    usable = _usable_sizes(inputs, max_bytes, inventory)
    sizes = _distinct_sizes(
        readers, usable, options, inventory, reuses_pages=reuses_pages, documents_only=documents_only
    )
    lots = random.Random(0)  # noqa: S311 - the same files get the same answer
    priorities = {item: _importance(size) / (1 - lots.random()) for item, size in sizes.items()}
    ordered = sorted(sizes, key=priorities.__getitem__, reverse=True)
    count_one = partial(_count, readers.parsers, options, documents_only=documents_only)
    read = dict(readers.run("Reading files", count_one, ordered, limit_s=limit_s))
    inventory.unread = len(ordered) - len(read)
    threshold = priorities[ordered[len(read)]] if inventory.unread else 0.0
    for item, size in sizes.items():
        match read.get(item):
            case CountedFile() as file if file.count.kind == ENCODED_TEXT:
                inventory.encoded_text.append(item.shown)
            case CountedFile() as file if file.count.kind == NON_DOCUMENT:
                inventory.non_documents.append(item.shown)
            case CountedFile() as file if file.count.kind == LONG_SHEET:
                inventory.long_sheets.append(item.shown)
            case CountedFile() as file:
                unrouted = Unrouted.DUPLICATE if item in inventory.lookalikes else file.unrouted
                inventory.files.append(replace(file, unrouted=unrouted, weight=max(1.0, threshold / _importance(size))))
            case str() as problem:
                inventory.left_out[item.shown] = problem
    return inventory


def name_for_provider(parsers: ParserPool, item: Input) -> str:
    """Return the name under which a file is uploaded. Its extension decides the type, and so the work."""
    with suppress(OSError, ParserInternalError), open(item.location, "rb") as content:
        return upload_name(item.filename, lambda: parsers.detect_extension(content))
    return item.filename


def describe_read_error(error: OSError) -> str:
    return f"Cannot read it: {error.strerror}."


def describe_too_large(item: Input, max_bytes: int) -> str:
    """Say that a file exceeds the server's limit, and what to do if it is a mailbox."""
    problem = f"It is larger than {max_bytes // 10**6:,} MB (PARSEGATE_MAX_FILE_MB)."
    with suppress(OSError), open(item.location, "rb") as content:
        if is_mailbox(content, item.filename):
            return f"{problem} {LARGE_MAILBOX_ADVICE}"
    return problem


def _importance(size: int) -> float:
    """A file's weight in the sample.

    Pages grow more slowly than bytes, because the largest files are mostly pictures.
    """
    return math.sqrt(size)


def _usable_sizes(inputs: Sequence[Input], max_bytes: int, inventory: Inventory) -> dict[Input, int]:
    """Return the size of each file that has an acceptable one, and leave out the others."""
    sizes = {}
    for item in inputs:
        if item.is_url:
            inventory.left_out[item.shown] = "It is a URL. Download the file first."
            continue
        try:
            size = os.path.getsize(item.location)
        except OSError as error:
            inventory.left_out[item.shown] = describe_read_error(error)
            continue
        if not size:
            inventory.left_out[item.shown] = "The file is empty."
        elif size > max_bytes:
            inventory.left_out[item.shown] = describe_too_large(item, max_bytes)
        else:
            sizes[item] = size
    return sizes


def _distinct_sizes(
    readers: Readers,
    sizes: Mapping[Input, int],
    options: Mapping[str, Any],
    inventory: Inventory,
    *,
    reuses_pages: bool,
    documents_only: bool,
) -> dict[Input, int]:
    """Record the copies, and return the sizes of the other files. Without reuse, a copy is only a lookalike."""
    keys: dict[Input, object] = dict(sizes)
    for fingerprint in (_probe, _digest):
        occurrences = Counter(keys.values())
        alike = [item for item, key in keys.items() if occurrences[key] > 1]
        keys = {}
        with readers.progress("Looking for copies", len(alike)) as advance:
            for item in alike:
                # Counting the pages of an unreadable file reports the error.
                with suppress(OSError), open(item.location, "rb") as content:
                    keys[item] = fingerprint(content)
                advance(1)
    originals: dict[object, Input] = {}
    for item, digest in keys.items():
        if item.has_encoded_text() or (documents_only and item.is_non_document()):
            continue  # It is not uploaded, so its copy under a name such as .txt is paid for.
        work = work_key(str(digest), name_for_provider(readers.parsers, item), "", options, base_url="", tenant=None)
        original = originals.setdefault(work or item, item)
        if reuses_pages and original is not item:
            inventory.copies[item.shown] = original.shown
        elif originals.setdefault(digest, item) is not item:
            inventory.lookalikes.add(item)
    return {item: size for item, size in sizes.items() if item.shown not in inventory.copies}


def _probe(content: BinaryIO) -> object:
    size = content.seek(0, os.SEEK_END)
    content.seek(max(0, size - PROBE_BYTES) // 2)
    return size, hash(content.read(PROBE_BYTES))


def _digest(content: BinaryIO) -> object:
    return hashlib.file_digest(content, "sha256").digest()  # type: ignore[call-overload]


def _count(parsers: ParserPool, options: Mapping[str, Any], item: Input, *, documents_only: bool) -> CountedFile | str:
    """Count a file's pages, or return why it cannot be priced."""
    try:
        with open(item.location, "rb") as content:
            file = ExaminedFile(parsers, content, item.filename)
            count = count_for_request(file, RequestTerms(None, documents_only, options))
            if count.kind == "pdf" and count.guessed:
                return _why_unreadable(parsers, content, item.filename)
            if count.kind in LOCAL_KINDS and (refusal := size_refusal(content, item.filename)):
                return refusal
            if count.kind == NON_DOCUMENT and file.has_unknown_type:
                return UNREAD_TYPE
            if count.kind not in LOCAL_KINDS and not has_document_extension(name_for_provider(parsers, item)):
                return UNREAD_TYPE
    except OSError as error:
        return describe_read_error(error)
    except RequestRejected as error:
        is_media = error.reason == "not_priced"
        return "Audio and video are billed by the minute, not by the page." if is_media else str(error)
    except ParserInternalError as error:
        return f"Its pages could not be counted: {error}"
    wanted = PageSet.selected_by(options)
    # As on the server, a selection beyond an estimated end counts as one page.
    selected = wanted.up_to(count.pages) or wanted.first(1 if count.guessed else 0)
    if not selected:
        return "It has none of the selected pages."
    return CountedFile(item, count, selected, why_unrouted(count, options))


def _why_unreadable(parsers: ParserPool, content: BinaryIO, filename: str) -> str:
    try:
        parsers.parse(content, filename, max_pages=1)
    except DocumentRefused as error:
        if error.reason == "PDF_IS_PROTECTED":
            return "The PDF is password-protected."
    return "The PDF is damaged, so its pages cannot be counted."
