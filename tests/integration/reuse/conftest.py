"""Reuse by page is tested on the same site as page ranges."""

from tests.integration.ranges.conftest import asked, site

__all__ = ["asked", "site"]
