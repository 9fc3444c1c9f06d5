"""The differences and the sample of ``parsegate compare``."""

from collections import Counter
from contextlib import closing

import pytest

from parsegate.cli.compare.differences import align
from parsegate.cli.compare.survey import Survey
from parsegate.cli.compare.words import read_words
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.savings.files import count_files
from parsegate.cli.savings.readers import Readers
from parsegate_local.previews.safe_html import render_markdown
from tests.support.samples.mixed_pdfs import mixed_pdf


@pytest.fixture
def readers():
    with closing(Readers()) as opened:
        yield opened


def kinds(local, provider):
    words = (read_words(render_markdown(markdown, {})[0]) for markdown in (local, provider))
    return [passage.kind for passage in align(*words) if passage.kind]


@pytest.mark.parametrize(
    ("local", "provider"),
    [
        ("# A title\n\nOne **bo**ld\nline.", "## *A title*\n\nOne <u>bold</u> line."),
        ("• one\n\n• two", "* one\n* two"),
        ("3\\. one\n\n7\\. two", "3. one\n7. two"),
        ("| a | b |\n|-|-|\n| 1 | 2 |", "<table><tr><th>a<th>b<tr><td>1<td>2</table>"),
        ("It’s “so” \\* &", 'It\'s "so" * &amp;'),
        ("m² and 1874<sup>2</sup>", "m<sup>2</sup> and 1874$^{2}$"),
    ],
)
def test_markdown_style_is_no_difference(local, provider):
    assert kinds(local, provider) == []


@pytest.mark.parametrize(
    ("local", "provider", "expected"),
    [
        ("is 109 seeds", "is 10<sup>9</sup> seeds", {"numbers"}),
        ("is 1,204 or 5", "is 1.204 or 5", {"numbers"}),
        ("at -5 degrees", "at 5 degrees", {"numbers"}),
        ("1. a\n3. b", "1. a\n2. b", {"numbers"}),
        ("are not allowed", "are ~~not~~ allowed", {"words"}),
        ("the speciWc case", "the specific case", {"words"}),
        ("Roses", "roses", {"words"}),
        ("one - two, three", "one — two three", {"punctuation"}),
        ("a b c d e", "d e a b c", {"order"}),
        ("", "all of it", {"words"}),
    ],
)
def test_words_numbers_punctuation_and_order_are_differences(local, provider, expected):
    assert set(kinds(local, provider)) == expected


def test_the_sample_is_spread_over_the_files_and_repeatable(tmp_path, readers):
    for name, layout in {"long": "ppppTppp", "short": "Tp", "hard": "T"}.items():
        (tmp_path / name).write_bytes(mixed_pdf(layout, name))

    def sample(size, seed=0, order=("long", "short", "hard")):
        survey = Survey(readers, size, seed)
        inputs = [Input(name, name, name, str(tmp_path / name)) for name in order]
        assert survey.read(count_files(readers, inputs, {}, max_bytes=10**6).files) == {}
        return [(page.file.input.shown, page.number) for page in survey.sample]

    three = sample(3)
    assert Counter(name for name, _ in three) == {"long": 2, "short": 1}
    assert three == sample(3, order=("hard", "short", "long")) != sample(3, seed=1)
    assert set(three) < set(sample(20)) == {("short", 2), *(("long", number) for number in (1, 2, 3, 4, 6, 7, 8))}
