"""Names the files that stayed local by a guess, with the command that buys only them."""

import shlex
from collections.abc import Sequence
from itertools import accumulate
from typing import Any, Final

import click

from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.report.progress import Report, count

_TYPED_OPTIONS: Final = f"{__name__}.typed_options"
_NOT_REPEATED: Final = frozenset({"exclude", "prune", "force_prune", "as_json", "dry_run", "stdin_name"})
"""These do not bear on a named file's result. With ``--json``, the index would miss the change."""
MAX_PATH_CHARACTERS: Final = 160
"""For all paths in the command, which then fits on about three lines of a terminal."""


class RepeatableCommand(click.Command):
    """Keeps its options as they were typed. A purchase with other options would be paid for again by the next run."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        typed = list(args)
        rest = super().parse_args(ctx, args)
        values, _, given = self.make_parser(ctx).parse_args(typed)
        options = (one for one in given if isinstance(one, click.Option) and one.name not in _NOT_REPEATED)
        ctx.meta[_TYPED_OPTIONS] = {option.name: _spell(option, values[option.name]) for option in options}
        return rest


def _spell(option: click.Option, value: Any) -> list[str]:
    flag = option.opts[0]
    if option.is_flag:
        return [flag]
    return [word for one in (value if option.multiple else [value]) for word in (flag, one)]


def note_guessed_files(inputs: Sequence[Input], report: Report, *, dry_run: bool) -> None:
    """A dry run gives no command: outside their folder, the files would get other names in the output folder."""
    if not inputs:
        return
    for item in inputs:
        report.note(f"local     {item.shown}")
    them = "it" if len(inputs) == 1 else "them"
    reason = (
        f"{count(len(inputs), 'new file')} local, because a file that had to stay local is gone, "
        "and may have been moved and edited."
    )
    if dry_run:
        report.note(f"Would keep {reason} A real run gives the command that buys {them}.")
        return
    paths = [f"./{item.location}" if item.location.startswith("-") else item.location for item in inputs]
    lengths = accumulate(len(shlex.quote(path)) + 1 for path in paths)
    named = max(1, sum(length <= MAX_PATH_CHARACTERS for length in lengths))
    typed = dict(click.get_current_context().meta[_TYPED_OPTIONS])
    typed.pop("upload_local", None)
    if named == 1:
        typed.pop("mode", None)  # With one file, ``--mode real`` would also upload a long sheet.
    options = [word for words in typed.values() for word in words]
    report.note(f"Kept {reason} To buy {them}, leave out any that must stay local, and run:")
    report.note(f"  {shlex.join(['parsegate', 'parse', *paths[:named], *options, '--upload-local'])}")
    if named < len(paths):
        report.note(f"Add the other {len(paths) - named:,} from the list above. The shell's * can name many at once.")
