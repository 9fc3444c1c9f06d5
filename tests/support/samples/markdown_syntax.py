"""Text that looks like Markdown syntax, and what a renderer shows of it."""

from markdown_it import MarkdownIt

RENDERER = MarkdownIt("commonmark").enable(["table", "strikethrough"])
PIECES = [
    *"*_`~\\<>[]()!&#|-+=:.;\"$€、", *"    \t\n", "**", "__", "~~", "```", "---", "a", "word", "é", "漢",
    "<b>", "</p>", "<br>", "<div", "<!--", "<1@a.bc>", "<http://a.bc>", "&amp;", "&#35;", "[a](b)", "[a]: b",
    "7", "1.", "2) ", "- ", "# ",
]  # fmt: skip
OWN_TAGS = {"<br>": "\n", "<sup>": "", "</sup>": "", "<sub>": "", "</sub>": ""}


def shown(markdown):
    """Return the text of each paragraph, heading and cell. Code blocks and HTML blocks are left out."""
    return ["".join(map(shown_token, token.children)) for token in RENDERER.parse(markdown) if token.type == "inline"]


def shown_token(token):
    if token.type == "html_inline":
        return OWN_TAGS.get(token.content, "")
    if token.type in {"softbreak", "hardbreak"}:
        return "\n"
    return "" if token.type == "image" else token.content
