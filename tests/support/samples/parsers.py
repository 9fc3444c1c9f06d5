"""One local parser for all tests of a process: most need one, and its children take a second of a core to start."""

from __future__ import annotations

import functools

from llamaparse.local.pool import ParserPool


class SharedParsers(ParserPool):
    """As every `ParserPool`, but that whoever uses it does not end it: its children end with this process."""

    def close(self) -> None:
        """Nothing: the next test uses it too."""

    def end(self) -> None:
        """End its children; who uses it afterwards has others."""
        super().close()
        shared_parsers.cache_clear()


@functools.cache
def shared_parsers() -> SharedParsers:
    """The one of this process."""
    return SharedParsers()
