"""Combines the reasons for which an input stays local, with the flags that lift some of them."""

from __future__ import annotations

from collections.abc import Mapping

from parsegate.cli.parse.drive.comparison import Comparison
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.kept_local.local_choices import LocalChoices
from parsegate.cli.parse.kept_local.local_guesses import LocalGuesses
from parsegate.cli.parse.kept_local.local_only import LocalOnly
from parsegate.cli.parse.plan.planner import LocalInputs, Version
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.report.progress import Report
from parsegate.cli.parse.server.interface import Server


def find_local_inputs(
    server: Server,
    manifest: Manifest,
    drive: Comparison,
    versions: Mapping[Input, Version],
    local_only: LocalOnly,
    report: Report,
    user_id: str | None,
    *,
    dry_run: bool,
) -> LocalInputs:
    """Nothing lifts a tag. ``--upload-local`` lifts a choice and a guess, and ``--mode real`` only a choice."""
    on_server = local_only.ask_server(server)
    tagged = local_only.inputs
    untagged = {item: version for item, version in versions.items() if item not in tagged}
    # The server takes the job of a guess for a choice.
    choices = LocalChoices(manifest, server, drive, untagged, on_server - manifest.local_guesses.contents())
    choices.remember_gone_files()
    chosen = choices.find()
    if not dry_run:
        choices.remember(chosen, user_id)
    guessed = set()
    for item in untagged.keys() & LocalGuesses(manifest, drive).find(tagged, set(chosen)):
        if choices.has_paid_result(item):
            manifest.local_guesses.forget(item.source, untagged[item].content)
        else:
            guessed.add(item)
    if server.mode.has_upload_flag:
        return LocalInputs(tagged)
    kept = set() if server.mode.uploads_local else {item for item in chosen if not choices.has_paid_result(item)}
    for item in kept:
        report.chosen_local(item.shown)
    if server.mode.is_local_by_choice:
        return LocalInputs(tagged)
    for item in guessed:
        report.guessed_local(item.shown)
    kept |= guessed
    return LocalInputs(tagged, kept, {item for item in kept if untagged[item].content not in on_server}, guessed)
