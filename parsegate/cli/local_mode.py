"""The mode of the submissions of ``parse``, ``submit`` and ``compare``, and what their flags say about local files."""

import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

import click

from domain.errors import BadSetting
from domain.job.local_switch import PROVIDER_MODES
from domain.settings import Mode, Settings
from parsegate.cli.connection import call
from parsegate.cli.local_memory.server_choices import older_server
from parsegate_client import Client

STAYS_LOCAL: Final = "This command's settings choose local mode, so this is local, although the server is not."
OVERTAKEN: Final = "The server was switched to local mode after this command began, so it uploads nothing more."

upload_local_option: Final = click.option(
    "--upload-local",
    is_flag=True,
    help="Also upload the documents for which local mode was chosen. It never lifts the tag local-only.",
)


def read_status(client: Client) -> dict[str, Any]:
    """Return ``GET /v1/mode``. Raises `BadSetting` for a server that would not keep local files local."""
    status = call(client, "GET", "/v1/mode")
    if "version" not in status:
        raise older_server(client)
    return status


def chooses_local_mode(given: Mode | None, settings: Settings) -> bool:
    """Whether a command's flag or its own setting chooses local mode, whatever the server's mode is."""
    return given is Mode.LOCAL or (given is None and settings.names_local_mode)


def fields_for_inputs(arguments: Iterable[str], given: Mode | None) -> dict[str, Any]:
    """The field that keeps non-documents and long sheets local. Only the only input, with ``--mode real``, lacks it.

    That is one file, URL or standard input, and not a folder or a pattern that finds one.
    """
    inputs = set(arguments)
    is_only_input = len(inputs) == 1 and _names_one_file(*inputs)
    return {} if is_only_input and given is Mode.REAL else {"documents_only": True}


def _names_one_file(argument: str) -> bool:
    if os.path.exists(argument):
        return not os.path.isdir(argument)
    return argument == "-" or "://" in argument


@dataclass(frozen=True)
class CommandMode:
    """The mode of one command's submissions.

    Attributes:
        given: by ``--mode``.
        is_local: the local parser gets every file, by choice or because the server has no API key.
        is_local_by_choice: the flag, the command's setting or the server chose local mode.
        is_own_choice: the flag or the command's setting did.
        overrides_server: only the command's setting makes it local.
        has_upload_flag: ``--upload-local``.
        obeys_switch: it asked for the provider before any switch to local mode, so such a switch stops its uploads.
    """

    given: Mode | None = None
    is_local: bool = False
    is_local_by_choice: bool = False
    is_own_choice: bool = False
    overrides_server: bool = False
    has_upload_flag: bool = False
    obeys_switch: bool = False

    @classmethod
    def of(
        cls, given: Mode | None, settings: Settings, status: Mapping[str, Any], *, upload_local: bool = False
    ) -> CommandMode:
        """Raises `BadSetting` if `upload_local` could have no effect. `status` is from `read_status`."""
        is_server_local = status["mode"] == Mode.LOCAL
        if given is None:
            is_choice = settings.names_local_mode or status["is_local_by_choice"]
            is_local = is_choice or is_server_local
        else:
            is_local = is_choice = given is Mode.LOCAL
        if upload_local and is_local:
            advice = "Use --mode real instead." if is_choice else "Set LLAMA_CLOUD_API_KEY for the server."
            raise BadSetting(f"--upload-local needs LlamaParse, but the mode is local. {advice}")
        return cls(
            given,
            is_local=is_local,
            is_local_by_choice=is_choice,
            is_own_choice=chooses_local_mode(given, settings),
            overrides_server=given is None and is_local and not is_server_local,
            has_upload_flag=upload_local,
            obeys_switch=given in PROVIDER_MODES and not is_server_local,
        )

    def is_overtaken(self, client: Client) -> bool:
        """Whether a switch to local mode has stopped the command. The server would take its next request as new."""
        return self.obeys_switch and bool(read_status(client)["is_local_by_choice"])

    @property
    def uploads_local(self) -> bool:
        """Whether the files for which local mode was chosen earlier are uploaded too."""
        return self.has_upload_flag or self.given is Mode.REAL

    @property
    def fields(self) -> dict[str, Any]:
        """What each submission says, so that no switch on the server overrides a choice."""
        if self.given is not None:
            return {"mode": self.given.value}
        return self.keep_local_fields if self.is_local_by_choice else {}

    @property
    def keep_local_fields(self) -> dict[str, Any]:
        """What keeps a submission or a retry local, and says whether this command chose that."""
        return {"keep_local": True, "inherits_choice": not self.is_own_choice}
