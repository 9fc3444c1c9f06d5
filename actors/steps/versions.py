"""Fetching the provider's parser versions for the gateway, which may know neither its address nor its key."""

from __future__ import annotations

from typing import Final

from actors.context import Services, log
from domain.errors import ParsegateError
from domain.settings import Mode
from models.admin.parser_versions import read_versions, store_versions

KEEP_S: Final = 3600.0
RETRY_S: Final = 60.0


def refresh_versions(services: Services) -> None:
    """Update the stored versions if they are due. If the provider can't be asked, the previous copy stays."""
    stored = read_versions()
    if not stored.is_due(services.clock()):
        return
    versions, keep_s = stored.versions, RETRY_S
    if services.provider is not None and services.mode() is not Mode.MOCK:
        try:
            versions, keep_s = services.provider.versions().model_dump(mode="json"), KEEP_S
        except ParsegateError as error:
            log.warning("could not fetch the provider's versions", error=str(error))
    store_versions(versions, refresh_at=services.after(keep_s), now=services.clock())
