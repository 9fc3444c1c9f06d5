"""The command ``parsegate``. Commands are loaded when they run, so that ``--help`` stays quick."""

from __future__ import annotations

import errno
import importlib
import os
import sys
from dataclasses import dataclass
from typing import Final

import click

from domain.errors import ParsegateError
from parsegate.cli.formatting import sentence

UNWRITABLE: Final = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO})
"""What goes wrong with standard output and no place else: files and sockets are guarded where they are used."""


@dataclass(frozen=True)
class Lazy:
    """Where a command is, and its one line of help."""

    module: str
    name: str
    help: str


COMMANDS: Final = {
    "demo": Lazy("parsegate.cli.commands.demo", "demo", "Parse the bundled samples with the simulator."),
    "up": Lazy("parsegate.cli.commands.run", "up", "Run the gateway, workers and scheduler in one process."),
    "gateway": Lazy("parsegate.cli.commands.run", "gateway", "Run only the HTTP gateway."),
    "worker": Lazy("parsegate.cli.commands.run", "worker", "Run only workers."),
    "clock": Lazy("parsegate.cli.commands.run", "clock", "Run only the scheduler."),
    "simulator": Lazy("parsegate.cli.commands.run", "simulator", "Run a LlamaCloud-compatible simulator."),
    "submit": Lazy("parsegate.cli.commands.client", "submit", "Submit documents for parsing."),
    "quote": Lazy("parsegate.cli.commands.money", "quote", "Show what documents would cost."),
    "jobs": Lazy("parsegate.cli.commands.jobs", "jobs", "List, inspect, cancel, retry and delete jobs."),
    "result": Lazy("parsegate.cli.commands.result", "result", "Print a job's result, or save its files."),
    "budget": Lazy("parsegate.cli.commands.money", "budget", "Show or set budgets."),
    "usage": Lazy("parsegate.cli.commands.money", "usage", "Report costs by day, tenant, user, tag or tier."),
    "drifts": Lazy("parsegate.cli.commands.drifts", "drifts", "List and explain billing discrepancies."),
    "limits": Lazy("parsegate.cli.commands.limits", "limits", "Show or set the rate limits for provider calls."),
    "mode": Lazy("parsegate.cli.commands.client", "mode", "Show or set the mode: real, mock or hybrid."),
    "webhooks": Lazy("parsegate.cli.commands.webhooks", "webhooks", "Inspect callbacks and rejected webhooks."),
    "dead-letters": Lazy(
        "parsegate.cli.commands.dead_letters", "dead_letters", "Inspect, replay or drop dead letters."
    ),
    "token": Lazy("parsegate.cli.commands.operate", "token", "Create, list and revoke API tokens."),
    "audit": Lazy("parsegate.cli.commands.audit", "audit", "Show changes to budgets, modes, limits and tokens."),
    "secrets": Lazy("parsegate.cli.commands.secrets", "secrets", "Show signing secrets and rotate the secret key."),
    "db": Lazy("parsegate.cli.commands.operate", "db", "Migrate the database, or mark it as restored."),
    "doctor": Lazy("parsegate.cli.commands.doctor", "doctor", "Check settings and dependencies."),
    "live-check": Lazy("parsegate.cli.commands.live_check", "live_check", "Test the real provider (billable)."),
}


class LazyGroup(click.Group):
    """A group that loads a command only when it is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Every command, in the order of `COMMANDS`."""
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Load one command."""
        lazy = COMMANDS.get(cmd_name)
        if lazy is None:
            return None
        command = getattr(importlib.import_module(lazy.module), lazy.name)
        assert isinstance(command, click.Command)
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands without loading them."""
        with formatter.section("Commands"):
            formatter.write_dl([(name, lazy.help) for name, lazy in COMMANDS.items()])


@click.group(cls=LazyGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="parsegate")
def cli() -> None:
    """Parsegate is a gateway for LlamaParse. It enforces budgets and rate limits, and recovers from failures without
    losing a document or paying for it twice.

    Example: parsegate up --simulator
    """


def main() -> None:
    """Run the command line; every error is one sentence on standard error.

    Exits with 2 for bad usage, 1 for failure.
    """
    try:
        status = cli.main(standalone_mode=False)
        sys.stdout.flush()
        sys.exit(status if isinstance(status, int) else 0)
    except click.exceptions.NoArgsIsHelpError as error:
        error.show()
        sys.exit(2)
    except click.UsageError as error:
        hint = f" See '{error.ctx.command_path} --help'." if error.ctx is not None else ""
        # Click lists choices on lines of their own.
        _say(f"{sentence(' '.join(error.format_message().split()))}{hint}")
        sys.exit(2)
    except click.ClickException as error:
        _say(error.format_message())
        sys.exit(1)
    except (click.Abort, KeyboardInterrupt):
        _say("Aborted.")
        sys.exit(130)
    except ParsegateError as error:
        _say(str(error))
        sys.exit(1)
    except BrokenPipeError:
        # The reader of our output has gone; nothing is to be said to nobody.
        _give_up_output()
        sys.exit(1)
    except Exception as error:
        if os.environ.get("PARSEGATE_DEBUG"):
            raise
        if isinstance(error, OSError) and error.errno in UNWRITABLE:
            _give_up_output()
            _say(f"Cannot write to standard output: {error.strerror}.")
        else:
            _say(f"Unexpected {type(error).__name__}: {sentence(error)} Set PARSEGATE_DEBUG=1 for a traceback.")
        sys.exit(1)


def _give_up_output() -> None:
    """Let what is still in the buffer go nowhere: Python writes it once more at its end."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _say(text: str) -> None:
    print(f"parsegate: {text}", file=sys.stderr, flush=True)
