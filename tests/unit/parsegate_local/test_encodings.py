"""Text in legacy encodings is read correctly, or the result says which encoding was assumed."""

from io import BytesIO

import pytest

from parsegate_local.caveats import Caveat, collect_caveats
from parsegate_local.classifier.files.verdict import classify_file
from parsegate_local.text.encoding import decode_text
from tests.support.samples.local_parsing import parse

RUSSIAN = "Код;Товар;Цена\n1;Молоко;89\n2;Хлеб ржаной;45\n3;Сахар;70"
JAPANESE = "名前;部署\n田中;営業部\n鈴木;経理部です"
SHORT_FILES = [
    *((RUSSIAN, encoding) for encoding in ("cp1251", "cp866", "koi8_r")),
    *((JAPANESE, encoding) for encoding in ("cp932", "euc_jp", "iso2022_jp")),
    ("id;name\n1;苹果\n2;香蕉", "gbk"),
    ("姓名;年齡\n張三;25", "big5"),
    ("이름;나이\n김철수;30", "cp949"),
    ("ชื่อ;แผนก\nสมชาย;ฝ่ายขาย", "cp874"),
    ("שם;עיר\nדוד;חיפה", "cp1255"),
    ("الاسم;المدينة\nأحمد;القاهرة", "cp1256"),
    ("Άγνωστο σφάλμα", "iso8859_7"),
    ("Zoë;€713", "cp1252"),
    ("Imię;Nazwisko;Kwota\nPaweł;Śliwa;12 zł\nAnna;Bąk;7 zł", "cp1250"),
]
HARD_FILES = [
    *((RUSSIAN.upper(), encoding) for encoding in ("cp1251", "cp866", "koi8_r")),
    ("ストレージ;ファイル;サービス;パスワード", "cp932"),
    ("ｺｰﾄﾞ;ｼｮｳﾋﾝ\n1;ﾘﾝｺﾞ\n2;ﾊﾞﾅﾅ", "cp932"),
    ("ΟΝΟΜΑ;ΠΟΛΗ\nΓΙΩΡΓΟΣ;ΑΘΗΝΑ", "cp1253"),
    ("Il file è vuoto", "cp1252"),
    ("Škoda à Genève", "cp1252"),
    ("policy,city\nHH-1,Genève", "cp1252"),
    ("Müller Köln Gießen", "cp850"),
    ("Genève Orléans Besançon", "mac_roman"),
    ("Świętokrzyskie Śląsk", "iso8859_2"),
    (RUSSIAN, "iso8859_5"),
]
ENGLISH = "The committee met on the first of the month and agreed that the roof should be repaired before the winter. "
MINUTES = (
    "The committee met on Monday and agreed the budget for the coming year. "
    "The treasurer will send the figures to all members before the end of the month.\n"
)
GERMAN_WITHOUT_ACCENTS = "Die Versammlung hat den Haushalt beschlossen, und der Vorstand wird die Zahlen senden.\n"
RUSSIAN_PROSE = "Мы получили ваше письмо и ответим на него в течение недели. Пожалуйста, проверьте адрес доставки."
JAPANESE_PROSE = "来週の会議は火曜日の午後三時から始まります。資料は前日までに共有してください。"


@pytest.mark.parametrize(("text", "encoding"), SHORT_FILES)
def test_short_file_is_read_correctly(text, encoding):
    assert parse(text.encode(encoding)).text == text


@pytest.mark.parametrize(
    ("text", "encoding"),
    [
        (RUSSIAN_PROSE, "cp1251"),
        (JAPANESE_PROSE, "cp932"),
        (f"{MINUTES * 3}It’s due on Friday – he said “yes”…", "cp1252"),
        (f"{MINUTES * 5}Ask Peña about it.", "cp1252"),
    ],
    ids=["Russian", "Japanese", "curly quotes", "one name"],
)
def test_a_confident_guess_gets_the_warning_and_routing_keeps_it(text, encoding):
    parsed = parse(text.encode(encoding))
    [warning] = parsed.warnings
    assert (parsed.text, encoding in warning) == (text, True)
    routed = classify_file(BytesIO(text.encode(encoding)), "a.txt")
    assert (routed.pages, routed.warnings) == (parsed.pages, parsed.warnings)


def test_routing_pays_for_a_confident_guess_that_has_invalid_bytes():
    content = f"{MINUTES * 3}It’s due.".encode("cp1252")
    assert not classify_file(BytesIO(content.replace(b"\x92", b"\x92\x81\x98")), "a.txt").pages


