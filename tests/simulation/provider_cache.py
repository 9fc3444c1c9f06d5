"""The provider's cache, as its docs describe it. It shares no code with Parsegate."""

import json
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Final

CACHE_PERIOD: Final = timedelta(hours=48)


def request_key(text: str, tier: str, options: Mapping[str, Any]) -> str:
    """Equal for the same file with the same options."""
    ranges = {name: value for name, value in options.get("page_ranges", {}).items() if value}
    return json.dumps([text, tier, ranges, options.get("processing_control")], sort_keys=True)


class ProviderCache:
    """Serves a request for 48 hours after it was parsed. A hit does not extend them."""

    def __init__(self) -> None:
        self._parsed_at: dict[str, datetime] = {}

    def serves(self, key: str, now: datetime, *, is_disabled: bool) -> bool:
        """Take a request, and return whether it is free. One that disables the cache invalidates it."""
        if is_disabled:
            self._parsed_at.pop(key, None)
            return False
        if key in self._parsed_at and now - self._parsed_at[key] < CACHE_PERIOD:
            return True
        self._parsed_at[key] = now
        return False
