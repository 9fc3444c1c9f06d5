"""What ``--prune`` does with the results of the URLs that a run does not name.

It deletes none of them: ``xargs`` splits a list over several runs, and a link that works once is not named again.
"""

import os
from collections.abc import Sequence

from parsegate.cli.parse.record.manifest import Manifest, RecordedInput
from parsegate.cli.parse.report.progress import Report, count


def report_unnamed_urls(urls: Sequence[RecordedInput], manifest: Manifest, report: Report, *, dry_run: bool) -> None:
    """Count the results that are still there, and report those that the user has deleted, once."""
    remaining = []
    for url in urls:
        paths = sorted(manifest.files(url.name))
        if existing := [path for path in paths if os.path.lexists(manifest.folder / path)]:
            remaining.append(existing[0])
        elif paths:
            verb = "would prune" if dry_run else "pruned"
            report.say(f"{verb:<9} {url.label} -> {', '.join(map(report.output_path, paths))} (already deleted)")
            if not dry_run:
                _forget_files(url, paths, manifest)
    if remaining:
        example = report.output_path(remaining[0])
        report.say(
            f"Kept the results of {count(len(remaining), 'URL')} that this run does not name. To remove one, delete "
            f"all of its output files (such as {example}). The next run with --prune then reports it as pruned."
        )


def _forget_files(url: RecordedInput, paths: Sequence[str], manifest: Manifest) -> None:
    """The entry stays, so that the result is free if the URL is named again."""
    manifest.changes.add(url.name, url.source, paths)
    for path in paths:
        manifest.remove_file(path)
