"""Encrypt values kept in the database or by third parties, with NaCl's SecretBox (XSalsa20 and Poly1305)."""

import json
from base64 import b64decode, b64encode
from collections.abc import Sequence
from typing import Any, Final

from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from domain.errors import BadSetting
from domain.wire.signatures import derive_key

DEFAULT_PURPOSE: Final = "parsegate-seal"
"""The purpose for third-party secrets at rest."""


def seal(secret_keys: Sequence[bytes], value: Any, purpose: str = DEFAULT_PURPOSE) -> str:
    """Encrypt a JSON value with the first (newest) key. It can be decrypted only with the same `purpose`.

    Raises:
        BadSetting: there is no key.
    """
    if not secret_keys:
        raise BadSetting("PARSEGATE_SECRET_KEY is not set, and it is required to encrypt stored secrets")
    sealed: bytes = bytes(_box(secret_keys[0], purpose).encrypt(json.dumps(value).encode()))
    return b64encode(sealed).decode()


def unseal(secret_keys: Sequence[bytes], sealed: str, purpose: str = DEFAULT_PURPOSE) -> Any:
    """Decrypt a sealed value. Raise `BadSetting` if none of the keys decrypts it."""
    for key in secret_keys:
        try:
            return json.loads(_box(key, purpose).decrypt(b64decode(sealed)))
        except CryptoError, ValueError:
            continue
    raise BadSetting("cannot decrypt a stored secret; add the key that encrypted it to PARSEGATE_SECRET_KEY")


def _box(secret_key: bytes, purpose: str) -> SecretBox:
    return SecretBox(derive_key(secret_key, purpose))
