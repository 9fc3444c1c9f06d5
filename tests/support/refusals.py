"""Expecting an error by its reason code."""

from contextlib import contextmanager

import pytest


@contextmanager
def raises_reason(kind, reason, *, naming=None):
    """Expect an error of this type and reason code, whose message contains the value `naming`, if one is given."""
    with pytest.raises(kind) as caught:
        yield
    assert caught.value.reason == reason
    assert naming is None or str(naming) in str(caught.value)
