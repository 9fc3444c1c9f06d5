"""Writes numbers in the numerals of Word's lists (ECMA-376, ``ST_NumberFormat``) that anydoc writes as 1, 2, 3."""

import re
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.package import Package, attribute, child, descendants, is_switched_on, local_name
from parsegate_local.writing.symbol_fonts import tick

MAX_NUMBER: Final = 9999
"""Larger numbers need further units, and no list has as many items."""

_OPENING: Final = "\ufdda"
_CLOSING: Final = "\ufddb"
"""Noncharacters around the name of the numerals and the number, which pass through anydoc."""
_MARKED_NUMBER: Final = re.compile(rf"{_OPENING}([A-Za-z0-9]+):([0-9]{{1,20}}){_CLOSING}")
_PLACEHOLDER: Final = re.compile(r"%([1-9])")
_NAME: Final = re.compile(r"[A-Za-z0-9]+")
_KNOWN_TO_ANYDOC: Final = frozenset(
    {"none", "bullet", "decimal", "decimalHalfWidth", "lowerLetter", "upperLetter", "lowerRoman", "upperRoman"}
)
CODES_KNOWN_TO_ANYDOC: Final = frozenset({0, 1, 2, 3, 4, 15, 23, 255})
"""The same numerals, as DOC and RTF number them."""
_RTF_BULLET: Final = 23
_RTF_LIST: Final = re.compile(rb"\{\\list(?![a-z]).{0,20000}?\\listid(-?[0-9]+)", re.S)
_RTF_LIST_USE: Final = re.compile(rb"(\\listoverride\s*\\listid(-?[0-9]+)\s*\\listoverridecount0\s*)\\ls[0-9]+")
_RTF_NUMERALS: Final = re.compile(rb"\\levelnfc([0-9]{1,3})")

_IDEOGRAPHS: Final = "〇一二三四五六七八九"
_STEMS: Final = "甲乙丙丁戊己庚辛壬癸"
_BRANCHES: Final = "子丑寅卯辰巳午未申酉戌亥"
_RUSSIAN: Final = "абвгдежзиклмнопрстуфхцчшщыэюя"


def _characters(first: str, last: str) -> str:
    return "".join(map(chr, range(ord(first), ord(last) + 1)))


def _limited(symbols: str, number: int) -> str:
    """Past the last symbol, Word uses digits."""
    return symbols[number - 1] if number <= len(symbols) else str(number)


def _cyclic(symbols: str, number: int) -> str:
    return symbols[(number - 1) % len(symbols)]


