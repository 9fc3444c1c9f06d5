"""Finds the charset of an item that was not saved as Unicode."""

import locale
from typing import Final

lazy from ottertf.codepages import encoding_for_codepage

_LANGUAGES: Final = {
    874: "th",
    932: "ja",
    936: "zh_CN zh_SG",
    949: "ko",
    950: "zh",
    1250: "bs cs hr hu pl ro sk sl sq",
    1251: "be bg kk ky mk mn ru tt uk",
    1252: "af ca da de en es eu fi fo fr ga gl id is it ms nb nl nn pt sv sw",
    1253: "el",
    1254: "tr",
    1255: "he",
    1256: "ar fa ur",
    1257: "et lt lv",
    1258: "vi",
}
"""The code pages of Windows, and the languages that have each. Those with two scripts, such as Serbian, are missing."""
_CODE_PAGES: Final = {name: code_page for code_page, names in _LANGUAGES.items() for name in names.split()}


def charset_of(code_page: int) -> str | None:
    """Return Python's name for a code page, or None if it is zero or unknown."""
    return encoding_for_codepage(code_page) if code_page else None


def string_charsets(message_code_page: int, internet_code_page: int, locale_id: int) -> list[str]:
    """Return the charsets that an item's strings may have, the likeliest first.

    They have the code page of the computer that saved them, which few files state. The language shows it, unless it
    is English, which people everywhere leave as it is. Then the code page in which the mail travelled says more.
    """
    name = locale.windows_locale.get(locale_id, "")
    of_language = _CODE_PAGES.get(name) or _CODE_PAGES.get(name.partition("_")[0], 0)
    if name.startswith("en_") and internet_code_page in _LANGUAGES:
        code_pages = (message_code_page, internet_code_page, of_language)
    else:
        code_pages = (message_code_page, of_language, internet_code_page)
    return list(filter(None, map(charset_of, code_pages)))
