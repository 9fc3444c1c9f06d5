"""Caches the provider's parser versions for the gateway, which may have neither the provider's URL nor its key."""

from typing import Final

from actors.context import Context, log
from domain.errors import ParsegateError
from domain.settings import Mode
from models.admin.parser_versions import read_versions, store_versions

CACHE_S: Final = 3600.0
RETRY_S: Final = 60.0


def refresh_versions(context: Context) -> None:
    """Refresh the stored versions if they are due. If the request fails, the previous copy stays."""
    stored = read_versions()
    if not stored.is_due(context.clock()):
        return
    versions = stored.versions
    cache_s = RETRY_S
    if context.provider is not None and context.mode() is not Mode.LOCAL:
        try:
            versions = context.provider.get_versions()
            cache_s = CACHE_S
        except ParsegateError as error:
            log.warning("could not fetch the provider's versions", error=str(error))
    store_versions(versions, refresh_at=context.after(cache_s), now=context.clock())
