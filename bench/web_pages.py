"""Compares the local parser's words with those that Chromium shows, on a folder of web pages.

Real pages name real hosts. So Chromium runs in a network namespace of its own, which has no route to anywhere.
"""

import re
import shutil
import subprocess
import unicodedata
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from html import unescape
from pathlib import Path
from typing import Final

from markdown_it import MarkdownIt
from playwright.sync_api import BrowserContext, sync_playwright
from playwright.sync_api import Error as BrowserError

from bench.kit import Table
from domain.errors import DocumentRefused
from parsegate_local.parser import parse_locally
from parsegate_local.text.encoding import declared_encoding, decode_text

MAX_LOST_SHARE: Final = 0.005
NOTABLE_SHARE: Final = 0.02
"""A page that loses more is named, so that a person can read it."""

_ARCHIVE_SUFFIXES: Final = frozenset({".mht", ".mhtml"})
_SUFFIXES: Final = _ARCHIVE_SUFFIXES | {".htm", ".html"}
_WITHOUT_NETWORK: Final = ("unshare", "--map-root-user", "--net")
_UNSPACED: Final = "\u3040-\u30ff\u3400-\u9fff"
"""Chinese and Japanese have no spaces, so each character counts as a word."""
_WORD: Final = re.compile(rf"[{_UNSPACED}]|\d+|[^\W\d_{_UNSPACED}]+")
_INLINE_TAG: Final = re.compile(r"</?(?:a|b|code|del|em|i|s|strong|sub|sup)\b[^<>]*>")
_TAG: Final = re.compile(r"<[^<>]*>")
_SHOWN_TEXT: Final = "document.body?.checkVisibility() ? document.body.innerText : ''"


@dataclass(frozen=True)
class Comparison:
    """How the result of one page differs from Chromium's words."""

    name: str
    words: int
    lost: Counter[str]
    added: int
    warnings: Sequence[str]

    @property
    def is_notable(self) -> bool:
        """Whether the page loses more than `NOTABLE_SHARE` of its words."""
        return self.lost.total() > NOTABLE_SHARE * self.words


def find_pages(folder: Path) -> list[Path]:
    """Return the HTML and MHTML files in a folder and below it."""
    return sorted(path for path in folder.rglob("*") if path.suffix.lower() in _SUFFIXES and path.is_file())


def run(folder: Path, scratch: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Compare each page once, and name those that lose the most."""
    comparisons = []
    with offline_browser(scratch) as browser:
        for path in find_pages(folder):
            name = str(path.relative_to(folder))
            try:
                comparison = compare(name, path, shown_text(browser, path, scratch))
            except (BrowserError, DocumentRefused) as error:
                say(f"{name} is not counted, because it cannot be shown: {str(error).splitlines()[0]}")
                continue
            if not comparison.words:
                say(f"{name} is not counted, because it shows no words without its scripts.")
                continue
            comparisons.append(comparison)
            if comparison.is_notable:
                say(_describe(comparison))
    return _table(comparisons)


@contextmanager
def offline_browser(scratch: Path) -> Iterator[BrowserContext]:
    """Start Chromium without a network and without scripts. Exits if the system cannot take its network away."""
    if shutil.which("unshare") is None or subprocess.run([*_WITHOUT_NETWORK, "true"], check=False).returncode:
        raise SystemExit(f"Chromium was not started: it needs a system that allows `{' '.join(_WITHOUT_NETWORK)}`.")
    launcher = scratch / "offline-chromium"
    launcher.write_text(f'#!/bin/sh\nexec {" ".join(_WITHOUT_NETWORK)} chromium "$@"\n')
    launcher.chmod(0o700)
    # A name service could be reached through a Unix socket, which the namespace leaves open.
    options = ["--host-resolver-rules=MAP * ~NOTFOUND", "--no-proxy-server"]
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=launcher, args=options)
        yield browser.new_context(java_script_enabled=False, viewport={"width": 1280, "height": 800})
        browser.close()


def shown_text(browser: BrowserContext, path: Path, scratch: Path) -> str:
    """Return the text of a page and its visible frames. Like the parser, Chromium gets no file that lies beside it."""
    raw = path.read_bytes()
    if path.suffix.lower() in _ARCHIVE_SUFFIXES:
        copy = scratch / "shown-page.mhtml"
        copy.write_bytes(re.sub(rb"\r?\n", b"\r\n", raw))  # Chromium accepts no other line ends
    else:
        copy = scratch / "shown-page.html"
        copy.write_text(decode_text(raw, declared_encoding(raw)), encoding="utf-8-sig")
    with browser.new_page() as page:
        # "aborted" leaves the page in place if it redirects.
        page.route(re.compile("^https?:"), lambda route: route.abort("aborted"))
        page.goto(copy.as_uri())
        loaded = [frame for frame in page.frames if frame.url and not frame.url.startswith("chrome-error:")]
        visible = [frame for frame in loaded if frame.parent_frame is None or frame.frame_element().is_visible()]
        return "\n".join(frame.evaluate(_SHOWN_TEXT) for frame in visible)


def compare(name: str, path: Path, shown: str) -> Comparison:
    """Count the shown words that are missing from the result's text or from its rendered Markdown."""
    expected = _words(shown)
    try:
        with path.open("rb") as content:
            document = parse_locally(content, path.name)
    except DocumentRefused as refusal:
        return Comparison(name, expected.total(), expected, added=0, warnings=[str(refusal)])
    in_text = _words("\n".join(page.text for page in document.pages))
    in_markdown = _words("\n".join(_rendered_text(page.markdown) for page in document.pages))
    lost = expected - (in_text & in_markdown)
    return Comparison(name, expected.total(), lost, (in_text - expected).total(), document.warnings)


def _words(text: str) -> Counter[str]:
    return Counter(_WORD.findall(unicodedata.normalize("NFKC", text).replace("\u00ad", "").casefold()))


def _rendered_text(markdown: str) -> str:
    html = MarkdownIt("js-default", {"html": True}).render(markdown)
    return unescape(_TAG.sub(" ", _INLINE_TAG.sub("", html)))


def _describe(page: Comparison) -> str:
    examples = " ".join(list(page.lost)[:20])
    warnings = " ".join(page.warnings) or "No warning."
    return f"{page.name} loses {page.lost.total()} of {page.words} words, such as: {examples}. {warnings}"


def _table(pages: Sequence[Comparison]) -> Table:
    words = sum(page.words for page in pages)
    if not words:
        raise SystemExit("Chromium shows no words on these pages.")
    lost = sum(page.lost.total() for page in pages)
    added = sum(page.added for page in pages)
    notable = sum(page.is_notable for page in pages)
    return Table(
        "web-pages",
        ("Pages", "Chromium's words", "Lost", "Added", f"Pages that lose over {NOTABLE_SHARE:.0%}"),
        [(str(len(pages)), f"{words:,}", f"{lost / words:.2%}", f"{added / words:.2%}", str(notable))],
        {"pages": len(pages), "words": words, "lost": lost, "added": added, "notable_pages": notable},
        [(f"under {MAX_LOST_SHARE:.1%} of the words are lost", lost < MAX_LOST_SHARE * words)],
    )
