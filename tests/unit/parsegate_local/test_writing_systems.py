"""East Asian and right-to-left text, from glyphs that are placed without a font."""

import pytest

from parsegate_local.classifier.wording import is_garbled
from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.draft import draft_page
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink.examine import Evidence
from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.output.hyphens import Vocabulary
from parsegate_local.pdf.style import Font, Style

STYLE = Style(Font("Sample"), 10.0)
PADDING = "~"
"""A quarter of an em without a space character, as word processors put around Latin words."""


def glyphs_of(texts, *, left=60.0, baseline=300.0, style=STYLE):
    """One line. Latin letters are half an em wide, and all others a whole one."""
    glyphs = []
    follows_space = True
    for text in texts:
        if text in (" ", PADDING):
            glyphs[-1].precedes_space = text == " "
            follows_space = True
            left += style.size / 4
            continue
        right = left + (style.size / 2 if text.isascii() else style.size)
        glyphs.append(Glyph(left, baseline - 7, right, baseline, text, left, right, baseline, style, 1, follows_space))
        follows_space = False
        left = right
    return glyphs


def written(glyphs):
    draft = draft_page(Evidence(Box(0, 0, 600, 800), glyphs))
    return draft.write(1, Vocabulary()).markdown, draft.doubts


def read(*lines, top=300.0):
    return written([glyph for row, line in enumerate(lines) for glyph in glyphs_of(line, baseline=top + 18 * row)])


def test_latin_words_keep_their_spaces_and_get_none_from_padding():
    assert read("许可证的第一句话是~This is free software~这几个词。") == (
        "许可证的第一句话是This is free software这几个词。",
        set(),
    )


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (("新しい料金は来年の春から適用され、4", "月1日以降に切り替えます。"), "4月1日"),
        (("新しい料金は 2026 年の春から適用され、4", "月 1 日以降に切り替えます。"), "4 月 1 日"),
    ],
)
def test_a_line_end_beside_a_number_is_spaced_like_the_rest_of_the_page(lines, expected):
    markdown, doubts = read(*lines)
    assert (expected in markdown, doubts) == (True, set())


@pytest.mark.parametrize("top", [300, 60], ids=["in the text", "in the margin"])
def test_a_widely_spaced_chinese_paragraph_stays_whole(top):
    lines = ("负责日常经营的是一位名叫林晓", "峰的年轻经理。")
    assert read(*lines, top=top) == ("".join(lines), set())


def test_a_paragraph_break_that_may_divide_a_japanese_word_is_a_doubt():
    first = glyphs_of("会合で集中的に議論を行い、ガイドラインのドラ")
    assert written(first + glyphs_of("フト版はほぼ完成しました。", baseline=336))[1] == {Doubt.LINE_END}
    assert written(glyphs_of("説明") + glyphs_of("ドラフト版はほぼ完成しました。", baseline=336))[1] == set()


def test_a_decimal_point_does_not_close_a_chinese_paragraph():
    first = glyphs_of("每块菜地每米需要很多升水和9.37")
    assert written(first + glyphs_of("公斤肥料。", baseline=336))[1] == {Doubt.LINE_END}


def test_a_join_that_may_fuse_two_japanese_names_is_a_doubt():
    assert read("北山ソフトウェア株式会社", "高西香代子")[1] == {Doubt.LINE_END}


def test_the_top_of_a_last_column_is_not_taken_for_a_header():
    heading = glyphs_of("委員会の役割", baseline=50, style=Style(Font("Sample"), 16.0))
    column = [glyph for row in range(30) for glyph in glyphs_of("業者はこれを通常配送と呼び、", baseline=90 + 18 * row)]
    rest = glyphs_of("別料金になります。", left=230, baseline=46)
    assert Doubt.READING_ORDER in written(heading + column + rest)[1]


def first_column(rows):
    heading = glyphs_of("委員会の役割", baseline=50, style=Style(Font("Sample"), 16.0))
    return heading + [
        glyph for row in range(rows) for glyph in glyphs_of("業者はこれを通常配送と呼びます。", baseline=90 + 18 * row)
    ]


def test_the_heading_of_a_short_last_column_is_not_taken_for_a_header():
    heading = glyphs_of("契約の解除", left=260, baseline=48, style=Style(Font("Sample"), 13.0))
    rest = glyphs_of("雨のあとは道がすべりやすくなります。", left=260, baseline=90)
    assert Doubt.READING_ORDER in written(first_column(30) + heading + rest)[1]


def test_the_end_of_a_first_column_is_not_taken_for_a_footer():
    end = glyphs_of("別料金になります。", baseline=760)
    rest = glyphs_of("雨のあとは道がすべりやすくなります。", left=260, baseline=90)
    assert Doubt.READING_ORDER in written(first_column(36) + end + rest)[1]


@pytest.mark.parametrize(
    "lines",
    [
        ("Changes are listed in README.Debian and also in NEWS.", "Debian for every release."),
        ("https://example.org/garden/club/timetable.htm", "l every spring."),
    ],
    ids=["file name", "address"],
)
def test_a_name_that_may_go_on_in_the_next_line_is_a_doubt(lines):
    glyphs = glyphs_of(lines[0]) + glyphs_of(lines[1], baseline=312)
    assert written(glyphs)[1] == {Doubt.LINE_END}


def test_a_break_after_a_hyphen_is_a_doubt():
    assert written(glyphs_of("The sample went to a labora-") + glyphs_of("tory.", baseline=350))[1] == {Doubt.LINE_END}


