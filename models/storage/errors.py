"""Translates the errors of disks and object stores."""

from collections.abc import Iterator
from contextlib import contextmanager

from domain.errors import NotFound, ParsegateError, StoreUnavailable


@contextmanager
def store_errors(action: str, *, is_local: bool) -> Iterator[None]:
    """Convert a storage backend's errors to `StoreUnavailable`. `action` completes "could not be ..."."""
    try:
        yield
    except ParsegateError:
        raise
    except OSError as error:
        raise StoreUnavailable(f"The file store could not be {action}: {error.strerror or error}") from error
    except Exception as error:
        # Remote backends raise their own exception types when the service is unreachable.
        if is_local:
            raise
        raise StoreUnavailable(f"The file store could not be {action}: {type(error).__name__}: {error}") from error


@contextmanager
def must_exist(path: str) -> Iterator[None]:
    """Convert `FileNotFoundError` to `NotFound`."""
    try:
        yield
    except FileNotFoundError:
        raise NotFound(f"File {path} was not found in the file store.") from None
