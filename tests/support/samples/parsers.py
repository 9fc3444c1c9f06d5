"""One local parser pool per test process, because its child processes take a second to start."""

import functools

from parsegate_local.pool import ParserPool


class SharedParsers(ParserPool):
    """A `ParserPool` that ignores `close`. Its children exit with this process."""

    def close(self) -> None:
        """Nothing: the next test uses it too."""

    def end(self) -> None:
        """Stop the children. The next caller gets a new pool."""
        super().close()
        shared_parsers.cache_clear()


@functools.cache
def shared_parsers() -> SharedParsers:
    """The one of this process."""
    return SharedParsers()
