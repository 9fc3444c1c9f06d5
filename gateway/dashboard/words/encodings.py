"""The words of the upload form's field for an encoding."""

from typing import Final

COMMON_ENCODINGS: Final = {
    "windows-1252": "Western Europe and the Americas",
    "windows-1250": "Central Europe",
    "iso-8859-2": "Central Europe, from Unix or an older database",
    "windows-1251": "Cyrillic",
    "cp850": "CSV (MS-DOS), Western Europe",
    "macintosh": "CSV (Macintosh)",
    "shift_jis": "Japanese",
    "gbk": "Simplified Chinese",
}
UNKNOWN_ENCODING: Final = "That encoding is unknown. Use a name such as windows-1252, and choose the files again."