def test_the_warning_suggests_no_other_encoding():
    [warning] = parse(RUSSIAN.encode("cp1251")).warnings
    assert ("windows-1251" in warning, "1252" in warning, "--help" in warning) == (True, False, True)


@pytest.mark.parametrize("label", ["utf-8", "shift_jis"])
@pytest.mark.parametrize("stated_as", ["encoding", "charset"])
def test_a_stated_encoding_that_does_not_fit_is_named(stated_as, label):
    parsed = parse(RUSSIAN_PROSE.encode("cp1251"), **{stated_as: label})
    [warning] = parsed.warnings
    assert (parsed.text, label in warning, "windows-1251" in warning) == (RUSSIAN_PROSE, True, True)


@pytest.mark.parametrize(("text", "encoding"), HARD_FILES)
def test_short_file_is_never_misread_without_a_warning(text, encoding):
    parsed = parse(text.encode(encoding))
    assert parsed.text == text or parsed.warnings


@pytest.mark.parametrize(
    ("name", "encoding"),
    [("Łucja Wąs", "cp1250"), ("Jānis Bērziņš", "cp1257"), ("Işıl Çağ", "cp1254"), ("王芳", "gbk")],
)
def test_english_around_a_name_does_not_make_a_wrong_guess_certain(name, encoding):
    parsed = parse(f"{MINUTES * 5}Ask {name} about it. {ENGLISH * 5}".encode(encoding))
    assert name in parsed.text or parsed.warnings


@pytest.mark.parametrize("name", ["a.txt", "a.csv", "a.md", "a.html"])
def test_uncertain_guess_gets_a_warning_that_names_the_encoding(name):
    (warning,) = parse("Café".encode("cp1252"), name).warnings
    assert "windows-1252 (cp1252)" in warning
    assert "--encoding" in warning


def test_uncertain_guess_reaches_every_collector_and_utf8_reaches_none():
    with collect_caveats() as outer:
        with collect_caveats() as certain:
            decode_text("Größe".encode())
        with collect_caveats() as guessed:
            decode_text(b"a;\xe8\n")
    assert not certain
    assert list(guessed) == list(outer) == [Caveat.GUESSED_ENCODING]


@pytest.mark.parametrize("line", ["1;none\n", "none; "])
def test_letters_far_into_a_file_decide_its_encoding(line):
    text = line * 30_000 + RUSSIAN
    assert parse(text.encode("cp1251")).text == text


@pytest.mark.parametrize("start", [MINUTES, GERMAN_WITHOUT_ACCENTS], ids=["English", "German"])
@pytest.mark.parametrize("size", [20_000, 300_000])
@pytest.mark.parametrize(("name", "encoding"), [("Wałęsa", "cp1250"), ("Иванов", "cp1251"), ("Peña", "cp1252")])
def test_a_late_first_accent_is_never_misread_without_a_warning(start, size, name, encoding):
    parsed = parse(f"{start * (size // len(start))}{name}".encode(encoding))
    assert parsed.text.endswith(name) or parsed.warnings


def test_a_log_with_colours_is_still_text():
    log = "\x1b[32mINFO\x1b[0m Die Größe der Datei wurde geändert, und der Auftrag läuft weiter.\n" * 5
    assert "Größe" in parse(log.encode("cp1252"), "a.log").text


@pytest.mark.parametrize(("text", "encoding"), [("£1200", "cp1252"), ("Ø 22 mm", "cp1252"), ("Jörg Müller", "cp850")])
@pytest.mark.parametrize("name", ["a.txt", "a.csv", "a.md", "a.html"])
def test_a_given_encoding_replaces_the_guess(text, encoding, name):
    parsed = parse(text.encode(encoding), name, encoding=encoding)
    assert (parsed.text, parsed.warnings) == (text, ())


def test_a_given_encoding_applies_to_an_email_that_states_none():
    parsed = parse("From: a@example.com\nSubject: Hi\n\nJörg Müller".encode("cp850"), "a.eml", encoding="cp850")
    assert ("Jörg Müller" in parsed.text, parsed.warnings) == (True, ())


@pytest.mark.parametrize(
    ("content", "name", "charset"),
    [
        ("č".encode(), "a.txt", None),
        ("č".encode("utf-16"), "a.csv", None),
        ("č".encode("cp1250"), "a.csv", "windows-1250"),
        ('<meta charset="windows-1250">č'.encode("cp1250"), "a.html", None),
    ],
)
def test_a_given_encoding_yields_to_unicode_and_to_a_stated_charset(content, name, charset):
    assert parse(content, name, charset=charset, encoding="cp850").text == "č"


