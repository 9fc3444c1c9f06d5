"""Sealed values can be decrypted only with the right key and purpose."""

from base64 import b64decode, b64encode
from hashlib import blake2b

import pytest
from hypothesis import given
from hypothesis import strategies as st
from nacl.secret import SecretBox

from domain.errors import BadSetting
from domain.wire.sealing import DEFAULT_PURPOSE, seal, unseal

KEY, OLD = bytes(range(32)), bytes(range(32, 64))


@pytest.mark.slow
@given(st.text(max_size=200))
def test_any_active_key_unseals_its_own_values(text: str) -> None:
    sealed = seal([OLD], {"secret": text})
    assert unseal([KEY, OLD], sealed) == {"secret": text}
    assert sealed != seal([OLD], {"secret": text}), "each time with another nonce"
    for keys, purpose in (([KEY], DEFAULT_PURPOSE), ([OLD], "another")):
        with pytest.raises(BadSetting) as refused:
            unseal(keys, sealed, purpose)
        assert "PARSEGATE_SECRET_KEY" in str(refused.value)


@given(st.integers(0, 10_000), st.integers(1, 255))
def test_tampered_value_is_rejected(place: int, change: int) -> None:
    raw = bytearray(b64decode(seal([KEY], "value")))
    raw[place % len(raw)] ^= change
    with pytest.raises(BadSetting):
        unseal([KEY], b64encode(raw).decode())


@pytest.mark.parametrize("sealed", ["", "?", "AAAA", "é"])
def test_malformed_sealed_value_is_rejected(sealed: str) -> None:
    with pytest.raises(BadSetting):
        unseal([KEY], sealed)


def test_nothing_is_sealed_without_a_key() -> None:
    with pytest.raises(BadSetting) as refused:
        seal([], "value")
    assert "PARSEGATE_SECRET_KEY" in str(refused.value)


def test_values_sealed_by_earlier_versions_can_be_unsealed() -> None:
    """By the key that is derived as documented, with the newest key first."""
    box = SecretBox(blake2b(b"parsegate-seal", key=KEY, digest_size=32).digest())
    assert unseal([KEY], b64encode(box.encrypt(b'["secret"]')).decode()) == ["secret"]
    assert box.decrypt(b64decode(seal([KEY, OLD], ["secret"]))) == b'["secret"]'
