"""Finds the server to parse with, or runs one for the duration of the command."""

import contextlib
import fcntl
import itertools
import logging
import os
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final, TextIO
from urllib.parse import urlsplit

from domain.config.sources import LOCK_FILE, USERS_LOCK_FILE, redact_url
from domain.errors import BadSetting, StoreUnavailable
from domain.settings import Mode, Settings
from domain.telemetry.logs import configure_logs
from models.storage.data_directory import create_data_dir
from parsegate.cli.connection import LOOPBACK_HOSTS, UPLOAD_TIMEOUT_S, connect, uses_server_of_data_dir
from parsegate.cli.loading import loading_modules
from parsegate.cli.local_memory.installation import open_token_log
from parsegate.cli.local_mode import STAYS_LOCAL, CommandMode, read_status
from parsegate.cli.parse.record.manifest import Origin
from parsegate.cli.parse.server.interface import Host, Server, trial_name
from parsegate.runtime.data_folder import OFFLINE_MARK, is_locked, read_line, wait_for_lock
lazy from models.db.startup import check_startup_settings
lazy from parsegate.cli.parse.server.own_server import OwnServer
lazy from parsegate.runtime.simulator import running_simulator
lazy from parsegate.runtime.stack import running_up

START_POLL_S: Final = 0.1
MAX_RETRIES: Final = 6
"""Enough for a long run to outlast a restart of the server."""
Note = Callable[[str], None]
Start = Callable[[], contextlib.AbstractContextManager["OwnServer"]]


@contextlib.contextmanager
def open_server(
    settings: Settings, *, simulator: bool, mode: Mode | None, note: Note, upload_local: bool = False
) -> Iterator[Server]:
    """Use the configured server, or the one that runs on the data folder, or else start an idle one there.

    A configured server is never replaced, because a second ledger could pay for the same documents again.

    Args:
        mode: the mode that the caller wants for its jobs. For the local parser, a started server calls no provider.

    Raises:
        BadSetting: a setting is missing, the server is too old, or it cannot do what a flag asks for.
        parsegate_client.ParsegateError: the server is unreachable or rejects the token.
    """
    if simulator:
        settings = settings.for_simulator()
    override = settings.local_override if mode is None else None
    if override is not None:
        note(f"{override.cause}, so this run is local.")
    with contextlib.ExitStack() as stack:
        name = str(settings.data_dir.resolve())
        own = None
        if settings.client_url is not None:
            name = redact_url(settings.client_url)
        elif settings.client_token is None and settings.amqp_url is None:
            create_data_dir(settings)
            # Like --mode local, an override leaves the installation's mode and its paid work alone.
            own_mode = mode if override is None else Mode.LOCAL
            start = partial(_embedded_stack, settings, simulator=simulator, note=note, mode=own_mode)
            own = stack.enter_context(_local_server(settings.data_dir, start, note, own_mode))
        client = stack.enter_context(connect(settings, timeout_s=UPLOAD_TIMEOUT_S, max_retries=MAX_RETRIES))
        status = read_status(client)
        command_mode = CommandMode.of(mode, settings, status, upload_local=upload_local)
        if command_mode.overrides_server and override is None:
            note(STAYS_LOCAL)
        provider_origin, parser = _describe_provider(status)
        origin = provider_origin
        if command_mode.is_local:
            origin = Origin.LOCAL_PARSER
            parser = _describe_local_parser(command_mode)
        if simulator and origin > Origin.SIMULATOR:
            raise BadSetting(
                f"--simulator was given, but the server for {name} sends documents to {parser}. "
                "Stop that server, leave out --simulator, or set another PARSEGATE_DATA_DIR and no PARSEGATE_URL."
            )
        is_trial = status["simulator"]
        yield Server(
            client,
            trial_name(name) if is_trial else name,
            origin=origin,
            parser=parser,
            provider_origin=provider_origin,
            is_trial=is_trial,
            verifies_pages=own is not None and settings.verify_pages,
            local_version=status["local_version"],
            active_mode=Mode(status["mode"]),
            mode=command_mode,
            has_key=status["provider"] is not None,
            host=own or Host(),
            is_joined=own is None and uses_server_of_data_dir(settings),
            token_log=open_token_log(settings),
        )


