"""Makes sure that the new installation has the old one's secret key."""

from collections.abc import Sequence
from pathlib import Path

from domain.config.missing_files import is_missing
from domain.config.sources import SECRET_KEY_FILE
from domain.errors import BadSetting
from domain.settings import Settings
from domain.wire.sealing import unseal
from models.importing.errors import CannotImport
from models.tables import Job, JobWebhook
from parsegate.runtime.data_folder import read_secret_keys, write_private


def check_secret_key(folder: Path, settings: Settings) -> None:
    """Raise `CannotImport` if the new installation has another key. The models must be bound to the source."""
    old_keys = _stored_keys(folder)
    new_keys = _active_keys(settings)
    if not old_keys:
        _check_configured_key(folder, new_keys)
    elif new_keys and not set(old_keys) <= set(new_keys):
        raise CannotImport(
            f"The secret key differs from the one in {folder / SECRET_KEY_FILE}. Set PARSEGATE_SECRET_KEY to that "
            "file's whole content. If the old installation did not use the file, move it away."
        )


def needs_key_file(settings: Settings) -> bool:
    """Whether the new installation has no key yet, so that its first start would create another one."""
    return not _active_keys(settings)


def copy_secret_key(folder: Path, settings: Settings) -> None:
    """Give the new data directory the key if it needs one."""
    if needs_key_file(settings):
        write_private(settings.data_dir / SECRET_KEY_FILE, ",".join(key.hex() for key in _stored_keys(folder)))


def _check_configured_key(folder: Path, keys: Sequence[bytes]) -> None:
    """Check a key that the old installation had in its settings. Only a secret that it encrypted can tell."""
    advice = "Set PARSEGATE_SECRET_KEY to the key that the old installation used."
    if not keys:
        raise CannotImport(f"{folder} has no secret key. {advice}")
    webhooks = JobWebhook.select(JobWebhook.sealed).join(Job).where(Job.erased_at.is_null())
    newest = webhooks.order_by(Job.created_at.desc()).first()
    if newest is None:
        return
    try:
        unseal(keys, newest.sealed)
    except BadSetting:
        raise CannotImport(f"The secret key does not decrypt the webhook secrets in {folder}. {advice}") from None


def _active_keys(settings: Settings) -> Sequence[bytes]:
    return settings.secret_key_bytes or _stored_keys(settings.data_dir)


def _stored_keys(folder: Path) -> Sequence[bytes]:
    path = folder / SECRET_KEY_FILE
    if is_missing(path):
        return []
    return [bytes.fromhex(key) for key in read_secret_keys(path)]
