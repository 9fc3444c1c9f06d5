"""Tells the user's own installation from a server or a token that may be another tenant's."""

from domain.config.sources import TOKEN_FILE
from domain.settings import Settings
from parsegate.cli.connection import find_server, uses_server_of_data_dir
from parsegate.cli.local_memory.choices import Choices
from parsegate.cli.local_memory.files import File
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.server_choices import ServerChoices
from parsegate.runtime.data_folder import read_line
from parsegate_client import Client


def is_users_installation(settings: Settings) -> bool:
    """Whether a command uses its data directory's server as the owner, or would start that server."""
    token = settings.client_token
    if token is None and settings.client_url is None and settings.amqp_url is None:
        return True
    is_owner = token is None or token.get_secret_value() == read_line(settings.data_dir / TOKEN_FILE)
    return is_owner and uses_server_of_data_dir(settings)


def open_token_log(settings: Settings) -> HomeLog | None:
    """The log for the choices that bind only a command's token. None for the user's own installation."""
    return None if is_users_installation(settings) else HomeLog(find_server(settings).token or "")


def hand_over_local_files(client: Client, settings: Settings) -> None:
    """Tell the user's own server all choices of the home directory, before a command acts on stored files."""
    if not is_users_installation(settings):
        return
    home = HomeLog()
    choices = Choices(ServerChoices(client), home)
    known = choices.find([], home.chosen_contents())
    choices.share([File(content) for content in known.kept_local])
