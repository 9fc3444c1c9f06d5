"""The fixtures of the page range tests: a gateway, workers driven by the test, and the ranges that were requested."""

from tests.integration.ranges.conftest import asked, site

__all__ = ["asked", "site"]
