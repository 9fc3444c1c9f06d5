"""``parsegate secrets``: show signing secrets and rotate the secret key."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from secrets import token_hex
from typing import Final
from uuid import UUID

import click

from domain.config.missing_files import is_missing
from domain.config.sources import SECRET_KEY_FILE
from domain.errors import BadSetting, ParsegateError, RequestRejected
from domain.job.id_prefix import describe_no_single_match, id_range
from domain.job.submission import DEFAULT_TENANT
from domain.reach import EVERYTHING
from domain.settings import Settings, read_settings
from domain.wire.signatures import callback_secret, event_public_key, job_secret
from models.admin.audit_log import OPERATOR, ChangeKind, list_changes, record_change
from models.admin.shared_settings import record_rotated_key
from models.db.database import server_now
from models.db.locations import database_url
from models.jobs.attempts import count_sent
from models.jobs.listing import find_by_id_prefix
from models.jobs.records import find_job
from models.outbox.deliveries import GIVE_UP_AFTER
from models.outbox.job_webhooks import reseal
from models.outbox.receivers import OPERATOR_TENANT
from models.trial.databases import Databases
from models.trial.marker import DataSet
from parsegate.cli.commands.parameters import NAME
from parsegate.cli.commands.state import wanted_data
from parsegate.cli.data_choice import reads_data
from parsegate.cli.job_ids import JOB_ID
from parsegate.cli.output import json_option, print_result
from parsegate.runtime.data_folder import database_exists, read_secret_keys, write_private
from parsegate.runtime.database import existing_database

MAX_KEYS: Final = 3
"""Each key adds a signature computation to every incoming and outgoing event."""
SINGLE_PROCESS_STEPS: Final = (
    "Restart 'parsegate up'. It then signs with the new key and still accepts the old ones.",
)
MULTI_PROCESS_STEPS: Final = (
    "Set PARSEGATE_SECRET_KEY to the value above for every process. The newest key comes first.",
    "Restart every gateway, so that it knows the new key before anything is signed with it.",
    "Restart the workers and the scheduler. They then sign with the new key.",
)
COMMON_STEPS: Final = (
    "Give callback receivers the new keys from 'parsegate secrets callback'. Their old keys work until you finish.",
    "After 3 days, when no event or job depends on the old key, run 'parsegate secrets rotate --finish'.",
)
FINISH_STEPS: Final = (
    "Restart every process, in any order. Webhooks signed with the old keys are then rejected, and Parsegate polls "
    "for those jobs instead.",
)
BACKUP_STEP: Final = (
    "Make a new backup whenever the keys change, and save them with it. Earlier backups have the old keys."
)


@click.group()
def secrets() -> None:
    """Show signing secrets and rotate the secret key.

    Example: parsegate secrets rotate
    """


@secrets.command("webhook")
@click.argument("prefix", metavar="JOB_ID", type=JOB_ID)
@reads_data
def webhook_secret(prefix: str) -> None:
    """Print a job's webhook secret, to sign a test event.

    Example: parsegate secrets webhook 0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001
    """
    settings = read_settings()
    key = _active_keys(settings)[0]
    job_id = _resolve_job_id(settings, prefix)
    warning = _unknown_job_warning(settings, job_id)
    if warning is not None:
        click.echo(f"parsegate: {warning}", err=True)
    click.echo(job_secret(bytes.fromhex(key), str(job_id)))


def _resolve_job_id(settings: Settings, prefix: str) -> UUID:
    lowest, highest = id_range(prefix)
    if lowest == highest:
        return lowest
    with existing_database(settings, wanted_data(settings)):
        matches: list[UUID] = [job.job_id for job in find_by_id_prefix(prefix, EVERYTHING)]
    if len(matches) != 1:
        raise click.ClickException(describe_no_single_match(prefix, [str(job_id) for job_id in matches]))
    return matches[0]


@secrets.command("callback")
@click.option("--tenant", default=DEFAULT_TENANT, show_default=True, type=NAME, help="The tenant to print keys for.")
@click.option("--alerts", is_flag=True, help="Print the keys for PARSEGATE_BUDGET_ALERT_URL instead.")
@json_option
def callback(tenant: str, alerts: bool, as_json: bool) -> None:
    """Print the keys that verify a tenant's callbacks.

    The secret (whsec_...) is specific to the tenant and works with any Standard Webhooks library. The public key
    (whpk_...) can verify signatures but not create them, so it is safe to share.

    Example: parsegate secrets callback --tenant acme
    """
    if alerts:
        if tenant != DEFAULT_TENANT:
            raise click.UsageError("Budget alerts belong to no tenant. Use either --alerts or --tenant.")
        tenant = OPERATOR_TENANT
    key = bytes.fromhex(_active_keys(read_settings())[0])
    keys = {"tenant": tenant, "secret": callback_secret(key, tenant), "public_key": event_public_key(key)}
    print_result(keys, _print_keys, as_json=as_json)


def _print_keys(keys: Mapping[str, str]) -> None:
    click.echo(f"secret      {keys['secret']}")
    click.echo(f"public key  {keys['public_key']}")


@secrets.command("rotate")
@click.option("--finish", is_flag=True, help="Finish the rotation by removing the old keys.")
@click.option("--yes", is_flag=True, help="Finish even if the newest key is less than three days old.")
def rotate(finish: bool, yes: bool) -> None:
    """Add a new secret key and print the restart sequence.

    A key in the data directory is updated in place. If the key comes from PARSEGATE_SECRET_KEY, the new value is
    printed on standard output for you to set. The old keys stay valid until you run this with --finish.

    Example: parsegate secrets rotate
    """
    settings = read_settings()
    keys = _active_keys(settings)
    if finish and len(keys) == 1:
        raise RequestRejected("There is no rotation to finish: only one secret key is active.")
    if not finish and len(keys) >= MAX_KEYS:
        raise RequestRejected(
            f"{len(keys)} secret keys are active, and the maximum is {MAX_KEYS}. "
            "Run 'parsegate secrets rotate --finish' first."
        )
    notes = _record_rotation(settings, keys, finish=finish, force=yes)
    value = keys[0] if finish else ",".join([token_hex(32), *keys])
    if settings.secret_key:
        click.echo(value)
        steps: Sequence[str] = FINISH_STEPS if finish else MULTI_PROCESS_STEPS + COMMON_STEPS
        if finish:
            steps = ("Set PARSEGATE_SECRET_KEY to the value above for every process.", *steps)
    else:
        path = _key_file(settings)
        write_private(path, value)
        click.echo(f"Removed the old keys from {path}." if finish else f"Added a new key to {path}.", err=True)
        steps = FINISH_STEPS if finish else SINGLE_PROCESS_STEPS + COMMON_STEPS
    for number, step in enumerate([*steps, BACKUP_STEP], 1):
        click.echo(f"{number}. {step}", err=True)
    for note in notes:
        click.echo(note, err=True)


def _record_rotation(settings: Settings, keys: Sequence[str], *, finish: bool, force: bool) -> Sequence[str]:
    """Record the rotation in the audit log. When finishing, also re-encrypt stored secrets with the newest key.

    Args:
        force: finish even if the newest key is less than three days old.

    Returns:
        Notes for the operator.

    Raises:
        RequestRejected: it is too soon to finish, or the database is unavailable, so secrets encrypted with the old
            keys would be lost.
    """
    if not database_exists(database_url(settings)):
        return ["No database was found, so the rotation is not in the audit log and no stored secrets are affected."]
    try:
        if finish and not force:
            with existing_database(settings, DataSet.LIVE):
                _check_key_age()
        if finish:
            _reseal_trial(settings, keys)
        with existing_database(settings, DataSet.LIVE):
            reencrypted = reseal([bytes.fromhex(key) for key in keys]) if finish else 0
            in_flight = count_sent() if finish else 0
            if finish:
                record_rotated_key(bytes.fromhex(keys[0]))
            details = {"finished": finish, "keys": 1 if finish else len(keys) + 1}
            record_change(ChangeKind.KEY_ROTATED, "secret key", initiator=OPERATOR, now=server_now(), after=details)
    except TooSoon:
        raise
    except ParsegateError as error:
        if finish:
            raise RequestRejected(
                f"The keys were not changed, because stored secrets could not be re-encrypted: {error}"
            ) from error
        return [f"The rotation could not be added to the audit log: {error}"]
    notes = [f"Webhook secrets re-encrypted with the new key: {reencrypted:,}."] if reencrypted else []
    if in_flight:
        notes.append(
            f"Jobs still at the provider: {in_flight:,}. If their webhooks are rejected, Parsegate polls for them."
        )
    return notes


def _reseal_trial(settings: Settings, keys: Sequence[str]) -> None:
    """Re-encrypt the secrets of a trial that lies beside the live data. Both use the same key."""
    with existing_database(settings, DataSet.LIVE) as opened:
        databases = Databases(database_url(settings))
        if opened is DataSet.LIVE and databases.has_trial():
            databases.open_trial()
            reseal([bytes.fromhex(key) for key in keys])
            record_rotated_key(bytes.fromhex(keys[0]))


def _check_key_age() -> None:
    rotated_at = next((change.at for change in list_changes(1, what=ChangeKind.KEY_ROTATED)), None)
    if rotated_at is not None and server_now() - rotated_at < GIVE_UP_AFTER:
        raise TooSoon(
            f"The newest key was added at {rotated_at:%Y-%m-%d %H:%M} UTC, less than three days ago. "
            "Pending events and "
            "processes that were not restarted may still use the old key. Wait, or add --yes to finish now."
        )


class TooSoon(RequestRejected):
    """The newest key is less than three days old, so the rotation cannot be finished yet."""

    reason = "too_soon"


def _unknown_job_warning(settings: Settings, job_id: UUID) -> str | None:
    """Return a warning if the job cannot be found, otherwise None."""
    try:
        with existing_database(settings, wanted_data(settings)):
            exists = find_job(job_id) is not None
    except ParsegateError as error:
        return f"Could not check whether job {job_id} exists: {error}"
    return None if exists else f"Job {job_id} was not found in this database."


def _active_keys(settings: Settings) -> Sequence[str]:
    """Return the active secret keys, newest first.

    Raises:
        BadSetting: no key exists, or it cannot be read.
    """
    if settings.secret_key:
        return [key.get_secret_value() for key in settings.secret_key]
    return read_secret_keys(_key_file(settings))


def _key_file(settings: Settings) -> Path:
    path = settings.data_dir / SECRET_KEY_FILE
    if is_missing(path):
        raise BadSetting(f"PARSEGATE_SECRET_KEY is not set and {path} does not exist. Set it, or PARSEGATE_DATA_DIR.")
    return path
