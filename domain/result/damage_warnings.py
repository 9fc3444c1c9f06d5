"""The warnings about a damaged PDF. They describe the submitted file, so they also hold for the provider's result.

Stored jobs have them only as text. After rewording one, keep its old text in `DAMAGE_WARNINGS`.
"""

from typing import Final

EXTRACT_ADVICE: Final = (
    "Extract the PDF, and submit that: `openssl cms -verify -noverify -binary -inform DER -in FILE.p7m -out FILE.pdf`."
)
"""Without ``-binary``, OpenSSL on Windows converts the PDF's line ends."""
SIGNED_WARNING: Final = f"This signed file stores its PDF in pieces, so text may be missing or wrong. {EXTRACT_ADVICE}"
DAMAGED_WARNING: Final = (
    "The PDF has damaged compressed data, so text may be missing or wrong. "
    "Download or export it again, and submit that."
)
_EARLIER_SIGNED_WARNING: Final = (
    "This signed file stores its PDF in pieces, so text may be missing or wrong. "
    "Extract the PDF, and submit that: `openssl cms -verify -noverify -inform DER -in FILE.p7m -out FILE.pdf`."
)
"""As release 0.12.1 stored it."""
DAMAGE_WARNINGS: Final = frozenset({SIGNED_WARNING, DAMAGED_WARNING, _EARLIER_SIGNED_WARNING})