@contextlib.contextmanager
def open_scratch_server(settings: Settings, note: Note) -> Iterator[Server]:
    """Start an idle server for the local parser, whose data is deleted when this command ends."""
    with tempfile.TemporaryDirectory(prefix="parsegate-local-") as folder:
        settings = settings.model_copy(update={"data_dir": Path(folder), "database_url": None, "results_url": None})
        with open_server(settings, simulator=False, mode=Mode.LOCAL, note=note) as server:
            yield replace(server, is_scratch=True)


def _describe_local_parser(mode: CommandMode) -> str:
    if mode.is_local_by_choice:
        return "the local parser, at no cost"
    return "the local parser, at no cost (local mode). Set LLAMA_CLOUD_API_KEY to use LlamaParse"


def _describe_provider(status: Mapping[str, Any]) -> tuple[Origin, str]:
    if status["simulator"]:
        return Origin.SIMULATOR, "the simulator, so nothing is charged"
    # A gateway may have no API key, and then does not know its workers' provider.
    provider = status["provider"] or "LlamaParse"
    return Origin.LOOPBACK_PROVIDER if urlsplit(provider).hostname in LOOPBACK_HOSTS else Origin.PROVIDER, provider


@contextlib.contextmanager
def _local_server(folder: Path, start: Start, note: Note, mode: Mode | None) -> Iterator[OwnServer | None]:
    """Make sure that a server runs on the data folder. Yield it if this process runs it."""
    with contextlib.ExitStack() as stack:
        try:
            users = stack.enter_context((folder / USERS_LOCK_FILE).open("a"))
        except OSError as error:
            raise StoreUnavailable(f"Cannot use the data directory {folder}: {error.strerror}.") from error
        own = _start_unless_running(stack, folder, users, start, note, mode)
        yield own
        if own is not None and own.is_working:
            wait_for_lock(users, lambda: note("Waiting for another 'parsegate parse' that uses this one's server."))


def _start_unless_running(
    stack: contextlib.ExitStack, folder: Path, users: TextIO, start: Start, note: Note, mode: Mode | None
) -> OwnServer | None:
    """Wait while another command prices its run, or while its server lacks the API key that this run may need."""
    for polls in itertools.count():
        fcntl.flock(users, fcntl.LOCK_SH)
        if not is_locked(folder):
            try:
                return stack.enter_context(start())
            except StoreUnavailable:
                if not is_locked(folder):  # otherwise another process started first
                    raise
        # The lock file gets the URL once the server is ready. The URL file may be left from an earlier one.
        url = read_line(folder / LOCK_FILE)
        if url and (mode is Mode.LOCAL or not url.endswith(OFFLINE_MARK)):
            break
        fcntl.flock(users, fcntl.LOCK_UN)  # Otherwise that server would stay for this command.
        if polls == 0:
            note(f"Waiting for another Parsegate process that uses {folder}.")
        time.sleep(START_POLL_S)
    return None


@contextlib.contextmanager
def _embedded_stack(settings: Settings, *, simulator: bool, note: Note, mode: Mode | None) -> Iterator[OwnServer]:
    with loading_modules():  # The first use of a lazy name imports its module.
        _ = running_up, OwnServer
    configure_logs(logging.INFO if os.environ.get("PARSEGATE_DEBUG") else logging.CRITICAL)
    # The public URL does not lead to this short-lived port, so poll instead of waiting for webhooks.
    settings = settings.model_copy(update={"public_url": None})
    is_offline = mode is Mode.LOCAL and not simulator
    if is_offline:
        settings = settings.model_copy(update={"api_key": None, "mode": Mode.LOCAL})
    elif mode is not None and not simulator:
        check_startup_settings(settings.model_copy(update={"mode": mode}))

    provider = None
    if simulator:
        provider = running_simulator
    with running_up(
        settings, "127.0.0.1", 0, provider, is_idle=True, is_offline=is_offline, command_mode=mode
    ) as running:
        yield OwnServer(settings, running, note, is_offline)
