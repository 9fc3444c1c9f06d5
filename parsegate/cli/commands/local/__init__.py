"""``parsegate local``: the folders and files that are never uploaded."""

import click

from parsegate.cli.commands.local.adding import add_places
from parsegate.cli.commands.local.listing import list_places
from parsegate.cli.commands.local.removal import remove_places


@click.group(commands=[add_places, list_places, remove_places])
def local() -> None:
    """Keep folders and files from being uploaded.

    'parsegate local add' marks a folder with a file named .local-only. The commands upload no file that they find in a
    marked folder, for any user. Such a folder is called a place, and so is a file or folder that you parse with
    --tag local-only. These commands need no running server.

    Example: parsegate local add drive/hr
    """