@pytest.mark.parametrize(
    ("text", "encoding", "label"),
    [
        ("è", "cp1252", "ISO-8859-1"),
        ("č", "cp1250", "windows-1250"),
        ("я", "cp866", "IBM866"),
        ("ก", "cp874", "windows-874"),
        ("①", "cp932", "x-sjis"),
        ("茅台", "gbk", "gb2312"),  # also valid UTF-8
        ("한", "iso2022_kr", "iso-2022-kr"),
        ("東京", "utf-16-be", "utf-16be"),
    ],
)
def test_stated_charset_wins(text, encoding, label):
    parsed = parse(text.encode(encoding), charset=label)
    assert (parsed.text, parsed.warnings) == (text, ())


@pytest.mark.parametrize(
    ("template", "name"),
    [
        ('<html><meta charset="{}"><p>č', "a.html"),
        ('<?xml version="1.0" encoding="{}"?><a>č</a>', "a.xml"),
        ("#!/usr/bin/python\n# -*- coding: {} -*-\nč", "a.py"),
        ("MIME-Version: 1.0\nContent-Type: text/plain; charset={}\n\nč", "a.eml"),
    ],
)
def test_charset_that_a_file_declares_wins(template, name):
    parsed = parse(template.format("windows-1250").encode("cp1250"), name)
    assert "č" in parsed.text
    assert parsed.warnings == ()


def test_uploads_charset_wins_over_the_declared_one():
    assert parse('<meta charset="latin1">č'.encode("cp1250"), "a.html", charset="cp1250").text == "č"


@pytest.mark.parametrize("label", ["utf-8", "utf-32", "nonsense", "base64", "unicode_escape"])
def test_charset_that_does_not_fit_is_ignored(label):
    assert parse(RUSSIAN.encode("cp1251"), charset=label).text == RUSSIAN


@pytest.mark.parametrize(("text", "label"), [("Köln", "iso-8859-1"), (RUSSIAN, "windows-1251"), ("Köln", "utf-16")])
def test_mislabelled_utf8_is_read_as_utf8(text, label):
    assert parse(text, charset=label).text == text


def test_invalid_bytes_get_a_warning():
    parsed = parse(RUSSIAN.encode() + b"\xff")
    assert parsed.text == f"{RUSSIAN}\ufffd"
    assert len(parsed.warnings) == 1


def test_one_damaged_character_does_not_overrule_the_stated_charset():
    parsed = parse(f"{JAPANESE}\n{JAPANESE_PROSE}".encode("cp932") + b"\n\x81\n", charset="shift_jis")
    assert parsed.text.startswith(JAPANESE)
    assert len(parsed.warnings) == 1


def test_encoding_that_is_no_candidate_gets_a_warning():
    assert len(parse("Καλημέρα σας, το αρχείο δεν βρέθηκε στον φάκελο".encode("cp737")).warnings) == 1


ITALIAN = (
    "Impossibile aprire il file perché non è stato specificato il nome della directory. Controllare che il file sia "
    "presente e che non sia già in uso da parte di un altro utente. Se la configurazione del pacchetto non contiene "
    "una versione valida, il programma mostra questo messaggio di errore e termina senza modificare le impostazioni."
)
SLOVENE = (
    "Datoteke ni mogoče odpreti, ker je že v uporabi. Preverite, ali imate dovoljenje za pisanje v podano mapo, in "
    "poskusite še enkrat. Napaka pri branju podatkov iz datoteke ni bila odpravljena, zato nastavitev programa ni "
    "bilo mogoče shraniti. Vrednost, ki ste jo podali za ime predmeta, je neveljavna ali pa ni na voljo na sistemu."
)
SPANISH = (
    "No se puede abrir el archivo de configuración porque el directorio no existe. El precio de la licencia para "
    "este año es de 25 € por cada usuario del sistema."
)


@pytest.mark.parametrize(
    ("text", "windows", "other"),
    [(ITALIAN, "cp1252", "cp850"), (SLOVENE, "cp1250", "iso8859_2"), (SPANISH, "cp1252", "iso8859_15")],
    ids=["DOS", "Latin-2", "Latin-9"],
)
def test_a_code_page_that_differs_from_that_of_windows_in_few_letters_is_not_misread_silently(text, windows, other):
    assert parse(text.encode(other)).warnings
    assert parse(text.encode(windows)).text == text
    assert parse(text.encode(other), encoding=other).text == text
