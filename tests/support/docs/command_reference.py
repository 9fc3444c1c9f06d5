"""Generates `docs/commands.md` from the commands' own help."""

import inspect
from collections.abc import Iterator
from typing import Final

import click

from parsegate.cli import cli
from tests.support.docs.reference_tables import NOTE

INTRODUCTION: Final = """\
# Commands

```bash
parsegate jobs list --state failed --since 7d
parsegate jobs retry 0b9f   # the first four digits of a job id are enough
```

Every command has `--help` with an example. The exit status is 1 for a failure and 2 for incorrect
usage. `PARSEGATE_DEBUG=1` shows tracebacks, and the logs of a command's own server.

Most commands call the gateway at `PARSEGATE_URL` with `PARSEGATE_TOKEN`. Next to a running `parsegate up`, they find
both in the data directory. Those that only read also work without a server, except `dead-letters`. `token`, `secrets`,
`db`, `doctor` and `live-check` need the server's own settings.

With `parse`, `compare` and `up`, `--simulator` starts the simulator. Other commands that have this option use the
[trial's data](trials.md) with it.

If an abbreviated id matches several jobs, the command lists them and changes nothing. Over HTTP, use
`GET /v1/documents?id_prefix=0b9f`.

Names are read in any case, with spaces, hyphens or underscores. An amount is `5`, `'$5'`, `8000credits` or `unlimited`;
a thousands comma needs its unit, as in `'$1,000'`, and `1.000` is refused as ambiguous. A rate is `50/10`, `10/s` or
`20/min`. A duration is `90s`, `30m`, `12h`, `7d` or `2 weeks`. A time is `18:00`, `tomorrow`, `2027-01-31 18:00` or
`2027-01-31T17:00:00Z`. Without an offset it is in `PARSEGATE_BUDGET_TIMEZONE`, and a last day is included.
Settings, the API and the dashboard read values in the same way, but a point in a setting or a JSON number always marks
decimals. LlamaParse's `options` keep their exact spelling.
"""
MIN_COMMANDS_SHARING: Final = 3
"""An option that this many commands describe in the same words is described once, at the top."""


def commands_page() -> str:
    """Render the page: the shared options, then each command with its own."""
    commands = [(path, command) for path, command in commands_of(cli) if not isinstance(command, click.Group)]
    lines = [_option_line(option) for _, command in commands for option in _options(command)]
    shared = [line for line in dict.fromkeys(lines) if lines.count(line) >= MIN_COMMANDS_SHARING]
    sections = [_section(path, command, shared) for path, command in commands]
    return f"{NOTE}{INTRODUCTION}\n## Shared options\n\n{''.join(shared)}{''.join(sections)}"


def commands_of(group: click.Group, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], click.Command]]:
    """Yield every command with the words that name it. A group follows its commands."""
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        assert command is not None
        if isinstance(command, click.Group):
            yield from commands_of(command, (*path, name))
        yield (*path, name), command


def _section(path: tuple[str, ...], command: click.Command, shared: list[str]) -> str:
    """Render a command's help without its example. Of a shared option, only the name is given."""
    context = click.Context(command)
    usage = [f"parsegate {' '.join(path)}"]
    usage += [piece for parameter in command.params for piece in parameter.get_usage_pieces(context)]
    usage += [f"{option.opts[0]} {str(option.name).upper()}" for option in _options(command) if option.required]
    usage += [f"[{option.opts[0]}]" for option in _options(command) if _option_line(option) in shared]
    blocks = [f"## `{usage[0]}`"]
    if len(usage) > 1:
        blocks.append(f"`{' '.join(usage)}`")
    for paragraph in inspect.cleandoc(command.help or "").split("\n\n"):
        if not paragraph.startswith("Example:"):
            blocks.append(_escaped(" ".join(paragraph.split())))
    if own := [line for line in map(_option_line, _options(command)) if line not in shared]:
        blocks.append("".join(own).rstrip())
    return "".join(f"\n{block}\n" for block in blocks)


def _options(command: click.Command) -> list[click.Option]:
    return [option for option in command.params if isinstance(option, click.Option) and not option.hidden]


def _option_line(option: click.Option) -> str:
    """Render an option as a list item, with the words of `--help`."""
    record = option.get_help_record(click.Context(click.Command(None)))
    assert record is not None
    usage = record[0].replace(" RANGE", "")
    description = option.help or ""
    extra = option.get_help_extra(click.Context(click.Command(None)))
    if option.required:
        description += " Required."
    if "default" in extra:
        description += f" Default: `{extra['default']}`."
    if (maximum := getattr(option.type, "max", None)) is not None and "PORT" not in usage:
        description += f" At most {maximum:,}."
    return f"- `{usage}`: {_escaped(description)}\n"


def _escaped(text: str) -> str:
    """Keep Markdown from reading a pattern's asterisks as emphasis."""
    return text.replace("*", r"\*")
