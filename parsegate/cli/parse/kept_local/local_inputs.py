"""Combines the reasons for which an input stays local, with the flags that lift some of them."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from domain.settings import Mode, Settings
from parsegate.cli.local_memory import notes
from parsegate.cli.local_memory.data_directories import pass_on_choice, pass_on_tag
from parsegate.cli.local_mode import chooses_local_mode
from parsegate.cli.parse.drive.comparison import Comparison
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.jobs.chosen_files import cancel_uploads
from parsegate.cli.parse.jobs.earlier_jobs import EarlierJobs
from parsegate.cli.parse.kept_local.local_choices import LocalChoices
from parsegate.cli.parse.kept_local.local_guesses import LocalGuesses
from parsegate.cli.parse.kept_local.local_only import LocalOnly
from parsegate.cli.parse.kept_local.run_memory import OpenMemory, RunMemory
from parsegate.cli.parse.plan.planner import LocalInputs, Version
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.report.progress import Report
from parsegate.cli.parse.server.interface import Server


@dataclass
class KeptLocal:
    """Finds a run's local inputs before its plan, and ends the choices that it lifts after its work.

    Nothing lifts a tag. ``--upload-local`` lifts a choice and a guess, and ``--mode real`` only a choice. A guess that
    stands for a tagged file is lifted only for a file that an argument names.

    Attributes:
        guessed: the inputs that stay local by a guess.
        opened: set by `find`.
    """

    manifest: Manifest
    drive: Comparison
    versions: Mapping[Input, Version]
    memory: RunMemory
    local_only: LocalOnly
    report: Report
    dry_run: bool
    guessed: Collection[Input] = ()
    opened: OpenMemory = field(init=False)
    _choices: LocalChoices = field(init=False)
    _has_told_all: bool = True
    _lifted_guesses: Collection[Input] = ()

    def tell_other_directories(self, settings: Settings, given: Mode | None) -> None:
        """Pass on the run's own tag or choice. Call it before the run opens its data directory's database."""
        if self.dry_run:
            return
        if self.local_only.has_tag:
            self._has_told_all = pass_on_tag(settings, self.local_only.contents, self.report.note)
        elif chooses_local_mode(given, settings):
            contents = {version.content for version in self.versions.values()} - self.manifest.paid_contents()
            pass_on_choice(settings, contents, given, self.report.note)

    def find(self, server: Server, earlier: EarlierJobs, user_id: str | None, *, is_routed: bool) -> LocalInputs:
        self.opened = self.memory.open(server, user_id)
        choices = self._choices = LocalChoices(self.manifest, server, self.drive, self.versions, self.opened)
        self.local_only.ask_server(server, choices.memory, choices.recorded.values(), is_routed=is_routed)
        tagged = self.local_only.inputs
        untagged = [item for item in self.versions if item not in tagged]
        chosen = choices.find(untagged)
        if not self.dry_run:
            choices.remember(chosen, [item for item in self.memory.unread if item not in tagged])
        if server.mode.given is Mode.LOCAL:
            earlier.forget(cancel_uploads(server.client, choices.memory.server.unsent_job_ids, self.report.note))
        guessed = self._guess(server, chosen)
        kept = set() if server.mode.uploads_local else set(chosen) - choices.with_paid_result(chosen)
        for item in kept:
            self.report.chosen_local(item.shown)
        if server.mode.is_local_by_choice:
            return LocalInputs(tagged)
        for item in guessed:
            self.report.guessed_local(item.shown)
        self.guessed = guessed
        kept |= guessed
        on_server = choices.memory.server.chosen_ns
        return LocalInputs(tagged, kept, {item for item in kept if self._content(item) not in on_server}, guessed)

    def end_choices(self, server: Server) -> None:
        """End what the run's flag has lifted, whether or not anything was bought.

        A trial ends nothing, and neither does a run that a switch to local mode has stopped.
        """
        if not server.mode.uploads_local or server.is_trial or server.mode.is_overtaken(server.client):
            return
        local = {*self.local_only.inputs, *self.guessed}
        inputs = [item for item in (*self.versions, *self.memory.unread) if item not in local]
        self._choices.end(inputs, self._lifted_guesses)

    def summarize(self, server: Server, planned: int) -> None:
        """Say what stays local, and how far that reaches. A dry run has only `planned` its local inputs."""
        number = self.report.kept_local_count + planned
        has_flag = server.mode.given is Mode.LOCAL and not self.local_only.has_tag
        is_at_home = has_flag and not self.opened.choices.has_failed_at_home
        has_output_folder = self.memory.has_output_folder
        note = self.report.note
        if has_flag:
            number -= sum(not self._choices.has_paid_result(item) for item in self._choices.already_paid)
        if number > 0 and server.mode.is_local:
            note(notes.describe_choice(number, covers_edits=has_output_folder or is_at_home))
        elif number > 0:
            note(notes.describe_kept(number))
        if not has_flag:
            return
        if number > 0 and not is_at_home and not self.dry_run:
            note(notes.describe_reach(has_output_folder=has_output_folder))
        if self._choices.already_paid:
            note(notes.describe_paid(len(self._choices.already_paid)))
        if self.memory.folders:
            note(notes.NEW_FILES)

    def summarize_tags(self, server: Server) -> None:
        if not self.dry_run or not self.local_only.has_tag:
            self.local_only.summarize(server, has_told_all=self._has_told_all)

    def _guess(self, server: Server, chosen: Collection[Input]) -> set[Input]:
        guessed = set()
        guesses = LocalGuesses(self.manifest, self.drive, self._choices.record, self.memory.places.gone_from_record)
        found = guesses.find(self.local_only.inputs, set(chosen))
        for item in self.versions.keys() & found:
            if self._choices.has_paid_result(item):
                self.manifest.forget_guess(item.source, self._content(item))
            else:
                guessed.add(item)
        if server.mode.has_upload_flag:
            named = {self._content(item) for item in guessed if self.memory.files[item].is_named}
            may_be_tagged = {item for item in guessed if self.manifest.tag_guesses.has(item.source)}
            self._lifted_guesses = {
                item for item in guessed if item not in may_be_tagged or self._content(item) in named
            }
        return guessed.difference(self._lifted_guesses)

    def _content(self, item: Input) -> str:
        return self.versions[item].content
