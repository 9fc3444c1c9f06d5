"""Keeps the paid results in an output folder while a run replaces their files.

The folder may have the only copy of such a result, and another input may need it, as when files are renumbered. So a
result is set aside before the run writes anything, under a hidden name with an entry of its own. That survives a crash.
"""

import hashlib
import json
import math
import os
import posixpath
import shutil
from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from domain.errors import StoreUnavailable
from domain.job.page_sets import PageSet
from parsegate.cli.parse.record.manifest import KEPT_FOLDER, KEPT_SOURCE, Entry, Manifest
from parsegate.cli.parse.results.file_names import FORMATS


def find_paid_results(manifest: Manifest, name: str, content: str) -> list[Entry]:
    """Find the paid results of this content that are written under a name, or were set aside from there."""
    entries = filter(None, [manifest.by_name(name), *manifest.kept_from(name)])
    return [entry for entry in entries if entry.is_paid and entry.content == content and _has_files(manifest, entry)]


def _has_files(manifest: Manifest, entry: Entry) -> bool:
    return any(os.path.exists(manifest.folder / path) for kind in FORMATS for path in entry.outputs.get(kind, ()))


def would_lose_pages(paid: Entry, page_ranges: Mapping[str, Any]) -> bool:
    """Whether a paid result is of the whole document, and a selection leaves out some of its pages."""
    recorded = json.loads(paid.selection or "{}")
    is_whole = "target_pages" not in recorded and paid.parsed_pages < recorded.get("max_pages", math.inf)
    if not page_ranges or not is_whole:
        return False
    return bool(PageSet.selected_by({}).up_to(paid.parsed_pages) - PageSet.selected_by({"page_ranges": page_ranges}))


def set_aside(manifest: Manifest, entry: Entry) -> None:
    """Keep the unedited files of an entry's paid result.

    Raises:
        StoreUnavailable: that failed. The run ends, since going on could lose the result.
    """
    outputs = manifest.unedited_outputs(entry) if entry.is_paid else {}
    if outputs.keys().isdisjoint(FORMATS):
        return
    # The last part of the name stays, because the Markdown's links have it.
    unique = hashlib.sha256(f"{entry.job_id} {entry.name}".encode()).hexdigest()[:32]
    name = f"{KEPT_FOLDER}/{unique}/{posixpath.basename(entry.name)}"
    kept = manifest.by_name(name) or replace(entry, name=name, source=KEPT_SOURCE + entry.name, outputs={})
    for kind, paths in outputs.items():
        kept.outputs[kind] = [name + path.removeprefix(entry.name) for path in paths]
        for path, kept_path in zip(paths, kept.outputs[kind], strict=True):
            for sha256 in manifest.hashes(path):
                manifest.add_file(name, kept_path, sha256)
            try:
                _duplicate(manifest.folder / path, manifest.folder / kept_path)
            except OSError as error:
                raise StoreUnavailable(f"Cannot keep the result of {entry.label}: {error.strerror}.") from error
    manifest.save(kept)


def discard_replaced(manifest: Manifest, unserved: Collection[str], *, prune: bool) -> None:
    """Delete the results that were set aside, once their name has a result again or is pruned, and no input needs them.

    Args:
        unserved: the contents of this run's inputs that got no result.
        prune: a name without files counts as pruned, since the run that pruned it may have been killed.
    """
    for kept in manifest.kept():
        name = kept.source.removeprefix(KEPT_SOURCE)
        successor = manifest.by_name(name)
        others = (entry for entry in manifest.by_content(kept.content) if not entry.is_kept)
        is_needed = kept.content in unserved or any(not entry.is_paid or not entry.outputs for entry in others)
        is_replaced = bool(successor and successor.outputs) or (prune and not manifest.files(name))
        if is_replaced and not is_needed:
            manifest.remove(kept)
    in_use = {(manifest.folder / kept.name).parent for kept in manifest.kept()}
    for folder in set((manifest.folder / KEPT_FOLDER).glob("*")) - in_use:
        shutil.rmtree(folder, ignore_errors=True)


def _duplicate(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    target.unlink(missing_ok=True)
    try:
        os.link(source, target)
    except OSError:  # Some file systems have no hard links.
        with source.open("rb") as original, target.open("wb") as copy:
            shutil.copyfileobj(original, copy)
            copy.flush()
            os.fsync(copy.fileno())  # The original is replaced next.