def test_a_full_stop_gets_no_space_after_slanted_korean():
    glyphs = glyphs_of("도구를 빌릴 수 있습니다.", style=Style(Font("Sample"), 10.0, is_italic=True))
    for glyph in glyphs[:-2]:
        glyph.end += 2  # PDFium widens the room of most slanted letters, but not of all
    assert written(glyphs) == ("*도구를 빌릴 수 있습니다.*", set())


def test_a_gap_beside_a_number_that_is_wider_than_padding_is_a_doubt():
    assert read("手続きの期限は~~12~~月の末日です。")[1] == {Doubt.SPACING}


def test_letters_that_are_spread_over_a_line_stay_together():
    assert read("通~~~知~~~书")[0] == "通知书"


def test_a_last_line_that_is_shorter_than_the_indent_stays_in_its_paragraph():
    first = glyphs_of("どちらの当事者も責任を負うことはありませ", left=80)
    assert written(first + glyphs_of("ん。", baseline=315))[0].endswith("ありません。")


def test_a_marker_is_not_glued_to_chinese_text():
    assert read("–~~修正软件包的问题。")[0] == "- 修正软件包的问题。"


def test_radicals_become_the_ideographs_that_they_look_like():
    assert read("\u2f2f作\u2f08员把\u2f42件交给部\u2ed4和客\u2f3e。")[0] == "工作人员把文件交给部门和客户。"


KOREAN = ("모든 직원에게 새로운 임시출입", "증은 월말까지만 즉시 신고하고 ", "재발급 신청서를 작성합니다.")


def test_korean_lines_are_joined_by_the_space_characters_at_their_ends():
    assert read(*KOREAN) == ("".join(KOREAN), set())


def test_a_korean_line_that_may_have_had_no_room_for_its_space_is_a_doubt():
    glyphs = glyphs_of("증은 월말까지만 즉시 신고하고 ") + glyphs_of(
        "모든 직원에게 새로운 출입증을", left=60.1, baseline=318
    )
    glyphs += glyphs_of("다음 달부터 회사 사무실에서 ", baseline=336) + glyphs_of("발급합니다.", baseline=354)
    assert written(glyphs)[1] == {Doubt.LINE_END}


def test_korean_lines_without_them_are_a_doubt():
    assert read(*(line.strip() for line in KOREAN))[1] == {Doubt.LINE_END}


def test_korean_with_syllables_that_no_word_has_is_not_kept():
    assert (is_garbled("시간과 전문지식"), is_garbled("시갂과 젂문지식")) == (False, True)


def test_japanese_with_rare_ideographs_for_its_kana_is_not_kept():
    assert (is_garbled("組織の活動は重要です"), is_garbled("組織\u4701活動\u4702重要です")) == (False, True)


def test_readings_above_japanese_words_are_a_doubt():
    reading = glyphs_of("とうきょう", baseline=290, style=Style(STYLE.font, 5.0))
    assert Doubt.READING_ORDER in written(reading + glyphs_of("東京に行きます。"))[1]


@pytest.mark.parametrize("ligature", ["ال", "لا"], ids=["reversed by PDFium", "in order"])
def test_arabic_is_read_from_right_to_left_whatever_the_order_of_its_glyphs(ligature):
    glyphs = glyphs_of([*"PDF 2.75 ", "ب", ligature, "ط", "ل", "ا", " ", *"ددع"])
    assert written(glyphs[5:] + glyphs[:5])[0] == "عدد الطلاب PDF 2.75"


@pytest.mark.parametrize("text", ["Բարի գալուստ մեր այգի", "კეთილი იყოს თქვენი მობრძანება", "እንኳን ደህና መጡ", "ㄅㄆㄇ"])
def test_a_script_that_the_typeset_check_does_not_cover_is_not_kept(text):
    assert is_garbled(text)


def vertical(*lines, left=300.0, line_pitch=17.0, letter_pitch=10.0):
    """Lines that run from top to bottom, the first on the right."""
    return [
        glyph
        for column, line in enumerate(lines)
        for row, letter in enumerate(line)
        for glyph in glyphs_of(letter, left=left - line_pitch * column, baseline=300 + letter_pitch * row)
    ]


@pytest.mark.parametrize(
    "glyphs",
    [
        vertical("駅前の店は休みです", "来週また開きます"),
        vertical("駅前の店は休みです", "来週また開きます", line_pitch=80),
        vertical("駅前の店は休みです", "来週また開きます", letter_pitch=15),
        vertical("駅前の店は休みです", "以上"),
        vertical("山田", "太郎"),
        vertical("春眠不覺曉", "處處聞啼鳥", "夜來風雨聲"),
        vertical("오늘은쉽니다", "내일엽니다"),
    ],
    ids=["close", "far apart", "spaced out", "uneven", "short", "Chinese", "Korean"],
)
def test_vertical_lines_side_by_side_are_a_doubt(glyphs):
    _, doubts = written(glyphs)
    assert doubts - {Doubt.LINE_END}, "any other doubt gives a warning"
    assert Doubt.VERTICAL_TEXT in doubts


def test_one_vertical_line_is_read_in_order():
    markdown, doubts = written(vertical("駅前の店は休みです"))
    assert (markdown, Doubt.VERTICAL_TEXT in doubts) == ("駅前の店は休みです", False)


def test_columns_of_single_letters_are_no_vertical_lines():
    rows = ["月晴", "火雨", "水雪"]
    glyphs = [
        glyph
        for row, letters in enumerate(rows)
        for column, letter in enumerate(letters)
        for glyph in glyphs_of(letter, left=60 + 50 * column, baseline=300 + 12 * row)
    ]
    _, doubts = written(glyphs)
    assert Doubt.VERTICAL_TEXT not in doubts
