"""Text in legacy encodings is read correctly, or the result says which encoding was assumed."""

from parsegate_local.caveats import Caveat, collect_caveats
from parsegate_local.encoding import decode_text


def test_uncertain_guess_reaches_every_collector_and_utf8_reaches_none():
    with collect_caveats() as outer:
        with collect_caveats() as certain:
            decode_text("Größe".encode())
        with collect_caveats() as guessed:
            decode_text(b"a;\xe8\n")
    assert not certain
    assert list(guessed) == list(outer) == [Caveat.GUESSED_ENCODING]
