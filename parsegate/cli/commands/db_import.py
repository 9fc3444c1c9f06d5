"""The dialogue of ``parsegate db import``: its preview, question, progress and summary."""

import shlex
from pathlib import Path

import click

from domain.config.sources import SECRET_KEY_FILE, TOKEN_FILE, redact_url
from domain.config.storage_quotas import format_size
from domain.money.amounts import format_credits_with_unit
from domain.settings import read_settings
from models.storage.data_directory import keep_out_of_git
from parsegate.cli.commands.parameters import confirm
from parsegate.cli.commands.step_progress import show_progress
from parsegate.cli.formatting import pluralize
from parsegate.runtime.db_import.keys import needs_key_file
from parsegate.runtime.db_import.leftovers import find_leftovers
from parsegate.runtime.db_import.move import Moved, move
from parsegate.runtime.db_import.plan import Plan, planned_import


def run_import(folder: Path, *, is_confirmed: bool) -> None:
    """Show what would move, ask, and move it."""
    with planned_import(folder, read_settings()) as plan:
        if plan.is_complete:
            click.echo(f"The data has already moved to PostgreSQL at {plan.address}.")
        else:
            _print_preview(plan)
            _print_warnings(plan)
            if not is_confirmed and not confirm("Move it?"):
                raise click.Abort
            _print_summary(plan, move(plan, show_progress))
            keep_out_of_git(plan.settings.data_dir)
        _print_leftovers(plan)


def _print_preview(plan: Plan) -> None:
    contents = plan.contents
    jobs = [f"{count:,} {state}" for state, count in contents.jobs.items()]
    tokens = "the trial's, because it was used last" if contents.has_trial_tokens else "those of the live data"
    pending = [pluralize(contents.pending_events, "callback"), pluralize(contents.pending_deletions, "deletion")]
    lines = {
        "From": plan.source.folder,
        "To": f"PostgreSQL at {plan.address}",
        "Jobs": f"{sum(contents.jobs.values()):,} ({', '.join(jobs)})" if jobs else "none",
        "Ledger": f"{format_credits_with_unit(contents.billed)} billed, {pluralize(contents.budgets, 'budget')}",
        "Pending": ", ".join(pending),
        "Tokens": tokens,
        "Files": _describe_files(plan),
    }
    for label, text in lines.items():
        click.echo(f"{label + ':':<9}{text}")
    click.echo("\nThis replaces the target's tokens, budgets, limits and audit log.")
    if plan.source.trial_file.exists():
        click.echo("The trial's data stays behind.")
    if needs_key_file(plan.settings):
        click.echo(f"The secret key is copied to {plan.settings.data_dir / SECRET_KEY_FILE}. Use it for every process.")
    if plan.mark is None:
        click.echo("Afterwards the folder refuses to start on SQLite.")
    else:
        click.echo("An earlier import was interrupted, and this one finishes it.")


def _describe_files(plan: Plan) -> str:
    count, size = plan.files.measure()
    if not count:
        return "nothing to copy, because the new store has them"
    return f"{count:,} ({format_size(size)}) to copy to {redact_url(plan.store.url)}"


def _print_warnings(plan: Plan) -> None:
    if plan.files.lost:
        _warn(
            f"Neither store has {pluralize(plan.files.lost, 'file')} that the database names. "
            "If the old installation has a PARSEGATE_RESULTS_URL, set it for the import too."
        )
    if tables := plan.contents.other_tables:
        _warn(f"These tables are not Parsegate's, and stay behind: {', '.join(tables)}.")
    if unreadable := [path for path, is_readable in plan.contents.unread_sources.items() if not is_readable]:
        _warn(
            f"Waiting jobs have yet to read {pluralize(len(unreadable), 'file')}, such as {str(unreadable[0])!r}. "
            "They fail unless the new workers find the same paths under PARSEGATE_SOURCE_ROOTS."
        )


def _print_summary(plan: Plan, moved: Moved) -> None:
    for column, count in moved.repaired.items():
        _warn(f"In {pluralize(count, 'value')} of {column}, U+FFFD replaces a NUL or another unstorable character.")
    click.echo(f"\nMoved {pluralize(moved.rows, 'row')} to PostgreSQL at {plan.address}.")
    click.echo("Row counts and ledger totals match. Start Parsegate with the new settings.")
    if moved.added_token is not None:
        path = plan.settings.data_dir / TOKEN_FILE
        click.echo(f"\nThe imported data did not know the token in {TOKEN_FILE}. No token was revoked.")
        click.echo(f"{path} now has an additional admin token, named {moved.added_token!r}.")


def _print_leftovers(plan: Plan) -> None:
    click.echo("\nLater deletions do not reach the old data. Once the new installation works and has a backup,")
    click.echo("remove these, and nothing else:")
    for path in find_leftovers(plan):
        click.echo(f"  rm {'-r ' if path.is_dir() else ''}{shlex.quote(str(path))}")


def _warn(text: str) -> None:
    click.echo(f"warning: {text}", err=True)
