"""A file's name cannot control the terminal."""

from pathlib import Path

import pytest

from domain.errors import ProviderRejected

NAME = "a\x1b]0;title\x07\nb.txt"
SHOWN = "a\ufffd]0;title\ufffd\ufffdb.txt"


def test_submit_replaces_control_characters(history, site):
    Path(NAME).write_text("Words.")
    assert site.run("submit", NAME).output.endswith(f"  {SHOWN}\n")


def test_submit_replaces_them_in_a_refusal_too(history, site):
    Path(NAME).write_text("Words.")
    with pytest.raises(ProviderRejected) as refusal:
        site.run("submit", NAME, "--options", '{"page_ranges": 1}')
    assert str(refusal.value).startswith(SHOWN)
