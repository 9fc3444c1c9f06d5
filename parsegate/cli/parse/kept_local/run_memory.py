"""Connects a run's inputs and its output folder with `parsegate.cli.local_memory`."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, cached_property

from parsegate.cli.local_memory.choices import Choices
from parsegate.cli.local_memory.files import File, Spelling
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.log import Place
from parsegate.cli.local_memory.place_moves import OutputFolder
from parsegate.cli.local_memory.places import Places
from parsegate.cli.local_memory.server_choices import ServerChoices
from parsegate.cli.parse.inputs.finder import Finder, Input, source_of
from parsegate.cli.parse.kept_local.chosen_inputs import ChosenInputs
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.server.interface import Server


class RunMemory:
    """What is remembered about the inputs of ``parse`` or ``compare``.

    Args:
        contents: of the inputs that could be read.
        manifest: the output folder's record, or a temporary one unless the run `has_output_folder`.

    Attributes:
        files: for each input, and for each private key that was left out.
        unread: the inputs that are empty or unreadable.
        folders: the arguments that are folders, unless they are excluded.
    """

    def __init__(
        self,
        finder: Finder,
        inputs: Sequence[Input],
        contents: Mapping[Input, str],
        manifest: Manifest,
        *,
        has_output_folder: bool,
        dry_run: bool,
    ) -> None:
        self.home = HomeLog()
        self.has_output_folder = has_output_folder
        self.folders = [folder for folder in finder.folders if source_of(folder) not in finder.excluded]
        self._manifest = manifest
        self._record = manifest.log if has_output_folder else None
        self._dry_run = dry_run
        self.places = Places(self.home, self._record, dry_run=dry_run)
        self.unread = [item for item in inputs if item not in contents]
        self.files: dict[Input, File] = {}
        spelling = Spelling()
        for item in (*inputs, *finder.key_inputs):
            paths = spelling.paths_of(item.location) if item.source.startswith("/") else ()
            url = item.location if item.is_url else None
            self.files[item] = File(contents.get(item, ""), paths, item.is_url or item.source in finder.named, url)

    def make_places(self, exclude: Sequence[str]) -> None:
        """Record what the run names as places of the tag."""
        self.places.make(self.folders, [file for file in self.files.values() if file.paths], exclude)
        self._list_output_folder()

    def check_marks(self, inputs: Collection[Input]) -> dict[Input, str]:
        """Return the inputs that must not be parsed because a mark cannot be ruled out, each with the cause."""
        problems = self.places.check_marks(self.files[item] for item in inputs)
        return {item: problems[self.files[item]] for item in inputs if self.files[item] in problems} if problems else {}

    def find_placed(self, output: OutputFolder | None = None) -> dict[Input, Sequence[Place]]:
        """Return the inputs that are in a place. Only an output folder that outlasts the run can say `output`."""
        found = self.places.find(self.files.values(), self.folders, output if self.has_output_folder else None)
        self._list_output_folder()
        return {item: found[file] for item, file in self.files.items() if file in found} if found else {}

    def note_contents(self, tagged: Collection[Input]) -> None:
        self.places.note_contents({self.files[item] for item in tagged})

    def open(self, server: Server, user_id: str | None) -> OpenMemory:
        choices = Choices(
            ServerChoices(server.client, user_id),
            self.home,
            self._record,
            token_log=server.token_log,
            is_trial=server.is_trial,
            dry_run=self._dry_run,
            find_paid=cache(self._manifest.paid_contents),
        )
        return OpenMemory(self.files, self.places, choices, ChosenInputs(choices, self._manifest.places))

    def _list_output_folder(self) -> None:
        if self.has_output_folder and self.places.is_in_use:
            self.home.add_output_folder(self._manifest.folder)


@dataclass(frozen=True)
class OpenMemory:
    """A run's memory once it has a server."""

    files: Mapping[Input, File]
    places: Places
    choices: Choices
    chosen_inputs: ChosenInputs

    def has_become_local(self, item: Input) -> bool:
        """Whether another command, or a new mark, has made an input local since the run made its plan."""
        file = self._by_source[item.source]
        return self.places.is_placed_since(file) or self.choices.is_restricted_since(file)

    @cached_property
    def _by_source(self) -> dict[str, File]:
        """``compare`` gives each page of a file an input of its own."""
        return {item.source: file for item, file in self.files.items()}
