"""Compare a page's Markdown with its ground truth."""

import html
import re
from collections import Counter
from dataclasses import dataclass
from difflib import SequenceMatcher
from itertools import pairwise
from statistics import mean

_ITEM_START = re.compile(r"\n(?=[ \t]*(?:[-*+] |[·•▪■●◦○‣]|\d{1,2}[.)] |\|))|(?=<(?:tr|li|p)[ >])")
_CONTENTS_ENTRY = re.compile(r"[\s.](?:\d+|[ivxl]+)\s*$")


def _words(text: str) -> tuple[str, ...]:
    return tuple(re.findall(r"\w+", html.unescape(re.sub(r"</?[a-z]+[^>]*>", " ", text)).lower()))


def _cell_pairs(markdown: str) -> Counter[object]:
    rows = [re.findall(r"<t[dh][^>]*>(.*?)</t[dh]>", row, re.S) for row in re.findall(r"<tr.*?</tr>", markdown, re.S)]
    rows += [line.strip().strip("|").split("|") for line in markdown.splitlines() if line.lstrip().startswith("|")]
    filled = [[cell for cell in map(_words, row) if cell] for row in rows]
    return Counter(pair for row in filled for pair in pairwise(row))


def _headings(markdown: str) -> Counter[object]:
    return Counter(map(_words, re.findall(r"^#+ (.*)", markdown, re.M)))


def score_page(truth: str, predicted: str) -> dict[str, float]:
    """Each measure that applies to this page, from 0 to 1, and their mean as "overall"."""
    scores = {"text": SequenceMatcher(None, _words(truth), _words(predicted), autojunk=False).ratio()}
    for name, measure in {"tables": _cell_pairs, "headings": _headings}.items():
        if expected := measure(truth):
            found = measure(predicted)
            scores[name] = 2 * (expected & found).total() / (expected.total() + found.total())
    return scores | {"overall": mean(scores.values())}


@dataclass
class Breaks:
    """Breaks between paragraphs, list items and headings, counted between words that are neighbours in both texts."""

    true: int = 0
    lost: int = 0
    added: int = 0

    def count(self, truth: str, predicted: str) -> None:
        """Add one page."""
        expected = _placed_words(truth)
        found = _placed_words(predicted)
        matcher = SequenceMatcher(None, [w.text for w in expected], [w.text for w in found], autojunk=False)
        for start, found_start, length in matcher.get_matching_blocks():
            for offset in range(1, length):
                word = expected[start + offset]
                is_given = found[found_start + offset].begins_block
                if not word.is_inside_table:
                    self.true += word.begins_block
                    self.lost += word.begins_block and not is_given
                    self.added += is_given and not word.begins_block

    def share(self, count: int) -> float:
        """Return a count as a share of the true breaks."""
        return count / max(self.true, 1)


@dataclass(frozen=True)
class _PlacedWord:
    text: str
    begins_block: bool
    is_inside_table: bool


def _placed_words(markdown: str) -> list[_PlacedWord]:
    placed = []
    for part in re.split(r"\n\s*\n", re.sub(r"(?m)^#+ .*", r"\n\g<0>\n", markdown)):
        is_table = _is_table_or_contents(part)
        words = [(word, index == 0) for block in _ITEM_START.split(part) for index, word in enumerate(_words(block))]
        placed += [_PlacedWord(word, begins, is_table and index > 0) for index, (word, begins) in enumerate(words)]
    return placed


def _is_table_or_contents(part: str) -> bool:
    """The ground truth has no breaks between the entries of a table of contents."""
    lines = part.strip().splitlines()
    entries = sum(_CONTENTS_ENTRY.search(line) is not None for line in lines)
    return part.lstrip().startswith(("|", "<t")) or (len(lines) > 2 and 2 * entries >= len(lines))
