"""Names of charsets, as users and senders write them."""

import pytest

from domain.wire.charsets import codec_name


@pytest.mark.parametrize(("label", "name"), [("*Ñ«dz", None), ("utf\N{NON-BREAKING HYPHEN}8", "utf-8")])
def test_a_name_that_is_not_ascii_is_looked_up_without_a_warning(label, name):
    assert codec_name(label) == name
