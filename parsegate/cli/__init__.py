"""The ``parsegate`` command. Subcommands are imported on use, so that ``--help`` stays fast."""

import errno
import importlib
import os
import sys
from dataclasses import dataclass
from typing import Final

from parsegate.name_clashes import exit_on_name_clash
from parsegate.windows import exit_on_windows

exit_on_windows()
exit_on_name_clash()

import click
from click.shell_completion import CompletionItem

from domain.errors import ParsegateError
from parsegate.cli.formatting import sentence
from parsegate.cli.loading import load_on_use, loading_modules
lazy import parsegate_client
lazy from domain.settings import check_safeguards
lazy from parsegate.cli.connection import describe_error

STDOUT_ERRNOS: Final = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO})
"""These errors can only come from standard output, because other files and sockets handle their own."""


@dataclass(frozen=True)
class LazyCommand:
    """A command's module in this package, its name there, and its one-line help."""

    module: str
    name: str
    help: str


COMMAND_GROUPS: Final = {
    "Everyday commands": {
        "parse": LazyCommand("parse.command", "parse", "Parse files, folders and URLs, or print one result."),
        "quote": LazyCommand("commands.money", "quote", "Show what files cost, and what routing saves."),
        "up": LazyCommand("commands.run", "up", "Run the gateway, workers and scheduler in one process."),
        "jobs": LazyCommand("commands.jobs", "jobs", "List, show, wait for, cancel, retry and delete jobs."),
        "budget": LazyCommand("commands.budget", "budget", "Show, set or remove budgets."),
        "usage": LazyCommand("commands.money", "usage", "Report costs by day, month, tenant, user, tag or tier."),
    },
    "Try it out": {
        "demo": LazyCommand("commands.demo", "demo", "Parse the bundled samples with the simulator."),
        "compare": LazyCommand(
            "compare.command", "compare", "Compare the local parser with LlamaParse on sampled pages."
        ),
        "simulator": LazyCommand("commands.run", "simulator", "Run a LlamaCloud-compatible simulator."),
        "live-check": LazyCommand("commands.live_check", "live_check", "Test the real provider (billable)."),
    },
    "Work with a server": {
        "submit": LazyCommand("commands.client", "submit", "Submit documents for parsing."),
        "result": LazyCommand("commands.result", "result", "Print a job's result, or save its files."),
        "token": LazyCommand("commands.operate", "token", "Create, list and revoke API tokens."),
        "tenant": LazyCommand("commands.tenant", "tenant", "Delete a tenant's data."),
        "mode": LazyCommand("commands.client", "mode", "Show or set the mode: real, local or hybrid."),
        "limits": LazyCommand("commands.limits", "limits", "Show or set the rate limits for provider calls."),
        "sent": LazyCommand("commands.sent", "sent", "List the files that were uploaded to LlamaParse."),
        "storage": LazyCommand("commands.storage", "storage", "Show each tenant's storage and quota."),
    },
    "Find and fix problems": {
        "doctor": LazyCommand("commands.doctor", "doctor", "Check settings and dependencies."),
        "local": LazyCommand("commands.local", "local", "Keep folders and files from being uploaded."),
        "audit": LazyCommand("commands.audit", "audit", "Show changes to budgets, modes, limits and tokens."),
        "drifts": LazyCommand("commands.drifts", "drifts", "List and explain billing discrepancies."),
        "webhooks": LazyCommand("commands.webhooks", "webhooks", "Inspect callbacks and rejected webhooks."),
        "dead-letters": LazyCommand("commands.dead_letters", "dead_letters", "Inspect, replay or drop dead letters."),
    },
    "Deploy": {
        "gateway": LazyCommand("commands.run", "gateway", "Run only the HTTP gateway."),
        "worker": LazyCommand("commands.run", "worker", "Run only workers."),
        "clock": LazyCommand("commands.run", "clock", "Run only the scheduler."),
        "db": LazyCommand("commands.operate", "db", "Migrate or import a database, or mark it as restored."),
        "secrets": LazyCommand("commands.secrets", "secrets", "Show signing secrets and rotate the secret key."),
        "completion": LazyCommand("commands.completion", "completion", "Print a shell completion script."),
    },
}
"""The commands under their headings in ``--help``."""
COMMANDS: Final = {name: command for group in COMMAND_GROUPS.values() for name, command in group.items()}
UPLOADING_COMMANDS: Final = frozenset(
    {"parse", "submit", "compare", "live-check", "jobs retry", "jobs redo", "up", "gateway", "worker", "clock"}
)
"""These can make the provider get a document, so they stop on a misspelt safeguard."""
WORKING_COMMANDS: Final = UPLOADING_COMMANDS | {"demo", "simulator"}
"""These pay or serve. An upgrade may replace the files while they work, so they load their code before."""
HELP_OPTIONS: Final = ("-h", "--help")


