"""Why an uploaded file is not sent to the provider."""

from collections.abc import Mapping
from typing import Final

from domain.job.documents import ENCODED_TEXT, LONG_SHEET, NON_DOCUMENT
from domain.job.encoded_text import WHY_NOT_UPLOADED
from domain.job.known_files import Restriction
from domain.job.long_sheets import WHY_NOT_BOUGHT

LOCAL_MODE: Final = "local_mode"
PRIVATE_KEY: Final = "private_key"
PUBLIC_KEY: Final = "public_key"
WHY_LOCAL: Final[Mapping[str, str]] = {
    Restriction.TAG: "This file has the tag local-only.",
    Restriction.CHOICE: "Local mode was chosen for this file.",
    LOCAL_MODE: "Only the local parser is in use.",
    NON_DOCUMENT: "This file is not a document. Such files often hold keys or settings.",
    PRIVATE_KEY: "This file is a private key, or holds one.",
    PUBLIC_KEY: "This file is a public key or a certificate, and not a document.",
    ENCODED_TEXT: f"{WHY_NOT_UPLOADED}.",
    LONG_SHEET: f"{WHY_NOT_BOUGHT}.",
}
