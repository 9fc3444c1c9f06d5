"""What ``parse``, ``submit`` and ``compare`` ask and tell a server about local mode, before they send it a file."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import click

from domain.config.sources import TOKEN_FILE
from domain.errors import BadSetting
from domain.job.known_files import KnownFiles
from domain.job.local_switch import PROVIDER_MODES
from domain.settings import Mode, Settings
from parsegate.cli.connection import call, uses_server_of_data_dir
from parsegate.runtime.data_folder import read_line
from parsegate.runtime.home_notes import read_local_files
from parsegate_client import Client

MAX_LOOKUP_VALUES: Final = 1000
"""The server's limit for one request."""
_SEARCH: Final = "/v1/local-only/search"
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
        raise BadSetting(
            f"The server at {client.base_url} is older than this command, and could upload files that should stay "
            "local. Upgrade it. Nothing was sent."
        )
    return status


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
            is_own_choice=given is Mode.LOCAL or (given is None and settings.names_local_mode),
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
        return {"keep_local": True} if self.is_local_by_choice else {}


def is_users_installation(settings: Settings) -> bool:
    """Whether a command uses its data directory's running server as the owner, and so adds to the list of local files.

    Any other server or token may be another tenant's, whose choices must not bind this user's other work.
    """
    token = settings.client_token
    is_owner = token is None or token.get_secret_value() == read_line(settings.data_dir / TOKEN_FILE)
    return is_owner and uses_server_of_data_dir(settings)


def find_known_files(
    client: Client, hashes: Sequence[str], urls: Sequence[str] = (), *, user_id: str | None = None, dry_run: bool
) -> KnownFiles:
    """Ask the server which of the files must stay local.

    Those on the home directory's list count as choices. The server records these, except in a dry run.
    """
    known = KnownFiles()
    for name, values in (("sha256", hashes), ("source_urls", urls)):
        for response in post_in_batches(client, _SEARCH, name, values):
            known.kept_local.update(response["kept_local"])
            for document in response["documents"]:
                file = document.get("source_url", document["sha256"])
                known.tagged.setdefault(file, []).append(document.get("job_id"))
    listed = read_local_files().intersection(hashes).difference(known.kept_local, known.tagged)
    responses = post_in_batches(client, _SEARCH, "chosen", sorted(listed))
    unbought = [sha256 for response in responses for sha256 in response["kept_local"]]
    known.kept_local.update(unbought)
    if not dry_run:
        record_choices(client, unbought, user_id)
    return known


def hand_over_local_files(client: Client, settings: Settings) -> None:
    """Tell the user's own server the whole list, before a command acts on stored files."""
    if is_users_installation(settings):
        find_known_files(client, sorted(read_local_files()), dry_run=False)


def record_choices(client: Client, hashes: Sequence[str], user_id: str | None) -> None:
    """Tell the server that local mode was chosen for these files, because some may get no new job there."""
    list(post_in_batches(client, "/v1/local-choices", "sha256", hashes, user_id=user_id))


def post_in_batches(
    client: Client, path: str, name: str, values: Sequence[str], **fields: str | None
) -> Iterator[dict[str, Any]]:
    """Send the `values` in a field called `name`, in as many requests as the server needs, and yield the responses."""
    for start in range(0, len(values), MAX_LOOKUP_VALUES):
        yield call(client, "POST", path, json={name: values[start : start + MAX_LOOKUP_VALUES], **fields})


def describe_kept(number: int) -> str:
    """Say how many files a command did not upload because of an earlier choice, and how to buy them."""
    files, them = ("1 file", "it") if number == 1 else (f"{number:,} files", "them")
    return f"Kept {files} local, because local mode was chosen for {them}. To buy {them}, add --upload-local."