def _runs_one_of(commands: frozenset[str], args: list[str]) -> bool:
    """Whether the arguments run one of these commands, and do not just ask for its help."""
    if any(option in args for option in HELP_OPTIONS):
        return False
    words = [word for word in args if word != "--"]
    return " ".join(words[:1]) in commands or " ".join(words[:2]) in commands


class LazyGroup(click.Group):
    """A group that loads a command only when it is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        lazy = COMMANDS.get(cmd_name)
        if lazy is None:
            return None
        with loading_modules():
            command = getattr(importlib.import_module(f"{__name__}.{lazy.module}"), lazy.name)
        assert isinstance(command, click.Command)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Check the safeguards before one of the `UPLOADING_COMMANDS` runs."""
        resolved = super().resolve_command(ctx, args)
        if _runs_one_of(UPLOADING_COMMANDS, args) and not ctx.resilient_parsing:
            check_safeguards()
        return resolved

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Complete the commands without loading them."""
        names = [CompletionItem(name, help=lazy.help) for name, lazy in COMMANDS.items() if name.startswith(incomplete)]
        return names + click.Command.shell_complete(self, ctx, incomplete)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands by purpose, without loading them."""
        width = max(map(len, COMMANDS))
        for heading, commands in COMMAND_GROUPS.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), lazy.help) for name, lazy in commands.items()])


@click.group(cls=LazyGroup, context_settings={"help_option_names": list(HELP_OPTIONS)})
@click.version_option(package_name="parsegate")
def cli() -> None:
    """Parsegate is a gateway for LlamaParse. It enforces budgets and rate limits, and recovers from failures without
    losing a document or paying for it twice.

    Example: parsegate up --simulator
    """


def main() -> None:
    """Run the command line and print any error as one line on standard error.

    Exits with status 2 for a usage error and 1 for a failure.
    """
    if not _runs_one_of(WORKING_COMMANDS, sys.argv[1:]):
        load_on_use()
    try:
        status = cli.main(standalone_mode=False)
        sys.stdout.flush()
        sys.exit(status if isinstance(status, int) else 0)
    except click.exceptions.NoArgsIsHelpError as error:
        error.show()
        sys.exit(2)
    except click.UsageError as error:
        hint = f" See '{error.ctx.command_path} --help'." if error.ctx is not None else ""
        # Click puts each choice on its own line.
        _print_error(f"{sentence(' '.join(error.format_message().split()))}{hint}")
        sys.exit(2)
    except click.ClickException as error:
        _print_error(error.format_message())
        sys.exit(1)
    except click.Abort, KeyboardInterrupt:
        _print_error("Aborted.")
        sys.exit(130)
    except ParsegateError as error:
        _print_error(str(error))
        sys.exit(1)
    except BrokenPipeError:
        # The process reading our output has exited, so exit silently.
        _discard_stdout()
        sys.exit(1)
    except Exception as error:  # noqa: BLE001 - reported in one line
        _print_error(_describe_other_error(error))
        sys.exit(1)


def _describe_other_error(error: Exception) -> str:
    if isinstance(error, parsegate_client.ParsegateError):
        return describe_error(error)
    if os.environ.get("PARSEGATE_DEBUG"):
        raise error
    if isinstance(error, OSError) and error.errno in STDOUT_ERRNOS:
        _discard_stdout()
        return f"Cannot write to standard output: {error.strerror}."
    return f"Unexpected {type(error).__name__}: {sentence(error)} Set PARSEGATE_DEBUG=1 for a traceback."


def _discard_stdout() -> None:
    """Redirect standard output to the null device, because Python flushes it again at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _print_error(text: str) -> None:
    print(f"parsegate: {text}", file=sys.stderr, flush=True)