def _repeating(symbols: str, number: int) -> str:
    """Past the last letter, Word doubles the letters, and then triples them."""
    return _cyclic(symbols, number) * ((number - 1) // len(symbols) + 1)


def _positional(digits: str, number: int) -> str:
    return "".join(digits[int(digit)] for digit in str(number))


def _chinese(digits: str, units: str, number: int, *, shortens_teens: bool = True) -> str:
    """Write 1,010 as "one thousand, zero, one ten"."""
    places = zip(map(int, f"{number:04}"), (*units, ""), strict=True)
    written = "".join(digits[digit] + unit if digit else digits[0] for digit, unit in places)
    written = re.sub(f"{digits[0]}+", digits[0], written.strip(digits[0]))
    return written[1:] if shortens_teens and 10 <= number < 20 else written


def _japanese(digits: str, units: str, number: int) -> str:
    """Write 1,010 as "thousand, ten"."""
    places = zip(map(int, f"{number:04}"), (*units, ""), strict=True)
    return "".join(unit if digit == 1 and unit else digits[digit] + unit for digit, unit in places if digit)


def _chinese_counting(number: int) -> str:
    return _chinese(_IDEOGRAPHS, "千百十", number) if number < 100 else _positional(_IDEOGRAPHS, number)


def _japanese_legal(number: int) -> str:
    return _chinese("〇壱弐参四伍六七八九", "阡百拾", number, shortens_teens=False).replace("〇", "")


def _korean_native(number: int) -> str:
    if number >= 100:
        return _japanese("영일이삼사오육칠팔구", "천백십", number)
    tens = ("", "열", "스물", "서른", "마흔", "쉰", "예순", "일흔", "여든", "아흔")
    ones = ("", "하나", "둘", "셋", "넷", "다섯", "여섯", "일곱", "여덟", "아홉")
    return tens[number // 10] + ones[number % 10]


def _hebrew(number: int) -> str:
    hundreds = "ת" * (number // 400) + " קרש"[number % 400 // 100]
    written = (hundreds + " יכלמנסעפצ"[number // 10 % 10] + " אבגדהוזחט"[number % 10]).replace(" ", "")
    return written.replace("יה", "טו").replace("יו", "טז")


_WRITERS: Final[Mapping[str, Callable[[int], str]]] = {
    "decimalZero": "{:02}".format,
    "numberInDash": "- {} -".format,
    "hex": "{:X}".format,
    "chicago": partial(_repeating, "*†‡§"),
    **dict.fromkeys(("decimalFullWidth", "decimalFullWidth2"), partial(_positional, _characters("０", "９"))),
    **dict.fromkeys(
        ("decimalEnclosedCircle", "decimalEnclosedCircleChinese"), partial(_limited, _characters("①", "⑳"))
    ),
    "decimalEnclosedParen": partial(_limited, _characters("⑴", "⒇")),
    "decimalEnclosedFullstop": partial(_limited, _characters("⒈", "⒛")),
    "ideographEnclosedCircle": partial(_limited, _characters("㈠", "㈩")),
    **dict.fromkeys(("chineseCounting", "taiwaneseCounting"), _chinese_counting),
    **dict.fromkeys(
        ("chineseCountingThousand", "taiwaneseCountingThousand"), partial(_chinese, "零一二三四五六七八九", "千百十")
    ),
    "chineseLegalSimplified": partial(_chinese, "零壹贰叁肆伍陆柒捌玖", "仟佰拾", shortens_teens=False),
    "ideographLegalTraditional": partial(_chinese, "零壹貳參肆伍陸柒捌玖", "仟佰拾", shortens_teens=False),
    **dict.fromkeys(
        ("ideographDigital", "taiwaneseDigital", "japaneseDigitalTenThousand"), partial(_positional, _IDEOGRAPHS)
    ),
    "ideographTraditional": partial(_limited, _STEMS),
    "ideographZodiac": partial(_limited, _BRANCHES),
    "ideographZodiacTraditional": lambda number: _cyclic(_STEMS, number) + _cyclic(_BRANCHES, number),
    "japaneseCounting": partial(_japanese, _IDEOGRAPHS, "千百十"),
    "japaneseLegal": _japanese_legal,
    "aiueo": partial(_cyclic, _characters("ｱ", "ﾜ") + "ｦﾝ"),
    "aiueoFullWidth": partial(
        _cyclic, "アイウエオカキクケコサシスセソタチツテトナニヌネノハヒフヘホマミムメモヤユヨラリルレロワヲン"
    ),
    "iroha": partial(_cyclic, "ｲﾛﾊﾆﾎﾍﾄﾁﾘﾇﾙｦﾜｶﾖﾀﾚｿﾂﾈﾅﾗﾑｳヰﾉｵｸﾔﾏｹﾌｺｴﾃｱｻｷﾕﾒﾐｼヱﾋﾓｾｽﾝ"),
    "irohaFullWidth": partial(
        _cyclic, "イロハニホヘトチリヌルヲワカヨタレソツネナラムウヰノオクヤマケフコエテアサキユメミシヱヒモセスン"
    ),
    "ganada": partial(_cyclic, "가나다라마바사아자차카타파하"),
    "chosung": partial(_cyclic, "ㄱㄴㄷㄹㅁㅂㅅㅇㅈㅊㅋㅌㅍㅎ"),
    "koreanDigital": partial(_positional, "영일이삼사오육칠팔구"),
    "koreanDigital2": partial(_positional, "零一二三四五六七八九"),
    "koreanCounting": partial(_japanese, "영일이삼사오육칠팔구", "천백십"),
    "koreanLegal": _korean_native,
    "russianLower": partial(_repeating, _RUSSIAN),
    "russianUpper": partial(_repeating, _RUSSIAN.upper()),
    "hebrew1": _hebrew,
    "hebrew2": lambda number: "ת" * ((number - 1) // 22) + _cyclic("אבגדהוזחטיכלמנסעפצקרשת", number),
    "arabicAlpha": partial(_repeating, "أبتثجحخدذرزسشصضطظعغفقكلمنهوي"),
    "arabicAbjad": partial(_repeating, "أبجدهوزحطيكلمنسعفصقرشتثخذضظغ"),
    "thaiLetters": partial(_repeating, "กขคงจฉชซฌญฎฏฐฑฒณดตถทธนบปผฝพฟภมยรลวศษสหฬอฮ"),
    "thaiNumbers": partial(_positional, _characters("๐", "๙")),
    "hindiNumbers": partial(_positional, _characters("०", "९")),
}


def mark_numerals(package: Package, main: str) -> None:
    """Enclose the numbers in each list's pattern, so that `replace_numerals` finds them once anydoc has counted.

    A list with ticks or crosses becomes a numbered one whose pattern is that sign, because anydoc drops all bullets.
    """
    for name in package.related(main, "numbering"):
        root = package.read_optional(name)
        if root is None:
            continue
        ticks = {level: sign for level in descendants(root, "lvl") if (sign := tick_of(level))}
        if not ticks and _KNOWN_TO_ANYDOC.issuperset(_value(entry) for entry in descendants(root, "numFmt")):
            continue
        for level, sign in ticks.items():
            for element in descendants(level, "numFmt", "lvlText"):
                element.attrib = dict.fromkeys(element.attrib, sign if local_name(element) == "lvlText" else "decimal")
        definitions = {attribute(entry, "abstractNumId"): _formats(entry) for entry in descendants(root, "abstractNum")}
        for holder in descendants(root, "abstractNum", "num"):
            formats = definitions.get(_value(child(holder, "abstractNumId")), {}) | _formats(holder)
            for level in descendants(holder, "lvl"):
                _mark_level(level, formats)
        package.write(name, root)


def tick_of(level: Element) -> str:
    """Return the bullet of a list's level if it is a tick, cross or box, and otherwise an empty string."""
    if _value(child(level, "numFmt")) != "bullet":
        return ""
    fonts = child(level, "rPr", "rFonts")
    return tick(attribute(fonts, "ascii") or attribute(fonts, "hAnsi"), _value(child(level, "lvlText")))


def replace_numerals(text: str) -> str:
    """Write the numbers that `mark_numerals` enclosed. Unknown numerals stay digits, and get a caveat."""
    return (
        _MARKED_NUMBER.sub(lambda marked: write_numeral(marked[1], int(marked[2])), text) if _OPENING in text else text
    )


def use_stored_rtf_numbers(data: bytes) -> bytes:
    """Detach the lists of an RTF document that have other numerals. anydoc then shows the numbers that Word stored."""
    if b"\\listtext" not in data:
        return data
    detached = set()
    for definition in _RTF_LIST.finditer(data):
        codes = set(map(int, _RTF_NUMERALS.findall(definition[0])))
        # A stored bullet is a letter of a symbol font.
        if not codes <= CODES_KNOWN_TO_ANYDOC and _RTF_BULLET not in codes:
            detached.add(definition[1])
    return _RTF_LIST_USE.sub(lambda use: use[1] if use[2] in detached else use[0], data)


def write_numeral(name: str, number: int) -> str:
    """Write a number in numerals that anydoc does not know. Unknown ones stay digits, and get a caveat."""
    if name not in _WRITERS:
        note_unknown_numerals(name)
        return str(number)
    return _WRITERS[name](number) if 0 < number <= MAX_NUMBER else str(number)


def note_unknown_numerals(name: str) -> None:
    """Note the caveat that clause numbers have lost their numerals."""
    note_caveat(
        Caveat.UNKNOWN_NUMBER_FORMAT,
        f"Some clause numbers are shown as digits, because the local parser does not know their numerals ({name}).",
    )


def marks_of(name: str) -> tuple[str, str]:
    """Return what goes before and after a number, so that `replace_numerals` writes it in these numerals."""
    return f"{_OPENING}{name}:", _CLOSING


def _formats(holder: Element) -> dict[int, str]:
    """Return the numerals of each level, by its number in patterns."""
    levels = {attribute(level, "ilvl", "0"): _value(child(level, "numFmt")) for level in descendants(holder, "lvl")}
    return {int(index) + 1: name for index, name in levels.items() if len(index) == 1 and index.isdecimal()}


def _mark_level(level: Element, formats: dict[int, str]) -> None:
    pattern = child(level, "lvlText")
    if pattern is None or is_switched_on(child(level, "isLgl")):
        return  # legal numbering has only digits

    def mark(placeholder: re.Match[str]) -> str:
        name = formats.get(int(placeholder[1]), "decimal")
        if name in _KNOWN_TO_ANYDOC or not _NAME.fullmatch(name):
            return placeholder[0]
        return placeholder[0].join(marks_of(name))

    pattern.attrib = {key: _PLACEHOLDER.sub(mark, value) for key, value in pattern.items()}


def _value(element: Element | None) -> str:
    return attribute(element, "val")
