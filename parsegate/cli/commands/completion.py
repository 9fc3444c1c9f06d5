"""``parsegate completion``: print a shell's completion script."""

import click
from click.shell_completion import get_completion_class

from parsegate.cli.commands.parameters import Choice


@click.command()
@click.argument("shell", type=Choice(["bash", "zsh", "fish"]))
@click.pass_context
def completion(ctx: click.Context, shell: str) -> None:
    """Print the tab completion script for a shell.

    Save it where the shell loads it: source it from ~/.bashrc, or from ~/.zshrc after compinit. For fish, save it as
    ~/.config/fish/completions/parsegate.fish.

    Example: parsegate completion bash
    """
    completer = get_completion_class(shell)
    assert completer is not None
    click.echo(completer(ctx.find_root().command, {}, "parsegate", "_PARSEGATE_COMPLETE").source())
